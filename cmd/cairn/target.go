package main

import (
	"context"
	"errors"
	"io"
	"net/url"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// target is the first argument of a command that works on a running node or cluster.
type target struct {
	Addr string `arg:"" help:"Any node: a port, host:port, or a redis:// or rediss:// URL."`
}

// resolve parses an address argument. It returns the host:port and the settings for connecting to
// every node of its cluster. A URL's credentials override the flags, and rediss:// enables TLS.
func (f *accessFlags) resolve(raw, password string) (addr string, a wire.Access, err error) {
	a = f.with(password)
	e, err := a.ParseEndpoint(raw)
	if err != nil {
		return "", a, usageError("%w", err)
	}
	if !strings.HasPrefix(e.Addr, "/") {
		if err := checkPort(e.Addr); err != nil {
			return "", a, err
		}
	}
	if e.User != "" || e.Password != "" {
		a.User = e.User
	}
	if e.Password != "" {
		a.Password = e.Password
	}
	if e.TLS != nil {
		a.TLS = e.TLS
	}
	return e.Addr, a, nil
}

// resolveWithDBFlag is like resolve, but for a command that selects its database with --db. The
// general advice to remove a URL's database number would make such a command work on another
// database.
func (f *accessFlags) resolveWithDBFlag(raw, password string) (addr string, a wire.Access, err error) {
	if u, err := url.Parse(raw); err == nil && u.Host != "" {
		if db, err := strconv.ParseUint(strings.Trim(u.Path, "/"), 10, 8); err == nil && db > 0 {
			return "", a, usageError("the URL cannot select a database: remove /%d from it, and pass --db %[1]d", db)
		}
	}
	return f.resolve(raw, password)
}

// resolveAll is like resolve, but for several nodes of one cluster, which share the settings of any
// URL.
func (f *accessFlags) resolveAll(raw []string, password string) (addrs []string, a wire.Access, err error) {
	a = f.with(password)
	for _, one := range raw {
		var addr string
		next := accessFlags{settings: a}
		if addr, a, err = next.resolve(one, a.Password); err != nil {
			return nil, a, err
		}
		addrs = append(addrs, addr)
	}
	return addrs, a, nil
}

// jsonFlag is the --json flag. With it, standard output contains exactly one JSON document.
type jsonFlag struct {
	JSON bool `name:"json" help:"Print the result as JSON."`
}

// changeFlags are the flags of a command that prints a plan and asks before it changes anything.
type changeFlags struct {
	DryRun   bool `help:"Show the plan without executing it."`
	Yes      bool `short:"y" help:"Do not ask for confirmation."`
	jsonFlag `embed:""`
}

// approve reports whether to execute a plan that has been printed. It returns an error if the user
// declines or cannot be asked.
func (f *changeFlags) approve(ctx context.Context, out *output, question string) (bool, error) {
	if f.DryRun || f.Yes {
		return !f.DryRun, nil
	}
	err := out.confirm(ctx, question)
	if errors.Is(err, errNoTerminal) {
		err = usageError("%w, or --dry-run to see only the plan", err)
	}
	return err == nil, err
}

// finish prints result if --json is set, even after a partial failure, and returns err.
func (f *jsonFlag) finish(out *output, result any, err error) error {
	if !f.JSON {
		return err
	}
	return errors.Join(err, printJSON(out, result))
}

// text returns the writer for plans and messages, which --json moves to standard error.
func (f *jsonFlag) text(out *output) io.Writer {
	if f.JSON {
		return out.stderr
	}
	return out.stdout
}
