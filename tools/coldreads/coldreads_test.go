package coldreads

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestWorkloadFindsStaleRecords changes records without the workload's knowledge, to imitate stale
// cache entries.
func TestWorkloadFindsStaleRecords(t *testing.T) {
	t.Parallel()
	n, ctx := testnode.StartCairn(t), t.Context()
	w := New(Options{Seed: 1, Actors: 2, groups: 4, Address: func(string) string { return n.Addr() }})
	defer w.Close()
	do := func(args ...string) error {
		v, err := n.Do(args...)
		return errors.Join(err, v.Err())
	}
	brief, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
	defer cancel()
	if err := errors.Join(w.Load(ctx), w.Run(brief), w.Verify(ctx), w.Flush(func() error { return do("FLUSHALL") }), w.Verify(ctx), w.Load(ctx)); err != nil {
		t.Fatal(err)
	}
	keys, hash := w.actors[0].groups[0], w.actors[1].groups[3]
	for _, command := range [][]string{
		{"SET", keys.name(5), keys.value(5, 1)},
		{"HSET", hash.tag, hash.name(5), hash.value(5, 1)},
		{"DEL", keys.name(6)},
	} {
		if err := do(command...); err != nil {
			t.Fatal(err)
		}
		if err := w.Verify(ctx); err == nil || !strings.Contains(err.Error(), "stale") {
			t.Errorf("after %.40q: %v", command, err)
		}
		if err := w.Load(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Flush(func() error { return nil }); err == nil || !strings.Contains(err.Error(), "stale") {
		t.Errorf("records that outlive FLUSHALL: %v", err)
	}
}

func TestWriteOutcomes(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		replies  []wire.Value
		old, new bool // whether a later read may return the value
	}{
		{"acknowledged", []wire.Value{{Kind: '+', Text: "OK"}}, false, true},
		{"redirected", []wire.Value{{Kind: '-', Text: "MOVED 1 127.0.0.1:1"}}, true, false},
		{"failed", []wire.Value{{Kind: '-', Text: "NOREPLICAS timeout"}}, true, true},
		{"unanswered", nil, true, true},
	} {
		g := &group{tag: "{g}"}
		g.records[0] = record{current: 1, issued: 1}
		w := &write{group: g}
		w.add(0, false)
		if _, err := w.apply(c.replies); err != nil {
			t.Fatal(err)
		}
		for v, want := range map[version]bool{1: c.old, 2: c.new, 3: false} {
			_, err := newRead(g, []int{0}, true).check([]wire.Value{{Kind: '$', Text: g.value(0, v)}})
			if (err == nil) != want {
				t.Errorf("%s write, then a read of version %d: %v", c.name, v, err)
			}
		}
	}
}

func TestMeter(t *testing.T) {
	t.Parallel()
	var m Meter
	// The samples come from two runs of a node. In the second run, the store is replaced once.
	for _, sample := range [][2]string{{"a", "10"}, {"a", "30"}, {"b", "40"}, {"b", "5"}} {
		m.add(sample[0], map[string]string{"store_reads": sample[1]})
	}
	if text, err := m.Report(100); err != nil || !strings.Contains(text, "(75 %)") {
		t.Errorf("got %q, %v", text, err)
	}
	if _, err := m.Report(151); err == nil {
		t.Error("a run in which most accesses hit the cache has passed")
	}
}
