package load

import (
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// If a server denies staging keys, the loader holds the commands of a value until the last has been
// read, and sends them between MULTI and EXEC. The server checks the permissions and its memory as
// it queues them, so a rejection or a lost connection leaves the old value.

// maxHeldBytes limits a transaction, which both sides keep in memory.
const maxHeldBytes = 256 << 20

// holdForTransaction keeps the current part back. If the value cannot be a transaction, it leaves
// all parts so far in r.part.
func (l *Loader) holdForTransaction(r *replacement) {
	if r.started || !r.inPlace {
		return
	}
	r.held, r.heldBytes = append(r.held, r.part...), r.heldBytes+r.bytes
	if r.heldBytes > maxHeldBytes || !l.allowsTransactions() {
		r.part, r.held = r.held, nil
	}
}

// allowsTransactions asks one node, on a connection of its own.
func (l *Loader) allowsTransactions() bool {
	l.probeMulti.Do(func() {
		l.transactions = true
		// The transaction itself reports any failure other than a denial.
		_ = withConn(l.ctx, l.endpoint, l.primary(0), func(conn *wire.Conn) error {
			v, err := conn.Pipeline([]string{"MULTI"}, []string{"EXEC"})
			l.transactions = !isDenial(errorIn(v)) && !strings.Contains(v.Text, "NOPERM") // inside EXECABORT
			return err
		})
	})
	return l.transactions
}

// transact sends the held commands while no other command is in flight.
func (l *Loader) transact(r *replacement) {
	if r.held == nil || l.ctx.Err() != nil {
		return
	}
	if r.deletion != nil {
		r.held = slices.Insert(r.held, 0, r.deletion)
	}
	l.callLane.addr = l.primary(max(r.slot, 0))
	v, err := l.callLane.retry(r.slot, func(to wire.Hop) (wire.Value, error) { return l.callLane.transact(to, r) })
	if err != nil {
		l.callLane.fail(err) // the next wait returns it
	}
	r.rejection = v.Text
	for i, reply := range v.Elems { // a server executes the other commands all the same
		if _, why := Rejection(r.held[i], reply); why != "" && DescribeFailure(r.held[i], why) != "" {
			r.rejection, r.overwritten = why, true
			break
		}
	}
	r.held = nil
}

// transact makes one attempt, and returns the first error reply or the reply to EXEC. It waits for
// MULTI, because after a rejection the commands would run directly.
func (n *lane) transact(to wire.Hop, r *replacement) (wire.Value, error) {
	v, err := n.roundTrip(to, &sentCommand{args: []string{"MULTI"}, db: r.db})
	if err != nil || v.IsError() {
		return v, err
	}
	conn := n.conns[to.Addr]
	_ = conn.SetDeadline(time.Now().Add(timeoutFor(r.heldBytes)))
	for commands := range slices.Chunk(r.held, batchCommands) {
		if v, err = conn.Pipeline(commands...); err != nil || v.IsError() {
			_ = conn.Close() // DISCARD may be denied
			delete(n.conns, to.Addr)
			return v, err
		}
	}
	return conn.Do("EXEC")
}
