package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/server/wire"
)

type compareCmd struct {
	Source string `arg:"" help:"The server or cluster with the original data: PORT, HOST:PORT, redis://user@host:port, or rediss:// for TLS."`
	Target string `arg:"" help:"The server or cluster with the copy."`

	Sample             *int          `placeholder:"N" help:"Compare a sample of about N keys of each side instead of all keys."`
	TTLTolerance       time.Duration `name:"ttl-tolerance" default:"1s" help:"Accept expiry times that differ by up to this much."`
	Settle             time.Duration `default:"2s" help:"Recheck a differing key for this long before reporting it."`
	IgnoreExtra        bool          `help:"Accept keys and function libraries that exist only in the target."`
	IgnoreUnreplicated bool          `help:"Skip delivery counts and consumers without pending entries, which Redis does not fully replicate."`
	IgnoreIndexes      bool          `help:"Do not check that the target has the search indexes of the source."`
	JSON               bool          `name:"json" help:"Print one JSON object per difference, then a summary."`
	passwordFlag       `embed:"" set:"password_help=Authenticate with this password at addresses that are not URLs."`

	scopeFlags `embed:"" group:"Selecting and renaming keys"`

	SourceAccess sideFlags `embed:"" prefix:"source-" envprefix:"CAIRN_SOURCE_" group:"Source connection flags"`
	TargetAccess sideFlags `embed:"" prefix:"target-" envprefix:"CAIRN_TARGET_" group:"Target connection flags"`
}

// sideFlags override the credentials of one side of a comparison.
type sideFlags struct {
	User   string         `help:"Authenticate as this user."`
	Login  secondPassword `embed:"" set:"server=this side"`
	CACert string         `name:"cacert" type:"path" help:"Trust this CA certificate for a rediss:// URL."`
	Cert   string         `type:"path" help:"Present this client certificate for a rediss:// URL."`
	Key    string         `name:"cert-key" type:"path" help:"The private key of the client certificate."`
}

// Help is shown by "cairn compare --help".
func (compareCmd) Help() string {
	return `Each side can be Redis, Valkey or Cairn: a standalone server, a replica or any node of a cluster. All databases and function libraries are compared by type, value and expiry time, and search indexes by name. With the flags that select or rename keys, the target's other keys are ignored. Keys that differ are rechecked, so both sides can stay online. The exit code is 0 only if everything was verified to be equal.

  cairn compare redis://10.0.0.5:6379 7000
  cairn compare redis://reader@10.0.0.5:6379 7000 --source-password-file reader.txt
  cairn compare 6379 6380 --match 'user:*' --json
  cairn compare rediss://old.example.com:6380 7000 --source-cacert ca.pem --sample 10000`
}

func (c *compareCmd) Run(out *output, access *accessFlags) error {
	opts, err := c.options()
	if err != nil {
		return err
	}
	source, err := c.SourceAccess.server(out, c.Source, c.Password, access)
	if err != nil {
		return usageError("source: %w", err)
	}
	target, err := c.TargetAccess.server(out, c.Target, c.Password, access)
	if err != nil {
		return usageError("target: %w", err)
	}

	ctx, stop := interruptible()
	defer stop()
	// The progress bar ends at the first difference, because it would overwrite the printed line.
	bar := progress.NewBar(out.stderr, "Comparing", "keys", 0)
	listing := false
	opts.Progress = func(keys int64) {
		if !listing {
			bar.Set(keys)
		}
	}
	opts.OnDifference = func(d compare.Difference) {
		if !listing {
			listing = true
			bar.End()
		}
		if c.JSON {
			_ = json.NewEncoder(out.stdout).Encode(d) // the exit code is 1 in any case
		} else {
			fmt.Fprintln(out.stdout, d)
		}
	}
	result, err := compare.Run(ctx, source, target, opts)
	if err == nil && !c.isScoped() && !c.IgnoreIndexes {
		var missing []compare.Difference
		missing, err = missingIndexes(ctx, source, target)
		for _, d := range missing {
			opts.OnDifference(d)
		}
		result.Different, result.Complete = result.Different+int64(len(missing)), err == nil
	}
	if !listing {
		bar.End()
	}
	if err == nil && len(c.Match) > 0 && result.Keys == 0 {
		result.Complete, err = false, errors.New("no key matches --match")
	}
	return c.summarize(out.stdout, result, err)
}

