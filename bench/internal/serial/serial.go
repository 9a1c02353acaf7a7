// Package serial measures the stages of a write that run on one goroutine or under one lock. A
// stage that takes 1/n of the event loops' CPU time limits a node to n event loops, so profiles of
// a small machine give an upper bound for a large one.
package serial

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/pprof/profile"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/testnode"
)

// A column holds the results of one build under one workload, summed over the rounds.
type column struct {
	name     string
	file     string // prefix of the saved profiles
	program  string
	expiring bool
	lacks    map[string]bool // by stage name: the build does not have the function
	nodes    [2]usage        // by role
}

// usage is the work of one node.
type usage struct {
	profile *profile.Profile
	cpu     time.Duration
	sets    float64
}

func (u *usage) microsPerSet() float64 { return float64(u.cpu.Microseconds()) / u.sets }

func (u *usage) add(p *profile.Profile, cpu time.Duration, sets float64) (err error) {
	if u.profile != nil {
		p, err = profile.Merge([]*profile.Profile{u.profile, p})
	}
	*u = usage{p, u.cpu + cpu, u.sets + sets}
	return err
}

// Run profiles a primary and its replica under pipelined SETs, and prints the cost of each stage.
func Run(ctx context.Context, o harness.Options, binary string, w io.Writer) error {
	if o.Rounds < 1 || o.RowTime < time.Second {
		return errors.New("serial mode needs at least one round and a -row-time of at least 1s")
	}
	columns, err := newColumns(o, binary)
	if err != nil {
		return err
	}
	for round := range o.Rounds {
		for _, c := range columns {
			harness.Progress("round %d of %d: %s", round+1, o.Rounds, c.name)
			if err := c.measure(ctx, o); err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			if err := c.saveProfiles(o.Keep); err != nil {
				return err
			}
		}
	}
	return writeTable(w, columns)
}

func newColumns(o harness.Options, binary string) (columns []*column, err error) {
	for i, build := range slices.Concat([]harness.Rival{{Name: "cairn", Program: binary, IsCairn: true}}, o.Rivals) {
		if !build.IsCairn {
			return nil, fmt.Errorf("-against: %s is not a build of Cairn", build.Name)
		}
		// Even a stripped program contains the names of its functions.
		program, err := os.ReadFile(build.Program)
		if err != nil {
			return nil, err
		}
		lacks := map[string]bool{}
		for _, st := range stages {
			lacks[st.name] = !bytes.Contains(program, []byte(st.include[0]))
		}
		file := "cairn"
		if i > 0 {
			file = fmt.Sprint("against", i)
		}
		for test := range strings.SplitSeq(cmp.Or(o.Tests, "set,ttl"), ",") {
			if test != "set" && test != "ttl" {
				return nil, fmt.Errorf("-tests: %q is neither set nor ttl", test)
			}
			columns = append(columns, &column{
				name: build.Name + ", " + test, file: file + "-" + test,
				program: build.Program, expiring: test == "ttl", lacks: lacks,
			})
		}
	}
	return columns, nil
}

// A node is a process that serves profiles.
type node struct {
	*testnode.Node
	pprofAddress string
}

// measure runs one round. It starts new nodes, so that no background work of another column
// competes with them.
func (c *column) measure(ctx context.Context, o harness.Options) error {
	var nodes [2]node
	for i, name := range roleNames {
		port, err := testnode.FreePort()
		if err != nil {
			return err
		}
		n := &nodes[i]
		n.pprofAddress = net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
		if n.Node, err = o.NewCairn(c.program, filepath.Join(name, c.file), "--pprof-address", n.pprofAddress); err != nil {
			return err
		}
		defer os.RemoveAll(n.Dir)
		defer n.Kill()
		if err := n.Start(); err != nil {
			return err
		}
	}
	if err := harness.Follow(nodes[primary].Node, nodes[replica].Node); err != nil {
		return err
	}
	if err := harness.AwaitReplica(ctx, nodes[primary].Node, nodes[replica].Node); err != nil {
		return err
	}
	command := []string{"SET", "key:__rand_int__", strings.Repeat("x", o.ValueSize)}
	if c.expiring {
		command = append(command, "EX", "1")
	}
	workload := harness.Workload{Test: "set", Pipeline: 16}
	return harness.UnderLoad(ctx, o, nodes[primary].Node, workload, command, func(ctx context.Context) error {
		// Warm up until keys expire, and most SETs without a TTL are overwrites.
		wake.Sleep(ctx, 2*time.Second)
		err := harness.Await(ctx, nodes[primary].Node, func() (bool, error) {
			now, err := nodes[primary].counters()
			return c.expiring || now.commands >= int64(o.Keys), err
		})
		if err != nil {
			return err
		}
		return c.profile(ctx, nodes, o.RowTime)
	})
}

// counters are a node's totals since its start.
type counters struct {
	cpu              time.Duration
	commands, offset int64
}

func (n node) counters() (c counters, err error) {
	if c.commands, err = harness.InfoNumber(n.Node, "stats", "total_commands_processed"); err != nil {
		return c, err
	}
	if c.offset, err = harness.InfoNumber(n.Node, "replication", "master_repl_offset"); err != nil {
		return c, err
	}
	used, err := n.Usage()
	c.cpu = used.CPU()
	return c, err
}

// profile profiles both nodes at the same time, and adds the results to the column.
func (c *column) profile(ctx context.Context, nodes [2]node, d time.Duration) error {
	var before, after [2]counters
	var profiles [2]*profile.Profile
	var group errgroup.Group
	for i, n := range nodes {
		group.Go(func() (err error) {
			if before[i], err = n.counters(); err != nil {
				return err
			}
			if profiles[i], err = harness.CPUProfile(ctx, n.pprofAddress, d); err != nil {
				return err
			}
			after[i], err = n.counters()
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	// The replica may fall behind, so its SETs are derived from the log that it has applied.
	setsPerByte := float64(after[primary].commands-before[primary].commands) / float64(after[primary].offset-before[primary].offset)
	for i, name := range roleNames {
		logged := after[i].offset - before[i].offset
		if logged <= 0 {
			return fmt.Errorf("the %s applied no writes", name)
		}
		if err := c.nodes[i].add(profiles[i], after[i].cpu-before[i].cpu, setsPerByte*float64(logged)); err != nil {
			return err
		}
	}
	return nil
}

// saveProfiles writes the profiles to dir, unless it is empty.
func (c *column) saveProfiles(dir string) error {
	if dir == "" {
		return nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for i, name := range roleNames {
		var b bytes.Buffer
		if err := c.nodes[i].profile.Write(&b); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, c.file+"-"+name+".pprof"), b.Bytes(), 0o644); err != nil {
			return err
		}
	}
	return nil
}
