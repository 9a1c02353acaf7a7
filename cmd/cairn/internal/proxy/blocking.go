package proxy

import (
	"context"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/cairndb/cairn/server/command"
)

// timeout is the timeout argument of a blocking command.
type timeout struct {
	at      int           // its index
	unit    time.Duration // seconds or milliseconds
	started time.Duration // the clock value of the first attempt, or 0
}

// timeoutIndexes locates the timeouts that are given in seconds. -1 is the last argument.
var timeoutIndexes = map[string]int{
	"blpop": -1, "brpop": -1, "bzpopmin": -1, "bzpopmax": -1, "brpoplpush": -1, "blmove": -1,
	"blmpop": 1, "bzmpop": 1, "bzmove": 4, "blmovem": 5,
}

// findTimeout returns nil if a request of a blocking command does not block.
func findTimeout(name string, args [][]byte) *timeout {
	if at, ok := timeoutIndexes[name]; ok {
		return &timeout{at: (at + len(args)) % len(args), unit: time.Second}
	}
	if block, _ := parseStreamRead(args); block > 0 {
		return &timeout{at: block, unit: time.Millisecond}
	}
	return nil
}

// parseStreamRead returns the indexes of the timeout, or 0, and of the first key of XREAD or
// XREADGROUP.
func parseStreamRead(args [][]byte) (block, firstKey int) {
	for i := 1; i+1 < len(args); i++ {
		switch {
		case command.EqualFold(args[i], "streams"):
			return block, i + 1
		case command.EqualFold(args[i], "group"):
			i += 2
		case command.EqualFold(args[i], "block"):
			i++
			block = i
		}
	}
	return 0, 0
}

// start begins the timeout, unless it is already running.
func (t *timeout) start() {
	if t.started == 0 {
		t.started = clock()
	}
}

// unlimited is the remaining time without a valid timeout.
const unlimited = time.Duration(math.MaxInt64)

func (t *timeout) remaining(args [][]byte) time.Duration {
	total, err := strconv.ParseFloat(string(args[t.at]), 64)
	if total *= float64(t.unit); err != nil || !(total > 0 && total < float64(unlimited)) {
		return unlimited
	}
	if t.started == 0 {
		return time.Duration(total)
	}
	return time.Duration(total) - (clock() - t.started)
}

// apply returns the request for the next attempt, with the time that remains.
func (t *timeout) apply(args [][]byte) [][]byte {
	if t.started == 0 {
		t.start()
		return args
	}
	left, digits := t.remaining(args), 0
	if left == unlimited {
		return args
	}
	if t.unit == time.Second {
		digits = 3
	}
	args = slices.Clone(args)
	args[t.at] = strconv.AppendFloat(nil, float64(max(left, 2*time.Millisecond))/float64(t.unit), 'f', digits, 64)
	return args
}

// awaitBlocked waits until a blocking command replies or its link fails. If the client closes its
// side, so does the link, and the node reacts as it would to the client.
func (s *session) awaitBlocked(l *link) {
	s.publishProfile()
	s.lowerFence()
	if s.out.Flush() != nil {
		s.client.leave()
	}
	s.client.setBlocked(true)
	defer s.client.setBlocked(false)
	l.sending.Wait()
	stop := context.AfterFunc(s.client.gone, func() { closeWrite(socketOf(l.conn)) })
	s.outMu.Unlock()
	defer s.outMu.Lock()
	if _, err := l.in.Peek(1); err != nil {
		l.abort()
	}
	if !stop() {
		l.halfClosed.Store(true)
	}
}

// pinStreamIDs replaces each $ in XREAD with the ID of the stream's last entry. Otherwise a second
// attempt would miss the entries that were added since the first one ended.
func (s *session) pinStreamIDs(o *op) error {
	_, firstKey := parseStreamRead(o.args)
	n := (len(o.args) - firstKey) / 2
	for i := firstKey; i < firstKey+n && firstKey+2*n == len(o.args); i++ {
		if string(o.args[i+n]) != "$" {
			continue
		}
		v, err := s.fetch(&op{args: append(words("XREAD", "STREAMS"), o.args[i], []byte("+")), slot: o.slot})
		if err != nil || v.isError() {
			return err
		}
		stream := v
		if !s.resp3 {
			stream = v.element(0)
		}
		o.args[i+n] = []byte("0-0")
		if id := stream.element(1).element(0).element(0); id != nil {
			o.args[i+n] = slices.Clone(id.text())
		}
		s.discard(v)
	}
	return nil
}
