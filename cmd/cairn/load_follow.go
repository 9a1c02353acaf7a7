package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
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

// follows reports whether a source is named. An empty CAIRN_FOLLOW names none.
func (c *loadCmd) follows() bool { return len(c.Follow) > 1 || len(c.Follow) == 1 && c.Follow[0] != "" }

// migrate copies running servers.
func (c *loadCmd) migrate(out *output, access wire.Access) (err error) {
	switch {
	case len(c.Follow) > 1 && (c.Scan || c.NoVerify):
		return usageError("several sources exclude --scan and --no-verify, because the comparison finds the keys that two of them have")
	case c.CursorFile != "" && filepath.Clean(c.CursorFile) == filepath.Clean(c.ReverseCursorFile):
		return usageError("--cursor-file and --reverse-cursor-file must differ")
	}
	var login wire.Endpoint // a password from a prompt or a pipe can be read only once
	if err := c.FollowLogin.override(out, &login.Password, &login.Source); err != nil {
		return err
	}
	sources := make([]wire.Endpoint, len(c.Follow))
	for i, url := range c.Follow {
		if sources[i], err = access.ParseURL(url); err != nil {
			return usageError("--follow: %w", err)
		}
		if sources[i].Pin = new(wire.Pin); login.Password != "" {
			sources[i].Password, sources[i].Source = login.Password, login.Source
		}
	}
	addr, err := c.target(access)
	if err != nil {
		return err
	}
	m := &load.Migration{
		Source: sources[0], Target: access.Endpoint(addr), Replace: c.Replace, Scope: c.scope(), Loss: c.losses(out),
		CursorFile: c.CursorFile, ReverseCursorFile: c.ReverseCursorFile,
	}
	if c.Scan {
		return scanSource(m, out)
	}
	return followSources(m, sources[1:], out)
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

// followSources keeps a live copy until the first signal, which starts the cutover. A second signal
// aborts, and so does one that arrives before the copy has started.
func followSources(m *load.Migration, others []wire.Endpoint, out *output) error {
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
	session, err := m.Follow(ctx, others...)
	if err != nil {
		return err
	}
	started.Store(true)
	showSession(screen, session, cutover)
	if err := session.Cutover(); err != nil {
		return err
	}
	names := m.Source.String()
	for _, source := range others {
		names += " and " + source.String()
	}
	if m.Loss.Accepts(loss.NoVerify) {
		fmt.Fprintf(out.stdout, "The target has replayed all writes that %s had at the cutover.\n", names)
	} else {
		fmt.Fprintf(out.stdout, "The target has all data that %s had at the cutover.\n", names)
	}
	return nil
}

// showSession shows the state of a session until it fails or the cutover is requested.
func showSession(screen *progress.Status, session *load.Live, cutover <-chan struct{}) {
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
