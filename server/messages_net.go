package server

import (
	"errors"
	"net"
	"time"

	"github.com/cairndb/cairn/engine/wake"
)

// netMail notifies a connection of the portable driver about new mailbox messages.
type netMail struct {
	arrived chan struct{} // holds one token until the notification is consumed
	reading bool          // the connection's goroutine is reading the socket; guarded by the driver's mu
}

// pastDeadline is a deadline that interrupts a read immediately.
var pastDeadline = time.Unix(1, 0)

func isTimeout(err error) bool {
	ne := net.Error(nil)
	return errors.As(err, &ne) && ne.Timeout()
}

// notifyMail implements connDriver.
func (d *netDriver) notifyMail(c *conn) {
	if c.Mailbox.Load().Overflowed() { // the connection's goroutine may be blocked on the client
		d.srv.node.Stats.ClientOutLimit.Add(1)
		d.srv.log.Warn("client is not reading its pub/sub messages; closing the connection", "client", c.Addr)
		_ = c.nc.Close()
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	wake.Notify(c.arrived)
	if c.reading {
		_ = c.nc.SetReadDeadline(pastDeadline)
	}
}

// endRead ends the read that setReadDeadline started, and reports whether messages arrived during
// it.
func (d *netDriver) endRead(c *conn) (woken bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	c.reading = false
	return len(c.arrived) > 0
}

// deliver sends c's mailbox messages. It returns false if the connection must be closed.
func (d *netDriver) deliver(c *conn) bool {
	select {
	case <-c.arrived:
	default:
	}
	for c.HasMail() || c.pending() > 0 {
		c.takeMail(true)
		if !d.send(c) {
			return false
		}
	}
	c.publishBuffers()
	return c.Mailbox.Load() == nil || !c.Mailbox.Load().Overflowed()
}

// deliverBlocked is like deliver, for a connection that is blocked on keys. The verdict "blocked"
// means that its request must be retried.
func (d *netDriver) deliverBlocked(c *conn) verdict {
	waiters := d.srv.node.Waiters
	if !waiters.TryOwn(&c.Client) {
		waiters.Retry(&c.Client)
		return proceed
	}
	waiters.Suspend(&c.Client) // let other waiters be served while this client reads
	if !d.deliver(c) {
		return c.abort()
	}
	waiters.Unsuspend(&c.Client)
	if !waiters.Release(&c.Client) {
		return blocked
	}
	return proceed
}
