package inmemory

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/google/pprof/profile"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// profileSeconds is the profiling time per command, which yields a few thousand samples in total.
const profileSeconds = 4

// Profile writes cmd/cairn/default.pgo, which go build uses to lay out and inline hot code. It
// is a CPU profile of a node that serves pipelined commands, all weighted equally: those of
// this package, followed by extra.
func Profile(ctx context.Context, o harness.Options, binary string, extra [][]string) error {
	port, err := testnode.FreePort()
	if err != nil {
		return err
	}
	address := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	n, err := o.NewCairn(binary, "profile", "--pprof-address", address)
	if err != nil {
		return err
	}
	defer n.Kill()
	if err := n.Start(); err != nil {
		return err
	}
	if err := preload(ctx, n, o); err != nil {
		return err
	}
	if err := preloadCollections(ctx, n, o); err != nil {
		return err
	}
	tests := []string{"set", "get", "incr", "mset"}
	for _, t := range collectionTests {
		if t.name != acknowledgeTest {
			tests = append(tests, t.name)
		}
	}
	var commands [][]string
	for _, test := range tests {
		commands = append(commands, testArguments(harness.Workload{Test: test, Pipeline: 16}, o.ValueSize))
	}
	for _, args := range extra {
		tests, commands = append(tests, args[0]), append(commands, args)
	}
	var all []*profile.Profile
	for i, test := range tests {
		p, err := profileTest(ctx, o, n, address, test, commands[i])
		if err != nil {
			return fmt.Errorf("%s: %w", test, err)
		}
		harness.Progress("%-16s %4d stacks", test, len(p.Sample))
		all = append(all, p)
	}
	p, err := profile.Merge(all)
	if err != nil {
		return err
	}
	return writeProfile(p)
}

// profileTest profiles the node while redis-benchmark runs a test that outlasts the profile.
func profileTest(ctx context.Context, o harness.Options, n *testnode.Node, address, test string, args []string) (p *profile.Profile, err error) {
	err = harness.UnderLoad(ctx, o, n, harness.Workload{Test: test, Pipeline: 16}, args, func(ctx context.Context) (err error) {
		time.Sleep(time.Second / 2) // let the clients connect
		p, err = harness.CPUProfile(ctx, address, profileSeconds*time.Second)
		return err
	})
	return p, err
}

// writeProfile writes the profile, stripped of machine-specific data that the compiler does not
// read.
func writeProfile(p *profile.Profile) error {
	for _, f := range p.Function {
		f.Filename = ""
	}
	for _, m := range p.Mapping {
		m.File, m.BuildID = "", ""
	}
	p.Comments, p.TimeNanos = nil, 0
	root, err := testnode.ModuleRoot()
	if err != nil {
		return err
	}
	var text bytes.Buffer
	if err := p.Write(&text); err != nil {
		return err
	}
	path := filepath.Join(root, "cmd", "cairn", "default.pgo")
	if err := os.WriteFile(path, text.Bytes(), 0o644); err != nil {
		return err
	}
	harness.Progress("wrote %s", path)
	return nil
}
