package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

// TestModelAgainstRedis validates the model of the commands against Redis, which also loses nothing
// when killed if it does not sync in the background.
func TestModelAgainstRedis(t *testing.T) {
	testnode.Parallel(t)
	var out bytes.Buffer
	c := &campaign{node: testnode.StartRedis(t, "--appendfsync", "no"), kills: 3, workers: 3, seed: seeds.Next(t), longest: 150 * time.Millisecond, redis70: true, check: func() error { return nil }, out: &out}
	c.node.Kill()
	if err := c.run(); err != nil {
		t.Errorf("%v\n%s", err, out.String())
	}
	if n := out.Len(); n == 0 {
		t.Error("nothing was reported")
	}
}

// TestVerifyDetectsLoss simulates a lost write with a model that is ahead of the server.
func TestVerifyDetectsLoss(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartRedis(t)
	conn, err := n.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	w := newWorker(0, 1)
	w.model["w0:k1"] = "lost"
	if err := w.verify(conn); err == nil {
		t.Error("a lost write was not noticed")
	}
	// A write that was sent but not acknowledged may or may not be applied.
	w = newWorker(0, 1)
	w.pending = []operation{{apply: set("w0:k1", "a")}, {apply: set("w0:k2", "b")}}
	if _, err := conn.Must("SET", "w0:k1", "a"); err != nil {
		t.Fatal(err)
	}
	if err := w.verify(conn); err != nil || len(w.model) != 1 {
		t.Errorf("%v, model %v", err, w.model)
	}
	// The second write without the first is not a valid state.
	w = newWorker(0, 1)
	w.pending = []operation{{apply: set("w0:k2", "b")}, {apply: set("w0:k1", "a")}}
	if err := w.verify(conn); err == nil {
		t.Error("a hole in the order was not noticed")
	}
}

// TestCairn runs a short campaign with each appendfsync policy.
func TestCairn(t *testing.T) {
	testnode.Parallel(t)
	binary := testnode.Binary(t)
	for _, policy := range []string{"always", "everysec", "no"} {
		t.Run(policy, func(t *testing.T) {
			testnode.Parallel(t)
			n := testnode.StartCairn(t, append([]string{"--appendfsync", policy}, smallSearchMemory...)...)
			n.Kill()
			var out bytes.Buffer
			seed := seeds.Next(t)
			c := &campaign{node: n, kills: 2, workers: 3, seed: seed, longest: 300 * time.Millisecond, check: checkDir(binary, n.Dir), out: &out, search: newSearchRun(n, seed)}
			if err := c.run(); err != nil {
				t.Errorf("%v\n%s", err, out.String())
			}
		})
	}
}

// TestCold runs a short campaign with -cold, which also fails if most reads hit the cache.
func TestCold(t *testing.T) {
	testnode.Parallel(t)
	var out bytes.Buffer
	c := campaign{kills: 2, workers: 2, seed: seeds.Next(t), longest: 300 * time.Millisecond, out: &out}
	// Not every file system supports direct I/O.
	c.args = []string{"--direct-io", "auto"}
	if err := runPolicy(testnode.Binary(t), "everysec", true, c); err != nil || !strings.Contains(out.String(), "reads went to the store") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
