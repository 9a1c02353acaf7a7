package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// expirySpan is the time in which all keys expire, one after the other.
	expirySpan = time.Minute
	// expiryAhead is how much time there is to write them before the first expires.
	expiryAhead = 15 * time.Second
	// lateBar is how late all but one in a hundred events may be.
	lateBar = 100 * time.Millisecond
)

// expiries measures how late a listener hears of keys that expire and that nobody touches.
func expiries(ctx context.Context, o options, binary string) error {
	fmt.Printf("\n%d keys expire within %v, nobody touches them, %s. How late their events come, in ms:\n\n| | p50 | p99 (≤ %d) | longest | CPU s | |\n|---|---|---|---|---|---|\n",
		o.keys, expirySpan, time.Now().Format("2006-01-02"), lateBar.Milliseconds())
	sides, err := startSides(o, binary)
	for _, s := range sides {
		defer s.node.Kill()
	}
	if err != nil {
		return err
	}
	for _, s := range sides {
		if o.tests != "" && !strings.Contains(strings.ToLower(s.name), strings.ToLower(o.tests)) {
			continue
		}
		late, used, err := lateness(ctx, o, s.node)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		ms := func(percent int) int64 { return percentile(late, percent).Milliseconds() }
		fmt.Printf("| %s | %d | %d | %d | %.1f | %s |\n", s.name, ms(50), ms(99), ms(100), used.Seconds(), verdictOf(percentile(late, 99) <= lateBar))
	}
	return nil
}

// lateness returns how late each event came, in ascending order, and what the server used for all.
func lateness(ctx context.Context, o options, n *testnode.Node) (late []time.Duration, used time.Duration, err error) {
	if err := notify(n, "Ex"); err != nil {
		return nil, 0, err
	}
	listeners, err := listen(n, 1, "SUBSCRIBE", func(int) string { return "__keyevent@0__:expired" })
	for _, l := range listeners {
		defer l.Close()
	}
	if err != nil {
		return nil, 0, err
	}
	first := time.Now().Add(expiryAhead)
	progress("writing %d keys that expire", o.keys)
	value := strings.Repeat("x", o.valueSize)
	if _, err := (loader{node: n, clients: 4, window: 100, total: o.keys, command: func(i int, _ []byte) []string {
		at := first.Add(expirySpan * time.Duration(i) / time.Duration(o.keys)).UnixMilli()
		return []string{"SET", fmt.Sprintf("%d:%d", at, i), value, "PXAT", strconv.FormatInt(at, 10)}
	}}).run(ctx); err != nil {
		return nil, 0, err
	}
	if time.Now().After(first) {
		return nil, 0, errors.New("the first keys expired before all were written: choose fewer with -keys")
	}
	before, err := n.Usage()
	if err != nil {
		return nil, 0, err
	}
	stop := context.AfterFunc(ctx, func() { listeners[0].Close() })
	defer stop()
	if late, err = hearExpiries(listeners[0], o.keys); err != nil {
		return nil, 0, err
	}
	after, err := n.Usage()
	slices.Sort(late)
	return late, after.CPU() - before.CPU(), err
}

// hearExpiries reads the events of keys whose names begin with the time at which they expire.
func hearExpiries(c *wire.Conn, count int) (late []time.Duration, err error) {
	c.Timeout = 2 * expirySpan
	for len(late) < count {
		v, err := c.Receive()
		if err != nil {
			return nil, fmt.Errorf("%d of %d events have come: %w", len(late), count, err)
		}
		if len(v.Elems) != 3 {
			return nil, fmt.Errorf("unexpected %q", v.Strings())
		}
		text, _, _ := strings.Cut(v.Elems[2].Text, ":")
		at, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, err
		}
		late = append(late, max(0, time.Since(time.UnixMilli(at))))
	}
	return late, nil
}
