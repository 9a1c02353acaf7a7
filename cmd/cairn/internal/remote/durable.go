package remote

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// WaitSyncCommand waits for the writes of all connections of a node. Redis and Valkey lack it.
const WaitSyncCommand = "CAIRN.WAITSYNC"

// waitSyncTimeout exceeds the node's own timeout, whose error names the cause.
const waitSyncTimeout = time.Minute

// AwaitDurable waits until a primary and its in-sync replicas have synced all writes so far.
func AwaitDurable(conn *wire.Conn) error {
	defer func(timeout time.Duration) { conn.Timeout = timeout }(conn.Timeout)
	conn.Timeout = waitSyncTimeout
	if _, err := conn.Must(WaitSyncCommand); err != nil && !wire.IsReply(err, "ERR unknown command") {
		return fmt.Errorf("failed to confirm that the data is on disk: %w", err)
	}
	return nil
}
