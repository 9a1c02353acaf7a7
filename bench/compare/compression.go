package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The mode compression stores real data, the stanzas of Debian's package index, once for each value
// of the directive compression.

// smallCaches make nearly every GET read and decompress a block, and flush the load in pieces that
// are compacted into the last level.
var smallCaches = []string{"--block-cache-size", "8mb", "--record-cache-size", "1mb", "--memtable-size", "1mb", "--memtable-count", "4"}

// packageIndex has one stanza for each package. Records beyond their number repeat the stanzas
// under other keys. Keys are stored in hash order, so copies rarely share a block.
type packageIndex []string

// readPackageIndex reads a Packages file, or apt's lists if the path is empty.
func readPackageIndex(ctx context.Context, path string) (index packageIndex, err error) {
	var text []byte
	if path != "" {
		text, err = os.ReadFile(path)
	} else {
		text, err = exec.CommandContext(ctx, "apt-cache", "dumpavail").Output()
	}
	if err != nil {
		return nil, fmt.Errorf("failed to read the package index (-packages names a file): %w", err)
	}
	for stanza := range strings.SplitSeq(string(text), "\n\n") {
		if strings.HasPrefix(stanza, "Package: ") {
			index = append(index, stanza)
		}
	}
	if len(index) == 0 {
		return nil, errors.New("the package index is empty; run apt-get update, or name a Packages file with -packages")
	}
	return index, nil
}

func (p packageIndex) record(i int) (key, value string) {
	value = p[i%len(p)]
	name, _, _ := strings.Cut(strings.TrimPrefix(value, "Package: "), "\n")
	return "package:" + name + ":" + strconv.Itoa(i), value
}

func compression(ctx context.Context, o options, binary string, out io.Writer) error {
	index, err := readPackageIndex(ctx, o.packages)
	if err != nil {
		return err
	}
	o.records = cmp.Or(o.records, len(index))
	raw := 0
	for i := range o.records {
		key, value := index.record(i)
		raw += len(key) + len(value)
	}
	fmt.Fprintf(out, "%d records from %d packages, %d bytes per key and value\n\n", o.records, len(index), raw/o.records)
	fmt.Fprintf(out, "| `compression` | bytes per key | share of the raw size | share in the last level | share in blob files "+
		"| CPU per loaded key, µs | CPU per cold `GET`, µs | `GET`s a second | bytes read per `GET` |\n%s|\n", strings.Repeat("|---", 9))
	for setting := range strings.SplitSeq(cmp.Or(o.tests, "none,fastest,balanced,good"), ",") {
		server := coldCairn("Cairn", binary, append(append([]string{"--compression", setting}, smallCaches...), o.args...))
		dir := filepath.Join(o.dir, "compression")
		var run compressionRun
		err := run.load(ctx, o, server, dir, index)
		if err == nil {
			err = run.read(ctx, o, server, dir, index)
		}
		if err := errors.Join(err, os.RemoveAll(dir)); err != nil {
			return fmt.Errorf("compression %s: %w", setting, err)
		}
		fmt.Fprintf(out, "| `%s` | %.0f | %.2f | %.2f | %.2f | %.1f | %.1f | %.0f | %.0f |\n", setting,
			run.stored/float64(o.records), run.stored/float64(raw), run.lastLevel/(run.stored-run.blobs), run.blobs/run.stored,
			run.loadCPU.Seconds()*1e6/float64(o.records), run.gets.cpu, run.gets.rate, run.gets.read)
	}
	return nil
}

// compressionRun has the results for one value of the directive.
type compressionRun struct {
	stored, blobs float64 // bytes
	lastLevel     float64 // bytes of tables
	loadCPU       time.Duration
	gets          coldResult
}

func (c *compressionRun) load(ctx context.Context, o options, server coldServer, dir string, index packageIndex) error {
	n, stop, err := server.start(o, dir)
	if err != nil {
		return err
	}
	defer stop()
	row := loadRow("load", o.records, loadPipeline, func(i int) checkedRequest {
		key, value := index.record(i)
		return checkedRequest{[]string{"SET", key, value}, expectText("OK", 1)}
	})
	if _, err := row.measure(ctx, n, 0); err != nil {
		return err
	}
	stored, err1 := server.settle(ctx, n)
	usage, err2 := n.Usage()
	info, err3 := n.Info("engine")
	blobs, err4 := filepath.Glob(filepath.Join(dir, server.store, "*.blob"))
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return err
	}
	c.stored, c.loadCPU = float64(stored), usage.CPU()
	for _, blob := range blobs {
		c.blobs += float64(diskUsage(blob))
	}
	_, bytes, _ := strings.Cut(info["store_level6"], "bytes=")
	if c.lastLevel, err = strconv.ParseFloat(bytes, 64); err != nil {
		return fmt.Errorf("INFO engine: store_level6: %w", err)
	}
	return n.Stop(time.Minute)
}

// read starts the server again, with an empty page cache, and measures uniform GETs.
func (c *compressionRun) read(ctx context.Context, o options, server coldServer, dir string, index packageIndex) error {
	n, stop, err := server.start(o, dir)
	if err != nil {
		return err
	}
	defer stop()
	row := timedRow("GET", o.clients, 1, o.rowTime, func(rng *rand.Rand) checkedRequest {
		key, value := index.record(rng.IntN(o.records))
		return checkedRequest{[]string{"GET", key}, expectText(value, 1)}
	})
	c.gets, err = row.measure(ctx, n, rand.Uint64())
	return err
}
