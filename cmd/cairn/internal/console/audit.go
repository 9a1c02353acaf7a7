package console

import (
	"context"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// auditTimeout limits the wait for the report of an operation.
const auditTimeout = 5 * time.Second

// audit reports an operation that ended with err to the audit log of the node that has the first
// key, even if the browser has disconnected.
func (c *Console) audit(ctx context.Context, s *session, db int, operation string, err error, keys ...string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), auditTimeout)
	defer cancel()
	result := "ok"
	if err != nil {
		result = "error"
	}
	report := append([]string{"CAIRN.AUDIT", "console|" + operation, result}, keys...)
	// A failed report cannot undo the operation, and older nodes do not know the command.
	_ = c.withKey(ctx, s, db, report, keys[0], func(*wire.Conn, wire.Value) error { return nil })
}
