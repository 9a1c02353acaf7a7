package feedcheck

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/durability"
)

// Check is a durability.Check that a consumer ends up equal to the cluster. The consumer follows the
// feed during the faults, and crashes now and then.
type Check struct {
	// Follow runs "cairn changes ADDR --from FROM --resync", with --once if that is set.
	Follow func(ctx context.Context, addr, from string, once bool, out io.Writer) error
	// Export runs "cairn export ADDR".
	Export func(ctx context.Context, addr string, out io.Writer) error
	// Members has the addresses of the cluster's nodes. Each round updates it.
	Members []string
	Logf    func(format string, args ...any)

	consumer Consumer
	lines    map[string]int // by op, or by the reason of a resync
}

var errCrash = errors.New("the consumer crashes")

func (c *Check) String() string { return fmt.Sprintf("feed: %d keys, %v", c.consumer.Len(), c.lines) }

func (c *Check) count(l *Line) error {
	if c.lines == nil {
		c.lines = map[string]int{}
	}
	if l.Op == "resync" {
		c.lines[l.Reason]++
	} else {
		c.lines[l.Op]++
	}
	return nil
}

// Begin implements durability.Check.
func (c *Check) Begin(ctx context.Context, _ bool) (stop func() error) {
	const linesPerCrash = 2000
	c.consumer.OnLine = func(l *Line) error {
		if _ = c.count(l); rand.IntN(linesPerCrash) == 0 {
			return errCrash
		}
		return nil
	}
	i := 0
	return repeat(ctx, func(ctx context.Context) {
		i++
		addr := c.Members[i%len(c.Members)]
		if err := c.Follow(ctx, addr, c.consumer.From(), false, &c.consumer); ctx.Err() == nil {
			c.Logf("the feed from %s has ended: %v", addr, err)
		}
	})
}

// repeat calls run in the background, again and again, until stop is called.
func repeat(ctx context.Context, run func(context.Context)) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		for wake.Sleep(ctx, 200*time.Millisecond) == nil {
			run(ctx)
		}
	}()
	return func() error {
		cancel()
		<-done
		return nil
	}
}

// Verify implements durability.Check. It makes several attempts, because keys can expire.
func (c *Check) Verify(ctx context.Context, round *durability.Report) (err error) {
	const attempts = 5
	c.Members, c.consumer.OnLine = round.Members, c.count
	for range attempts {
		var source Consumer
		err = errors.Join(c.Follow(ctx, c.Members[0], c.consumer.From(), true, &c.consumer), c.Export(ctx, c.Members[0], &source))
		if difference := c.consumer.Difference(&source); err == nil && difference == "" {
			return nil
		} else if err == nil {
			err = fmt.Errorf("the consumer of the change feed differs from the cluster: %s", difference)
		}
		wake.Sleep(ctx, time.Second)
	}
	return err
}
