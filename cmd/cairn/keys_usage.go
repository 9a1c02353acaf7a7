package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
)

// keyScanFlags are the arguments of a command that scans the keys of a node or cluster.
type keyScanFlags struct {
	target       `embed:""`
	passwordFlag `embed:""`
	Wait         time.Duration `default:"1m" help:"How long to wait for a failover or for a node that restarts."`
}

func (f *keyScanFlags) open(ctx context.Context, out *output, access *accessFlags) (*keytool.Client, error) {
	if f.Wait < 0 {
		return nil, usageError("--wait must not be negative")
	}
	addr, a, err := access.resolveWithDBFlag(f.Addr, f.Password)
	if err != nil {
		return nil, err
	}
	client, err := keytool.Open(ctx, a.Endpoint(addr))
	if err != nil {
		return nil, err
	}
	client.Wait = f.Wait
	client.Logf = func(format string, args ...any) { fmt.Fprintf(out.stderr, format+"\n", args...) }
	return client, nil
}

// keyScanBar returns a keytool.Selection.Progress function, which shows a bar, and the function
// that ends the bar.
func keyScanBar(w io.Writer) (set func(examined, total int64), end func()) {
	var bar *progress.Bar

	set = func(examined, total int64) {
		if bar == nil {
			bar = progress.NewBar(w, "Scanning", "keys", total)
		}
		bar.Set(examined)
	}
	return set, func() {
		if bar != nil {
			bar.End()
		}
	}
}

type keysUsageCmd struct {
	keyScanFlags `embed:""`
	DB           *int   `name:"db" help:"Show only this database (default: all that have keys)."`
	Prefix       string `help:"Show only the keys that start with this text."`
	Match        string `placeholder:"PATTERN" help:"Count only the keys that match this glob pattern."`
	Separator    string `default:":" help:"The text between the levels of a key name."`
	Depth        int    `default:"3" help:"The number of levels to show."`
	Top          int    `default:"20" help:"Maximum number of prefixes to list under each prefix. The others are merged into *."`
	Exact        bool   `help:"Scan all keys instead of a sample."`
	Rate         int64  `default:"1000000" help:"Maximum number of keys to examine per second on each node; 0 is unlimited."`
	jsonFlag     `embed:""`
}

// Help is shown by "cairn keys usage --help".
func (keysUsageCmd) Help() string {
	return `Shows a tree of key prefixes with their number of keys, their stored bytes (before compression) and the share of keys without a TTL.
A large database is sampled, and the result has error margins. Many small siblings, such as IDs, are merged into *.

  cairn keys usage 10.0.0.1:7000
  cairn keys usage 10.0.0.1:7000 --prefix cache: --depth 2
  cairn keys usage 6379 --separator / --exact --json`
}

func (c *keysUsageCmd) Run(out *output, access *accessFlags) error {
	switch {
	case c.Depth < 1 || c.Depth > keytool.MaxDepth:
		return usageError("--depth must be between 1 and %d", keytool.MaxDepth)
	case c.Top < 1:
		return usageError("--top must be positive")
	case c.Rate < 0 || c.DB != nil && *c.DB < 0:
		return usageError("--rate and --db must not be negative")
	}
	ctx, stop := interruptible()
	defer stop()
	client, err := c.open(ctx, out, access)
	if err != nil {
		return err
	}
	defer client.Close()
	var dbs []int
	var restricted bool
	if c.DB != nil {
		dbs = []int{*c.DB}
	} else if dbs, restricted, err = client.Databases(ctx); err != nil {
		return err
	}
	if restricted {
		fmt.Fprintln(out.stderr, "Databases that this user may not select are not included.")
	}
	results := []*keytool.Usage{}
	for i, db := range dbs {
		u, err := c.measure(ctx, out, client, db)
		if err != nil {
			return err
		}
		if results = append(results, u); c.JSON {
			continue
		}
		if i > 0 {
			fmt.Fprintln(out.stdout)
		}
		u.Print(out.stdout)
	}
	if c.JSON {
		return printJSON(out, map[string]any{"databases": results})
	}
	if len(dbs) == 0 {
		fmt.Fprintln(out.stdout, "No keys found.")
	}
	return nil
}

func (c *keysUsageCmd) measure(ctx context.Context, out *output, client *keytool.Client, db int) (*keytool.Usage, error) {
	set, end := keyScanBar(out.stderr)
	defer end()
	// Sampling takes a few seconds at most, so it needs no progress bar.
	if !c.Exact {
		set = nil
	}
	return client.Usage(ctx, keytool.UsageOptions{
		DB: db, Match: c.Match, Rate: c.Rate, Progress: set,
		Prefix: c.Prefix, Separator: c.Separator, Depth: c.Depth, Top: c.Top, Exact: c.Exact,
	})
}
