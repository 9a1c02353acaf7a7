package server

import "time"

// writeWatchInterval is how often the portable driver checks on a write that blocks.
const writeWatchInterval = 20 * time.Millisecond

// writeWatch reads ahead in another goroutine while a write blocks. The writer cannot alternate
// between the two, because a TLS connection is unusable after a write times out.
type writeWatch struct {
	timer *time.Timer
	// owner passes the connection to the timer's goroutine, and stop takes it back.
	owner chan *conn
	stop  chan struct{}
}

// write writes to c's socket.
func (d *netDriver) write(c *conn, b []byte) (int, error) {
	w := &c.writeWatch
	if w.timer == nil {
		w.owner, w.stop = make(chan *conn, 1), make(chan struct{})
		w.timer = time.AfterFunc(writeWatchInterval, func() { d.watchWrite(<-w.owner) })
	} else {
		w.timer.Reset(writeWatchInterval)
	}
	w.owner <- c
	n, err := c.nc.Write(b)
	if w.timer.Stop() {
		<-w.owner
	} else {
		w.stop <- struct{}{}
	}
	return n, err
}

func (d *netDriver) watchWrite(c *conn) {
	for {
		pause, now := writeWatchInterval, time.Now()
		if size := c.input.size(); d.srv.readAhead(c, now) && c.input.size() > size {
			pause = 0
		}
		select {
		case <-c.writeWatch.stop:
			return
		case <-time.After(pause):
		}
	}
}

// pull implements connDriver.
func (d *netDriver) pull(c *conn, scratch []byte) (n int, ended bool) {
	if c.peer != nil && !c.peer.drain(c) {
		return 0, false
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(writeWatchInterval))
	n, err := c.nc.Read(scratch)
	c.input.add(scratch[:n])
	return n, err != nil && !isTimeout(err)
}
