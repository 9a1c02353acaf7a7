package main

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestBoundaries runs a case for each shape. Only Redis 8.8 has all types that have an oracle, so
// the others get only streams except in a soak run.
func TestBoundaries(t *testing.T) {
	testnode.Parallel(t)
	forEachOracle(t, func(t *testing.T, product oracle.Oracle, program string) {
		shapes, perCase := workload.Shapes(product), soak.Size(100, 1000)
		if product != oracle.Redis8 && !soak.Enabled {
			shapes = []string{"streams"}
		}
		o := campaignOptions(t, uint64(len(shapes)*perCase), perCase)
		o.boundaries, o.audit, o.families, o.out = true, true, shapes, new(bytes.Buffer)
		c := &comparison{
			redis: &server{node: startOracle(t, program)},
			cairn: &server{node: testnode.StartCairn(t, "--enable-debug-command", "yes")},
		}
		end, err := c.startAudits(o, testnode.Binary(t), t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		defer end()
		if found, err := c.campaign(o); err != nil || found > 0 {
			t.Errorf("%v\n%s", err, o.out)
		}
	})
}

// TestAuditFindsFaults checks each part of an audit.
func TestAuditFindsFaults(t *testing.T) {
	testnode.Parallel(t)
	start := func(args ...string) *testnode.Node {
		return testnode.StartCairn(t, append(args, "--enable-debug-command", "yes")...)
	}
	replicaOf := func(n *testnode.Node) *testnode.Node { return start("--replicaof", n.Host(), strconv.Itoa(n.Port)) }
	primary, other := start(), start()
	ask(t, primary, []string{"SET", "k", "a"})
	for range 10 { // its replica must reach the offset of primary
		ask(t, other, []string{"SET", "k", "b"})
	}
	replica := replicaOf(primary)
	for _, c := range []struct {
		want    string
		check   func(dir string) error
		replica *testnode.Node
	}{
		{"(primary and replica)", nil, replicaOf(other)},
		{"(cairn check)", func(string) error { return errors.New("corrupt") }, replica},
		{"(before and after a crash)", func(dir string) error { return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)) }, replica},
	} {
		a := &auditor{check: c.check, primary: primary, replica: c.replica}
		if d, err := a.audit(0); err != nil || d == nil || d.step.Args[0] != c.want {
			t.Fatalf("got the difference %v (%v), want %s", d, err, c.want)
		}
	}
}
