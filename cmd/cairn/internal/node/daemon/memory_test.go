package daemon

import (
	"cmp"
	"log/slog"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/config"
)

func TestPlanMemory(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	host, container := machine{24 * gib, 24 * gib}, machine{24 * gib, gib}
	for _, c := range []struct {
		directives             string
		machine                machine
		records, blocks, index int64
	}{
		{"", container, 256 * mib, 128 * mib, gib / 3},
		{"", host, 3 * gib, 3 * gib / 2, 4 * gib},
		{"", machine{560 * mib, 560 * mib}, 128 * mib, 64 * mib, 512 * mib / 3},
		{"", machine{}, 256 * mib, 128 * mib, gib / 3},
		{"--memory-limit 4gb", host, gib, 512 * mib, 4 * gib / 3},
		{"--total-memory 4gb", host, gib, 512 * mib, 4 * gib / 3},
		{"--total-memory 4gb --record-cache-size 2gb --index-cache-size 1mb", host, 2 * gib, 512 * mib, mib},
		{"--total-memory 4gb", container, 256 * mib, 128 * mib, gib / 3},
		{"--table-reader no", container, 256 * mib, gib / 3, 128 * mib},
		{"--block-cache-size 512mb --record-cache-size 256mb", container, 256 * mib, 512 * mib, 64 * mib},
		{"--block-cache-size 64mb --record-cache-size 32mb", host, 32 * mib, 64 * mib, 64 * mib},
	} {
		conf, _, err := config.Load("", strings.Fields(c.directives))
		if err != nil {
			t.Fatal(err)
		}
		o := engine.DefaultOptions()
		planMemory(conf, c.machine, &o)
		if o.RecordCacheBytes != c.records || o.CacheBytes != c.blocks || o.IndexBytes != c.index {
			t.Errorf("%q on %v: records %d, blocks %d, index %d", c.directives, c.machine, o.RecordCacheBytes, o.CacheBytes, o.IndexBytes)
		}
		if ceiling := cmp.Or(conf.TotalMemory(), c.machine.available, gib); o.BufferedBytes <= 0 || o.BufferedBytes > ceiling-c.records {
			t.Errorf("%q on %v: %d bytes are expected in the page cache", c.directives, c.machine, o.BufferedBytes)
		}
	}
}

func TestMemoryAboveLimit(t *testing.T) {
	const limit = 1 << 30
	container := machine{24 << 30, limit}
	for directives, warning := range map[string]string{
		"":                   "",
		"--total-memory 1gb": "",
		"--total-memory 4gb": "total-memory exceeds",
		"--memory-limit 4gb": "memory-limit exceeds",
		"--record-cache-size 1gb --block-cache-size 8mb": "caches exceed",
	} {
		conf, _, err := config.Load("", strings.Fields(directives))
		if err != nil {
			t.Fatal(err)
		}
		var logged strings.Builder
		warnAboutMemory(conf, container, slog.New(slog.NewTextHandler(&logged, nil)))
		if got := logged.String(); !strings.Contains(got, warning) || warning == "" && got != "" {
			t.Errorf("%q: got the log %q, want %q", directives, got, warning)
		}
		o := engine.DefaultOptions()
		if heap := planMemory(conf, container, &o)(o.IndexBytes); heap > limit && conf.RecordCacheSize() == 0 {
			t.Errorf("%q: got a heap limit of %d, want at most %d", directives, heap, limit)
		}
	}
}

func TestClientMemory(t *testing.T) {
	const mib = 1 << 20
	for _, c := range []struct {
		directives         string
		total, index, want int64
	}{
		{"", 1024 * mib, 0, 256 * mib},
		{"", 560 * mib, 0, 128 * mib},
		{"", 1024 * mib, 200 * mib, 184 * mib},
		{"", 1024 * mib, 340 * mib, 64 * mib},
		{"--maxmemory-clients 10mb", 1024 * mib, 340 * mib, 10 * mib},
		{"--maxmemory-clients 5%", 1000 * mib, 0, 50 * mib},
	} {
		conf, _, err := config.Load("", strings.Fields(c.directives))
		if err != nil {
			t.Fatal(err)
		}
		if got := clientMemory(conf, machine{24 << 30, c.total}, c.index); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}