// missingIndexes returns the search indexes that only the source has.
func missingIndexes(ctx context.Context, source, target compare.Server) (missing []compare.Difference, err error) {
	var lists [2][]indexdef.Definition
	for i, side := range []compare.Server{source, target} {
		err := remote.With(ctx, side.Dial, side.Addr, func(conn *wire.Conn) (err error) {
			lists[i], err = indexdef.List(conn)
			return err
		})
		if wire.IsReply(err, "") {
			err = &loss.Error{Cause: fmt.Sprintf("the search indexes of %s cannot be listed (%v)", side.Addr, err), Option: "--ignore-indexes"}
		}
		if err != nil || len(lists[0]) == 0 {
			return nil, err
		}
	}
	for _, d := range lists[0] {
		if !slices.ContainsFunc(lists[1], d.SameName) {
			missing = append(missing, compare.Difference{Kind: compare.Missing, DB: d.DB, Index: d.Name, Detail: "only in the source"})
		}
	}
	return missing, nil
}

func (c *compareCmd) options() (compare.Options, error) {
	opts := compare.Options{
		Scope: c.scope(), TTLTolerance: c.TTLTolerance, Settle: c.Settle,
		IgnoreExtra: c.IgnoreExtra, IgnoreUnreplicated: c.IgnoreUnreplicated,
	}
	switch {
	case c.TTLTolerance < 0:
		return opts, usageError("--ttl-tolerance must not be negative")
	case c.Settle <= 0:
		return opts, usageError("--settle must be positive")
	case c.Sample == nil:
	case *c.Sample <= 0:
		return opts, usageError("--sample must be positive")
	default:
		opts.Sample = *c.Sample
	}
	return opts, c.checkScope()
}

// summarize prints the result, and returns an error unless both sides are equal.
func (c *compareCmd) summarize(w io.Writer, result compare.Result, err error) error {
	if c.JSON {
		summary := struct {
			Equal bool `json:"equal"`
			compare.Result
			Error string `json:"error,omitempty"`
		}{Equal: result.Equal(), Result: result}
		if err != nil {
			summary.Error = err.Error()
		}
		if err := json.NewEncoder(w).Encode(summary); err != nil {
			return err
		}
	}
	switch {
	case err != nil:
		return fmt.Errorf("comparison incomplete: %w", err)
	case !result.Equal():
		return errors.New(result.String())
	case !c.JSON:
		_, err = fmt.Fprintln(w, result)
	}
	return err
}

func (f *sideFlags) server(out *output, address, password string, global *accessFlags) (compare.Server, error) {
	e, err := f.endpoint(out, address, password, global)
	return compare.Server{Addr: e.Addr, Dial: e.Dial}, err
}

// endpoint combines an address with the flags of its side and the global ones.
func (f *sideFlags) endpoint(out *output, address, password string, global *accessFlags) (wire.Endpoint, error) {
	access := wire.Access{CACert: cmp.Or(f.CACert, global.CACert), Cert: global.Cert, Key: global.Key}
	if f.Cert != "" || f.Key != "" {
		access.Cert, access.Key = f.Cert, f.Key
	}
	var e wire.Endpoint
	var err error
	isURL := strings.Contains(address, "://")
	if isURL {
		e, err = access.ParseURL(address)
	} else {
		e, err = global.with(password).ParseEndpoint(address)
	}
	if err != nil {
		return wire.Endpoint{}, err
	}
	if f.CACert+f.Cert+f.Key != "" && (!isURL || e.TLS == nil) {
		return wire.Endpoint{}, errors.New("certificates for one side need a rediss:// URL")
	}
	if err := f.Login.override(out, &e.Password, &e.Source); err != nil {
		return wire.Endpoint{}, err
	}
	e.User = cmp.Or(f.User, e.User)
	if f.User != "" && e.Password == "" {
		return wire.Endpoint{}, errors.New("a user needs a password")
	}
	e.Pin = new(wire.Pin)
	return e, nil
}
