// Package compare verifies that two servers or clusters hold the same data. It uses only ordinary
// read commands, so either side can be Redis, Valkey or Cairn, and can take writes meanwhile.
// The package is not a stable API.
//
// A comparison has two passes. The first scans the source and compares each key with the target's.
// The second scans the target for keys that the source lacks. A key that differs is rechecked
// until it matches or Options.Settle has passed, which absorbs replication lag and expiry.
//
// Data that cannot be read causes an error or is reported as unverified; it never counts as equal.
// Memory use does not depend on the number of keys or on the size of a value, only on the largest
// element.
package compare

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// DefaultSettle is the default of Options.Settle.
	DefaultSettle = 2 * time.Second

	workers       = 4
	maxRetained   = 100     // differences in a Result
	maxRemembered = 1 << 20 // hashes of reported keys, which suppress duplicate reports
)

// ErrDenied is wrapped by the error of a comparison that needs a command or key that a server's
// ACL denies, or a command that is disabled.
var ErrDenied = errors.New("access denied")

// Server is one side of a comparison: a standalone server, a replica, or any node of a cluster.
type Server struct {
	Addr string
	// Dial returns an authenticated connection to Addr or to another node of its cluster.
	Dial func(ctx context.Context, addr string) (*wire.Conn, error)
}

// Options configure a comparison. The zero value compares everything exactly.
type Options struct {
	// Sample limits the comparison to about this many keys of each side, and to the length and the
	// first pages of large values. 0 compares everything.
	Sample int
	// Scope selects the keys, and gives them their names on the target. The target's other keys are
	// ignored, and unless the scope is zero, so are its other function libraries. A partial scope
	// excludes all libraries. Keys and Difference have the source's names.
	Scope remote.Scope
	// Peers are further sources of the target, whose keys are ignored. The source must have none of
	// them; see ErrCollision.
	Peers []Server
	// Keys, unless nil, limits the comparison to the keys with these names, in all databases.
	Keys []string
	// SkipFunctions excludes function libraries.
	SkipFunctions bool
	// SkipEntries excludes the entries of streams, but not their consumer groups.
	SkipEntries bool
	// TTLTolerance is the largest accepted difference between two expiry times.
	TTLTolerance time.Duration
	// IgnoreExtra accepts keys and function libraries that exist only in the target.
	IgnoreExtra bool
	// IgnoreUnreplicated skips the state of consumer groups that Redis does not send to its
	// replicas or to its append-only file: delivery counts, and consumers without pending entries.
	IgnoreUnreplicated bool
	// Settle is how long a difference must persist before it is reported; DefaultSettle if 0.
	Settle time.Duration
	// OnDifference, if set, receives every difference. Calls are serialized.
	OnDifference func(Difference)
	// OnGroups, if set, receives the names of streams that have consumer groups. It is called from
	// several goroutines.
	OnGroups func(key string)
	// Progress, if set, receives the number of keys compared so far. Calls are serialized.
	Progress func(keys int64)
}

// comparison is the state that the workers of one Run share.
type comparison struct {
	opts           Options
	source, target *side
	seed           maphash.Seed

	mu       sync.Mutex
	result   Result
	reported map[uint64]struct{}
}

// Run compares target with source. An error means that the comparison is incomplete; the Result
// then holds what was found before the error, and its Equal method returns false.
func Run(ctx context.Context, source, target Server, opts Options) (Result, error) {
	c := newComparison(source, target, opts)
	err := c.run(ctx)
	if ctx.Err() != nil {
		// Report the cancellation, not the errors of the connections that it closed.
		err = context.Cause(ctx)
	}
	c.result.Complete = err == nil
	return c.result, err
}

func newComparison(source, target Server, opts Options) *comparison {
	opts.Settle = cmp.Or(opts.Settle, DefaultSettle)
	return &comparison{
		opts:     opts,
		source:   &side{Server: source, role: roles[src], keys: opts.Scope.Source()},
		target:   &side{Server: target, role: roles[dst], keys: opts.Scope.Target()},
		seed:     maphash.MakeSeed(),
		reported: map[uint64]struct{}{},
	}
}

func (c *comparison) run(ctx context.Context) error {
	control := c.newWorker(ctx)
	defer control.close()
	if err := control.connect(); err != nil {
		return err
	}
	if !c.opts.Scope.IsPartial() && !c.opts.SkipFunctions {
		if err := control.compareFunctions(); err != nil {
			return err
		}
	}

	group, ctx := errgroup.WithContext(ctx)
	batches := make(chan batch)
	for range workers {
		group.Go(func() error {
			w := c.newWorker(ctx)
			defer w.close()
			return w.run(batches)
		})
	}
	group.Go(func() error {
		defer close(batches)
		if c.opts.Keys != nil {
			return c.enumerateNamed(ctx, batches)
		}
		if err := c.enumerate(ctx, c.source, batches); err != nil || c.opts.IgnoreExtra {
			return err
		}
		return c.enumerate(ctx, c.target, batches)
	})
	return group.Wait()
}

func (c *comparison) count(keys int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.result.Keys += int64(keys)
	if c.opts.Progress != nil {
		c.opts.Progress(c.result.Keys)
	}
}

func (c *comparison) markSampled() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.result.Sampled = true
}

// report records a final difference. SCAN can return a key twice, and both passes can find it.
func (c *comparison) report(d Difference) {
	id := maphash.Comparable(c.seed, Difference{DB: d.DB, Key: d.Key, Library: d.Library})
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, duplicate := c.reported[id]; duplicate {
		return
	}
	if len(c.reported) < maxRemembered {
		c.reported[id] = struct{}{}
	}
	if d.Kind == Unverified {
		c.result.Unverified++
	} else {
		c.result.Different++
	}
	if len(c.result.Differences) < maxRetained {
		c.result.Differences = append(c.result.Differences, d)
	}
	if c.opts.OnDifference != nil {
		c.opts.OnDifference(d)
	}
}
