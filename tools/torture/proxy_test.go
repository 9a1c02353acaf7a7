//go:build soak

package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestProxyTorture(t *testing.T) {
	var out bytes.Buffer
	c := &campaign{
		seed: seeds.Next(t), duration: time.Minute, workers: 8, interval: 20 * time.Millisecond, out: &out, useProxy: true,
		firstRounds: []string{"reshard+promote", "move+kill", "isolate", "pause"},
		fleet:       fleetOptions{binary: testnode.Binary(t), dir: dirKeptOnFailure(t), shards: 3, replicas: 1, acks: 1, timeout: time.Second, networked: true, limits: true},
	}
	ctx, cancel := context.WithTimeout(t.Context(), c.duration+10*time.Minute)
	defer cancel()
	err := c.run(ctx)
	t.Log(&out)
	if err != nil {
		t.Fatal(err)
	}
	if c.checked < lincheck.LiveObjects || c.proxy.acknowledged.Load() == 0 || c.proxy.abandoned.dropped == 0 {
		t.Errorf("too little was checked: %d histories; %v", c.checked, c.proxy)
	}
}

// TestImpatientClients runs the clients of proxy mode during outages that are shorter than
// proxyRetryFor. These are the most likely to expose a late write, and are rare in a campaign.
func TestImpatientClients(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	c := &campaign{
		seed: seeds.Next(t), began: time.Now(), interval: 20 * time.Millisecond,
		fleet: fleetOptions{binary: testnode.Binary(t), dir: dirKeptOnFailure(t), shards: 3, defaults: true, timeout: 5 * time.Second},
	}
	var err error
	c.cluster, err = newFleet(t.Context(), c.fleet)
	must(err)
	defer c.cluster.close(false)
	c.store, c.router = lincheck.NewWorkload(c.seed, c.began), lincheck.NewRouter(c.cluster.Cluster)
	c.proxy, err = c.startProxy()
	must(err)
	defer c.proxy.node.Kill()
	finish := c.startProxyClients(t.Context())
	defer finish()
	const outage = 2*impatientTimeout + 3*closeDetectionTime/2
	for _, n := range slices.Repeat(c.cluster.nodes, 2) {
		must(n.Pause())
		time.Sleep(outage)
		must(n.Resume())
		must(c.checkProxy(t.Context()))
		must(n.Stop(time.Minute))
		time.Sleep(outage)
		must(n.Start())
		must(c.checkProxy(t.Context()))
	}
	finish()
	must(c.checkProxy(t.Context()))
	t.Log(c.proxy)
	if c.proxy.abandoned.dropped == 0 {
		t.Error("no abandoned write was dropped")
	}
}

func TestCheckAppends(t *testing.T) {
	history := []*appendOp{
		{1, wire.Value{Kind: ':', Text: "6"}}, {1, wire.Value{Kind: '-', Text: "TRYAGAIN later"}},
		{conn: 1}, {conn: 1}, {conn: 2},
	}
	for value, want := range map[string]string{
		"00000;":             "<nil>",
		"00000;00004;00002;": "<nil>",
		"00000;00002;00002;": "ran twice",
		"00000;00003;00002;": "ran after",
		"00000;00001;":       "ran despite",
		"00000;00005;":       "never appended",
		"00004;00000;":       "ends at 12",
		"":                   "is lost",
	} {
		if err := checkAppends(history, value); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %s", value, err, want)
		}
	}
}

func TestCheckAbandonedWrite(t *testing.T) {
	w := abandonedWrite{closed: time.Unix(100, 0), superseded: true}
	early, late := time.Unix(99, 0), time.Unix(102, 0)
	for _, c := range []struct {
		value     string
		witnessed time.Time
		want      string
	}{
		{"new;", late, "<nil>"},
		{"new;old;", early, "<nil>"},       // a node may have delayed the old write
		{"new;old;", time.Time{}, "<nil>"}, // a node may have rejected the witness at once
		{"new;old;", late, "at least 2s after"},
		{"old;new;", late, "at least 2s after"},
		{"old;old;new;", early, "ran twice"},
		{"old;", early, "is lost"},
	} {
		if err := w.check(c.value, c.witnessed); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%q, witnessed at %v: got %v, want %s", c.value, c.witnessed, err, c.want)
		}
	}
}

func TestRedirectDetector(t *testing.T) {
	for reply, want := range map[string]bool{
		"-MOVED 16383 127.0.0.1:7000\r\n":        true,
		"*2\r\n+OK\r\n-ASK 1 127.0.0.1:7000\r\n": true,
		"-CLUSTERDOWN The cluster is down\r\n":   false,
	} {
		client, server := net.Pipe()
		go func() {
			defer server.Close()
			_, _ = io.WriteString(server, reply)
		}()
		p := &proxyRun{}
		_, err := io.ReadAll(iotest.OneByteReader(&redirectDetector{Conn: client, run: p}))
		if got := p.failure.Load() != nil; err != nil || got != want {
			t.Errorf("%q: detected %v, error %v", reply, got, err)
		}
	}
}
