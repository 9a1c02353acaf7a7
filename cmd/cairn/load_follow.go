package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/server/wire"
)

// losses returns the losses that the user accepts for a file of keys or commands, or a migration.
func (c *loadCmd) losses(out *output) *loss.Policy {
	return out.policy(map[loss.Option]bool{loss.NoVerify: c.NoVerify, loss.Partial: c.Partial, loss.Replace: c.Replace})
}

// migrate copies a running server.
func (c *loadCmd) migrate(out *output, access wire.Access) error {
	source, err := access.ParseURL(c.Follow)
	if err != nil {
		return usageError("--follow: %w", err)
	}
	if err := c.FollowLogin.override(out, &source.Password, &source.Source); err != nil {
		return err
	}
	source.Pin = new(wire.Pin)
	addr, err := c.target(access)
	if err != nil {
		return err
	}
	m := &load.Migration{Source: source, Target: access.Endpoint(addr), Replace: c.Replace, Namespace: c.Namespace, Loss: c.losses(out)}
	if c.Scan {
		return scanSource(m, out)
	}
	return followSource(m, out)
}

func scanSource(m *load.Migration, out *output) error {
	ctx, stop := interruptible()
	defer stop()
	screen := progress.NewStatus(out.stderr)
	m.Log = screen.Printf
	loaded, err := m.Scan(ctx, func(loaded int64) { screen.Set(fmt.Sprintf("copying: %d records", loaded), false) })
	screen.End()
	if err != nil {
		return err
	}
	fmt.Fprintf(out.stdout, "%d records loaded into %s\n", loaded, m.Target)
	return nil
}

// followSource keeps a live copy until the first signal, which starts the cutover. A second signal
// aborts, and so does one that arrives before the copy has started.
func followSource(m *load.Migration, out *output) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(signals)
	ctx, abort := context.WithCancelCause(context.Background())
	defer abort(nil)
	var started atomic.Bool
	cutover := make(chan struct{})
	go func() {
		for first := true; ; first = false {
			select {
			case <-signals:
			case <-ctx.Done():
				return
			}
			if first && started.Load() {
				close(cutover)
			} else {
				abort(errors.New("aborted: the copy is not verified"))
			}
		}
	}()
	screen := progress.NewStatus(out.stderr)
	m.Log = screen.Printf
	session, err := m.Follow(ctx)
	if err != nil {
		return err
	}
	started.Store(true)
	showSession(screen, session, cutover)
	if err := session.Cutover(); err != nil {
		return err
	}
	if m.Loss.Accepts(loss.NoVerify) {
		fmt.Fprintf(out.stdout, "The target has replayed all writes that %s had at the cutover.\n", m.Source)
	} else {
		fmt.Fprintf(out.stdout, "The target has all data that %s had at the cutover.\n", m.Source)
	}
	return nil
}

// showSession shows the state of a session until it fails or the cutover is requested.
func showSession(screen *progress.Status, session *load.Session, cutover <-chan struct{}) {
	defer screen.End()
	tick := time.NewTicker(200 * time.Millisecond)
	defer tick.Stop()
	for last := ""; ; {
		text, phase := session.State()
		screen.Set(text, phase != last)
		last = phase
		select {
		case <-tick.C:
		case <-session.Failed():
			return
		case <-cutover:
			return
		}
	}
}
