package remote

import (
	"context"
	"sync"
	"time"
)

const (
	// auditTimeout limits the wait for the nodes' replies to one report.
	auditTimeout = 5 * time.Second
	// maxAuditNames is the number of names that CAIRN.AUDIT accepts.
	maxAuditNames = 128
)

// Audit describes a destructive operation that reaches the nodes as ordinary writes.
type Audit struct {
	Dial Dialer
	Pool *Pool // may be nil
	// Nodes returns the affected primaries, which may change during the operation.
	Nodes func(context.Context) []string

	Operation string // one that CAIRN.AUDIT accepts
	DB        int
	Names     []string // at least one
}

// Start reports the start of the operation to the nodes' audit logs. end reports its result, even
// after ctx has been canceled.
func (a Audit) Start(ctx context.Context) (end func(ok bool)) {
	a.report(ctx, "started")
	return func(ok bool) {
		if ok {
			a.report(ctx, "ok")
		} else {
			a.report(ctx, "error")
		}
	}
}

// report ignores errors: the operation itself reports unreachable nodes, and Redis and older
// releases do not know the command.
func (a Audit) report(ctx context.Context, result string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), auditTimeout)
	defer cancel()
	request := append([]string{"CAIRN.AUDIT", a.Operation, result}, a.Names[:min(len(a.Names), maxAuditNames)]...)
	var reports sync.WaitGroup
	for _, addr := range a.Nodes(ctx) {
		reports.Go(func() {
			c, err := a.Pool.Get(ctx, a.Dial, addr)
			if err != nil {
				return
			}
			if _, err = c.Select(a.DB); err == nil {
				_, err = c.Do(request...)
			}
			a.Pool.Put(c, err == nil)
		})
	}
	reports.Wait()
}
