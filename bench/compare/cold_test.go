package main

import (
	"encoding/json"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestOwnCgroup(t *testing.T) {
	t.Parallel()
	const (
		v1        = "30 25 0:27 / /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory\n"
		container = "30 25 0:27 /docker/1 /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
		cpu       = "31 25 0:28 / /sys/fs/cgroup/cpu rw - cgroup cgroup rw,cpu\n"
		v2        = "32 25 0:29 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n"
	)
	for _, c := range []struct {
		membership, mounts, want string
		v2                       bool
	}{
		{"4:memory:/jobs/a\n1:cpu:/\n0::/\n", cpu + v2 + v1, "/sys/fs/cgroup/memory/jobs/a", false},
		{"4:memory:/docker/1\n", container, "/sys/fs/cgroup/memory", false},
		{"0::/user.slice/run.scope\n", v2, "/sys/fs/cgroup/user.slice/run.scope", true},
		{"4:memory:/docker/2\n", container, "", false},
		{"1:cpu:/\n", cpu, "", false},
	} {
		dir, isV2, err := ownCgroup(c.membership, c.mounts)
		if dir != c.want || isV2 != c.v2 || (err == nil) != (c.want != "") {
			t.Errorf("%q: got %q, version 2: %t, %v; want %q", c.membership, dir, isV2, err, c.want)
		}
	}
}

func TestColdData(t *testing.T) {
	t.Parallel()
	const n, draws = 10_000, 100_000
	bytes := 0
	for i := range n {
		value := coldValue(coldRecords/2+i, 0)
		if !json.Valid([]byte(value)) || value == coldValue(coldRecords/2+i, 1) {
			t.Fatalf("%s is not JSON, or equals the next version", value)
		}
		bytes += len(value)
	}
	if mean := bytes / n; mean < 200 || mean > 220 {
		t.Errorf("values have %d bytes on average", mean)
	}
	// With an exponent of 0.99, the first 100 of 10,000 ranks get 52 % of the draws.
	z, rng, hot := newZipfian(n, 0.99), rand.New(rand.NewPCG(1, 1)), 0
	for range draws {
		if z.rank(rng) < 100 {
			hot++
		}
	}
	if share := float64(hot) / draws; share < 0.49 || share > 0.55 {
		t.Errorf("the hottest 1 %% of the records get %.2f of the draws", share)
	}
}

// TestColdRowsCheckReplies runs every row against loaded data. The first row of each set must fail
// before the load, or it would not notice a server that loses data.
func TestColdRowsCheckReplies(t *testing.T) {
	t.Parallel()
	n := testnode.StartCairn(t)
	if _, err := n.Usage(); err != nil {
		t.Skip(err)
	}
	for _, maker := range coldSets {
		if _, err := n.Do("FLUSHALL"); err != nil {
			t.Fatal(err)
		}
		set := maker.make(2000, 10*time.Millisecond)
		if _, err := set.rows[0].measure(t.Context(), n, 1); err == nil || !strings.Contains(err.Error(), "wrong reply") {
			t.Errorf("%s without data: %v", set.rows[0].name, err)
		}
		for i, row := range append([]coldRow{set.load}, set.rows...) {
			if _, err := row.measure(t.Context(), n, uint64(i)); err != nil {
				t.Error(err)
			}
		}
	}
}
