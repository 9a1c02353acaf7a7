package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// eventBar is the part of the other server's rate that writes with keyspace events must reach.
const eventBar = 0.9

// withEvents measures SET while a client listens to all keyspace events, two for each SET.
func withEvents(ctx context.Context, o options, sides []*side) error {
	fmt.Printf("\n| `notify-keyspace-events AKE`, one listener | pipeline | %s, requests/s | Cairn | ratio | %s, CPU µs a request | Cairn | |\n|---|---|---|---|---|---|---|---|\n", o.rivals[0].name, o.rivals[0].name)
	for _, w := range []workload{{"set", 1}, {"set", 16}} {
		rates, cpu := make([][]float64, 2), make([][]float64, 2)
		for round := range o.rounds {
			for i := range sides {
				side := (i + round) % 2
				m, err := setHeard(ctx, o, sides[side].node, w)
				if err != nil {
					return fmt.Errorf("%s, events: %w", sides[side].name, err)
				}
				rates[side], cpu[side] = append(rates[side], m.rate), append(cpu[side], m.cpu)
				progress("%s with events, pipeline %d: %-12s %9.0f/s  %5.2f µs CPU", w.test, w.pipeline, sides[side].name, m.rate, m.cpu)
			}
		}
		theirs, ours := medianOf(rates[0]), medianOf(rates[1])
		fmt.Printf("| %s | %d | %.0f | %.0f | %.2f (≥ %.1f) | %.2f | %.2f | %s |\n", strings.ToUpper(w.test), w.pipeline, theirs, ours, ours/theirs, eventBar,
			medianOf(cpu[0]), medianOf(cpu[1]), verdictOf(ours/theirs >= eventBar))
	}
	return nil
}

// setHeard runs redis-benchmark. Its time, and the server's, ends when the listener has heard of
// each request: a server that lets events pile up has not done its work.
func setHeard(ctx context.Context, o options, n *testnode.Node, w workload) (m measurement, err error) {
	if err := notify(n, "AKE"); err != nil {
		return m, err
	}
	defer func() { err = errors.Join(err, notify(n, "")) }()
	const pattern = "__key*__:*"
	listeners, err := listen(n, 1, "PSUBSCRIBE", func(int) string { return pattern })
	for _, l := range listeners {
		defer l.Close()
	}
	if err != nil {
		return m, err
	}
	const key = "key:000000000000" // as redis-benchmark names them
	events := text("pmessage", pattern, "__keyspace@0__:"+key, "set") + text("pmessage", pattern, "__keyevent@0__:set", key)
	requests := o.requestsOf(w)
	before, err := n.Usage()
	if err != nil {
		return m, err
	}
	start := time.Now()
	heard := hear(ctx, listeners, int64(len(events)*requests))
	if m, err = benchmark(ctx, o, n, w); err != nil {
		return m, err
	}
	if err = heard(); err != nil {
		return m, err
	}
	m.rate = float64(requests) / time.Since(start).Seconds()
	after, err := n.Usage()
	m.cpu = float64((after.CPU() - before.CPU()).Nanoseconds()) / 1000 / float64(requests)
	return m, err
}

// notify sets which keyspace events are told.
func notify(n *testnode.Node, classes string) error {
	v, err := n.Do("CONFIG", "SET", "notify-keyspace-events", classes)
	return errors.Join(err, v.Err())
}
