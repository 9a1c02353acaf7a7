package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// messageBar is the part of the other server's rate that each row of messages must reach.
const messageBar = 1.0

// idleListeners is how many clients listen to what nobody publishes while SET and GET are measured.
const idleListeners = 1000

// spread is one publisher's messages to listeners of one channel, or of one each.
type spread struct {
	listeners int
	channels  int
	published int // messages of a run
}

func (s spread) String() string {
	switch {
	case s.listeners == 1:
		return "1 listener"
	case s.channels == 1:
		return fmt.Sprintf("%d listeners of one channel", s.listeners)
	}
	return fmt.Sprintf("%d listeners of a channel each", s.listeners)
}

// delivered is how many messages come to listeners.
func (s spread) delivered() int { return s.published * s.listeners / s.channels }

// hall is where messages are published and heard: one node, or two of a cluster.
type hall struct {
	name    string
	speaker *testnode.Node
	ears    *testnode.Node
}

// messages measures what one publisher with pipelines of 16 gets to its listeners, what keyspace
// events cost writers, and what idle listeners cost others.
func messages(ctx context.Context, o options, binary string) error {
	wanted, err := choose(o.tests, []string{"1", "50", "1000", "cluster", "events", "idle"})
	if err != nil {
		return err
	}
	var spreads []spread
	for _, s := range []spread{{1, 1, 4 * o.requests}, {50, 1, o.requests / 4}, {1000, 1000, 2 * o.requests}} {
		if wanted[strconv.Itoa(s.listeners)] {
			spreads = append(spreads, s)
		}
	}
	fmt.Printf("\nMessages of %d bytes, pipeline 16, medians of %d rounds, %s\n\n", o.valueSize, o.rounds, time.Now().Format("2006-01-02"))
	fmt.Printf("| | %s, delivered/s | Cairn | ratio | %s, CPU µs a message | Cairn | |\n|---|---|---|---|---|---|---|\n", o.rivals[0].name, o.rivals[0].name)
	if wanted["cluster"] {
		if err := acrossNodes(ctx, o, binary); err != nil {
			return err
		}
	}
	sides, err := startSides(o, binary)
	for _, s := range sides {
		defer s.node.Kill()
	}
	if err != nil {
		return err
	}
	halls := make([]hall, len(sides))
	for i, s := range sides {
		halls[i] = hall{s.name, s.node, s.node}
	}
	for _, s := range spreads {
		if err := s.compare(ctx, o, halls, s.String()); err != nil {
			return err
		}
	}
	if wanted["events"] {
		if err := withEvents(ctx, o, sides); err != nil {
			return err
		}
	}
	if wanted["idle"] {
		return idle(ctx, o, sides[1].node)
	}
	return nil
}

// acrossNodes measures a publisher and a listener on two nodes of a cluster.
func acrossNodes(ctx context.Context, o options, binary string) error {
	halls := make([]hall, 2)
	for i, name := range []string{o.rivals[0].name, "cairn"} {
		nodes, err := pair(o, func(dir string) testnode.Options {
			clustered := []string{"--cluster-enabled", "yes", "--appendfsync", "everysec"}
			switch {
			case i == 1:
				return testnode.CairnOptions(binary, dir, append(clustered, o.args...)...)
			case o.rivals[0].cairn:
				return testnode.CairnOptions(o.rivals[0].program, dir, append(clustered, o.args...)...)
			}
			return testnode.RedisOptions(o.rivals[0].program, dir, clustered...)
		}, []string{"rival", "cairn"}[i]+"-cluster")
		defer kill(nodes)
		if err != nil {
			return err
		}
		halls[i] = hall{name, nodes[0], nodes[1]}
	}
	if err := awaitGroup(ctx, halls[1].speaker); err != nil {
		return err
	}
	return spread{1, 1, 4 * o.requests}.compare(ctx, o, halls, "1 listener on another node of a cluster")
}

// compare measures both halls in turn, and prints a row.
func (s spread) compare(ctx context.Context, o options, halls []hall, row string) error {
	rates, cpu := make([][]float64, 2), make([][]float64, 2)
	for round := range o.rounds {
		for i := range halls {
			side := (i + round) % 2
			rate, used, err := s.run(ctx, o, halls[side])
			if err != nil {
				return fmt.Errorf("%s, %s: %w", halls[side].name, row, err)
			}
			rates[side], cpu[side] = append(rates[side], rate), append(cpu[side], used)
			progress("%s: %-12s %9.0f/s  %5.2f µs CPU", row, halls[side].name, rate, used)
		}
	}
	theirs, ours := medianOf(rates[0]), medianOf(rates[1])
	fmt.Printf("| %s | %.0f | %.0f | %.2f (≥ %.1f) | %.2f | %.2f | %s |\n", row, theirs, ours, ours/theirs, messageBar,
		medianOf(cpu[0]), medianOf(cpu[1]), verdictOf(ours/theirs >= messageBar))
	return nil
}

func verdictOf(ok bool) string {
	if ok {
		return "ok"
	}
	return "below"
}

