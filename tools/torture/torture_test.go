package main

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// short names the environment variable that enables TestTorture when peers are not required.
const short = "CAIRN_TORTURE"

// dirKeptOnFailure returns a temporary directory that is removed only if the test passes. A
// violation is rarely reproducible, so its logs and histories are the only evidence.
func dirKeptOnFailure(t *testing.T) string {
	dir, err := os.MkdirTemp("", "cairn-torture-") //nolint:usetesting // t.TempDir is always removed
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			return
		}
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func TestInterruptedCampaignFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := new(campaign).rounds(ctx); !errors.Is(err, errInterrupted) {
		t.Errorf("got %v, want %v", err, errInterrupted)
	}
}

// TestTorture runs a short campaign. It needs the whole machine, so by default it runs only when
// peers are required.
func TestTorture(t *testing.T) {
	if !soak.Enabled && os.Getenv(short) == "" && os.Getenv(testnode.RequirePeers) != "1" {
		t.Skipf("%s=1 runs it", short)
	}
	var out bytes.Buffer
	c := &campaign{
		seed: seeds.Next(t), duration: soak.Size(0, 2*time.Minute), workers: 8, interval: 20 * time.Millisecond, out: &out,
		firstRounds: []string{"move+reshard+kill", "isolate+full-disk", "pause"},
		fleet:       fleetOptions{binary: testnode.Binary(t), dir: dirKeptOnFailure(t), shards: 3, replicas: 1, acks: 1, timeout: time.Second, networked: true, limits: true, maxDisk: 8},
	}
	ctx, cancel := context.WithTimeout(t.Context(), c.duration+5*time.Minute)
	defer cancel()
	err := c.run(ctx)
	t.Logf("%s", out.String())
	if err != nil {
		t.Errorf("%v", err)
	}
	if c.injected["kill"] == nil || c.injected["pause"] == nil { // the others need root
		t.Errorf("planned faults were not injected: %v", slices.Collect(maps.Keys(c.injected)))
	}
	if c.checked < lincheck.LiveObjects {
		t.Errorf("only %d histories were checked", c.checked)
	}
	if err == nil && (c.search.verified == 0 || c.search.answered.Load() == 0) {
		t.Errorf("search was not checked: %v", c.search)
	}
	if c.purges.verified == 0 {
		t.Error("no delete by pattern was checked")
	}
}