// run returns the messages that come to listeners a second, and the servers' time for each, in µs.
func (s spread) run(ctx context.Context, o options, h hall) (rate, cpu float64, err error) {
	publisher, err := h.speaker.Dial()
	if err != nil {
		return 0, 0, err
	}
	defer publisher.Close()
	name := func(i int) string { return fmt.Sprintf("channel:%04d", i%s.channels) }
	listeners, err := listen(h.ears, s.listeners, "SUBSCRIBE", name)
	for _, l := range listeners {
		defer l.Close()
	}
	if err != nil {
		return 0, 0, err
	}
	payload := strings.Repeat("x", o.valueSize)
	each := int64(len(text("message", name(0), payload))) * int64(s.published/s.channels)
	before, err := h.cpu()
	if err != nil {
		return 0, 0, err
	}
	stop := context.AfterFunc(ctx, func() { publisher.Close() })
	defer stop()
	start := time.Now()
	heard := hear(ctx, listeners, each)
	if err := s.publish(publisher, name, payload); err != nil {
		return 0, 0, err
	}
	err = heard()
	took := time.Since(start)
	after, cpuErr := h.cpu()
	messages := float64(s.delivered())
	return messages / took.Seconds(), float64((after - before).Nanoseconds()) / 1000 / messages, errors.Join(err, cpuErr)
}

// cpu is what the hall's servers have used so far.
func (h hall) cpu() (time.Duration, error) {
	used, err := h.speaker.Usage()
	if err != nil || h.ears == h.speaker {
		return used.CPU(), err
	}
	other, err := h.ears.Usage()
	return used.CPU() + other.CPU(), err
}

// text is a message as a listener gets it, in RESP2.
func text(parts ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(parts))
	for _, p := range parts {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(p), p)
	}
	return b.String()
}

// hear reads so many bytes from each listener. What it returns waits until all have come, or ctx
// ends.
func hear(ctx context.Context, listeners []*wire.Conn, each int64) (wait func() error) {
	var reading sync.WaitGroup
	errs := make([]error, len(listeners))
	for i, l := range listeners {
		reading.Go(func() {
			_ = l.SetReadDeadline(time.Now().Add(5 * time.Minute))
			_, errs[i] = io.CopyN(io.Discard, struct{ io.Reader }{l.Conn}, each)
		})
	}
	stop := context.AfterFunc(ctx, func() {
		for _, l := range listeners {
			l.Close()
		}
	})
	return func() error {
		reading.Wait()
		if !stop() {
			return fmt.Errorf("not all messages have come: %w", ctx.Err())
		}
		return errors.Join(errs...)
	}
}

// publish sends the messages to all channels in turn.
func (s spread) publish(c *wire.Conn, name func(int) string, payload string) error {
	const window = 16
	for at := 0; at < s.published; at += window {
		for i := range window {
			if err := c.Send("PUBLISH", name(at+i), payload); err != nil {
				return err
			}
		}
		if err := c.Flush(); err != nil {
			return err
		}
		for range window {
			if v, err := c.Receive(); err != nil || v.IsError() {
				return errors.Join(err, v.Err())
			}
		}
	}
	return nil
}

// listen connects clients of which the i-th listens to the i-th name. Nobody is closed for being
// slow: the clients have the same processors as the server.
func listen(n *testnode.Node, count int, command string, name func(int) string) (listeners []*wire.Conn, err error) {
	if v, err := n.Do("CONFIG", "SET", "client-output-buffer-limit", "pubsub 0 0 0"); err != nil || v.IsError() {
		return nil, errors.Join(err, v.Err())
	}
	for i := range count {
		c, err := n.Dial()
		if err != nil {
			return listeners, err
		}
		listeners = append(listeners, c)
		if _, err := c.Must(command, name(i)); err != nil {
			return listeners, err
		}
	}
	return listeners, nil
}

// idle shows what clients cost that listen to what nobody publishes.
func idle(ctx context.Context, o options, n *testnode.Node) error {
	fmt.Printf("\n| Cairn, pipeline 1 | requests/s | with %d idle listeners | ratio | |\n|---|---|---|---|---|\n", idleListeners)
	for _, test := range []string{"set", "get"} {
		var alone, beside []float64
		for range o.rounds {
			for _, listeners := range []int{0, idleListeners} {
				conns, err := listen(n, listeners, "SUBSCRIBE", func(i int) string { return fmt.Sprint("idle:", i) })
				if err != nil {
					return err
				}
				m, err := benchmark(ctx, o, n, workload{test, 1})
				for _, c := range conns {
					c.Close()
				}
				if err != nil {
					return err
				}
				if listeners == 0 {
					alone = append(alone, m.rate)
				} else {
					beside = append(beside, m.rate)
				}
			}
		}
		ratio := medianOf(beside) / medianOf(alone)
		fmt.Printf("| %s | %.0f | %.0f | %.2f (≥ %.2f) | %s |\n", strings.ToUpper(test), medianOf(alone), medianOf(beside), ratio, sameSpeed, verdictOf(ratio >= sameSpeed))
	}
	return nil
}
