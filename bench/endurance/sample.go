package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/wake"
)

// samplesPerDay is prime, so that samples fall into all phases of the shorter periodic tasks.
const samplesPerDay = 13

const dataBytes = `cairn_db_bytes{db="db0"}`

// metrics maps names, including any labels, to values.
type metrics map[string]float64

// sample is one line of samples.jsonl.
type sample struct {
	Seconds    float64 `json:"seconds"`
	Operations float64 `json:"operations"`
	// Sources holds the metrics of the permanent nodes, "proxy" and "backup".
	Sources map[string]metrics `json:"sources"`
}

// faults lists the metrics of a node that must stay at zero.
var faults = []string{
	"cairn_engine_writes_refused", "cairn_engine_corruptions_total", "cairn_engine_background_errors_total",
	"cairn_scrub_different_slots", "cairn_rollbacks", "cairn_log_holds_revoked_total",
	"cairn_search_indexing_failures", "cairn_search_rebuilds_total",
	"cairn_backup_conflict", "cairn_backup_cleanup_failing", `cairn_backup_state{state="hole"}`,
}

func (m metrics) faults(node string) (err error) {
	for _, name := range faults {
		if value, ok := m[name]; !ok || value != 0 {
			err = errors.Join(err, fmt.Errorf("%s: %s is not 0", node, name))
		}
	}
	return err
}

// checkFaults is for the node that is not sampled. It must precede each stop, which resets the
// metrics.
func (p *process) checkFaults(ctx context.Context) error {
	m, err := p.scrape(ctx)
	if err != nil {
		return err
	}
	return m.faults(p.name)
}

// record takes and saves samples for the duration of the run.
func (r *run) record(ctx context.Context) error {
	f, err := os.Create(filepath.Join(r.dir, "samples.jsonl"))
	if err != nil {
		return err
	}
	defer f.Close()
	for nextProfiles := time.Duration(0); ; {
		elapsed := time.Since(r.start)
		s, err := r.takeSample(ctx)
		if err != nil {
			return err
		}
		r.samples = append(r.samples, s)
		if err := json.NewEncoder(f).Encode(s); err != nil {
			return err
		}
		if elapsed >= min(nextProfiles, r.duration) {
			nextProfiles += r.cycle()
			if err := r.saveProfiles(ctx, elapsed); err != nil || elapsed >= r.duration {
				return err
			}
		}
		interval := r.day / samplesPerDay
		if err := wake.Sleep(ctx, interval-time.Since(r.start)%interval); err != nil {
			return err
		}
	}
}

func (r *run) takeSample(ctx context.Context) (s sample, err error) {
	s = sample{time.Since(r.start).Seconds(), float64(r.mix.Completed.Load()), map[string]metrics{}}
	backup := r.scratch("backup")
	s.Sources["backup"] = metrics{"backup_bytes": float64(harness.DiskUsage(backup)), "backup_files": float64(len(listFiles(backup)))}
	if s.Sources["proxy"], err = r.proxy.scrape(ctx); err != nil {
		return s, err
	}
	for _, n := range r.permanent() {
		m, err := sampleNode(ctx, n)
		if err != nil {
			return s, err
		}
		r.fail(m.faults(n.name))
		s.Sources[n.name] = m
	}
	return s, nil
}

func sampleNode(ctx context.Context, n *process) (metrics, error) {
	// Garbage fills the heap up to its limit, which would hide a leak until memory runs out.
	if _, err := n.get(ctx, n.pprof+"/debug/pprof/heap?gc=1"); err != nil {
		return nil, err
	}
	m, err := n.scrape(ctx)
	if err != nil {
		return nil, err
	}
	profile, err := n.get(ctx, n.pprof+"/debug/pprof/goroutine?debug=1")
	if err != nil {
		return nil, err
	}
	if m["idle_workers"], m["other_goroutines"], err = countGoroutines(string(profile)); err != nil {
		return nil, fmt.Errorf("%s: %w", n.name, err)
	}
	// Unlike the node's own figure, this includes forgotten files, and deleted ones that are open.
	usage, err := vfs.Default.GetDiskUsage(n.Dir)
	if err != nil {
		return nil, err
	}
	m["volume_bytes"] = float64(usage.UsedBytes)
	m["store_files"], m["index_files"], m["other_files"] = countFiles(n.Dir, listFiles(n.Dir))
	open, err := openFiles(n.PID())
	m["store_descriptors"], m["index_descriptors"], m["other_descriptors"] = countFiles(n.Dir, open)
	return m, err
}

// idleWorkerFrame is the function in which a node's worker waits for a job.
const idleWorkerFrame = "/server.(*workers).next+"

// stackRecord matches a stack of a goroutine profile in text form, and the number of its goroutines.
var stackRecord = regexp.MustCompile(`(?m)^(\d+) @.*(?:\n#.*)*`)

// countGoroutines counts the idle workers in a goroutine profile, and the other goroutines. A
// single burst can fill the pool of workers at any time, which would look like a leak.
func countGoroutines(profile string) (idleWorkers, others float64, err error) {
	for _, record := range stackRecord.FindAllStringSubmatch(profile, -1) {
		n, err := strconv.ParseFloat(record[1], 64)
		switch {
		case err != nil:
			return 0, 0, err
		case strings.Contains(record[0], idleWorkerFrame):
			idleWorkers += n
		default:
			others += n
		}
	}
	if others == 0 {
		return 0, 0, errors.New("the goroutine profile has no stacks")
	}
	return idleWorkers, others, nil
}

// countFiles counts the tables and blob files of a node's store, the tables of its indexes, and the
// other paths. A leak of the last would disappear in the variation of the first two.
func countFiles(dataDir string, paths []string) (store, index, others float64) {
	for _, path := range paths {
		switch dir, ext := filepath.Dir(path), filepath.Ext(path); {
		case dir == filepath.Join(dataDir, "store") && (ext == ".sst" || ext == ".blob"):
			store++
		case dir == filepath.Join(dataDir, "search") && ext == ".sst":
			index++
		default:
			others++
		}
	}
	return store, index, others
}

// listFiles lists files and directories, and ignores errors due to concurrent deletions.
func listFiles(dir string) (paths []string) {
	_ = filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error { paths = append(paths, path); return nil })
	return paths
}

// openFiles returns the targets of a process's descriptors. Those of deleted files have a suffix.
func openFiles(pid int) (paths []string, err error) {
	dir := fmt.Sprintf("/proc/%d/fd", pid)
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if path, err := os.Readlink(filepath.Join(dir, e.Name())); err == nil { // it may have been closed
			paths = append(paths, path)
		}
	}
	return paths, err
}

func (r *run) saveProfiles(ctx context.Context, elapsed time.Duration) error {
	dir := filepath.Join(r.dir, "profiles", fmt.Sprintf("%05.0fs", elapsed.Seconds()))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, n := range r.permanent() {
		for _, kind := range []string{"heap", "goroutine"} {
			profile, err := n.get(ctx, n.pprof+"/debug/pprof/"+kind)
			if err == nil {
				err = os.WriteFile(filepath.Join(dir, n.name+"."+kind), profile, 0o644)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// scrape returns the Prometheus metrics of a process, except for the numerous ones per command.
func (p *process) scrape(ctx context.Context) (metrics, error) {
	text, err := p.get(ctx, p.metrics+"/metrics")
	m := metrics{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 2 && !strings.Contains(line, "cmd=") {
			if value, err := strconv.ParseFloat(f[1], 64); err == nil && !math.IsNaN(value) && !math.IsInf(value, 0) {
				m[strings.Clone(f[0])] = value
			}
		}
	}
	return m, err
}

func (p *process) get(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, fmt.Errorf("%s does not respond: %w\n%s", p.name, err, p.LogTail(2000))
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s returned %s", p.name, url, response.Status)
	}
	return io.ReadAll(response.Body)
}

// sources returns the sorted names of the sources that start with prefix.
func (s sample) sources(prefix string) (names []string) {
	for name := range s.Sources {
		if strings.HasPrefix(name, prefix) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// sum adds up a metric of the sources that start with prefix. It returns NaN if one lacks it, so
// that a renamed metric does not appear to be constant.
func (s sample) sum(prefix, metric string) (total float64) {
	for _, source := range s.sources(prefix) {
		value, ok := s.Sources[source][metric]
		if !ok {
			return math.NaN()
		}
		total += value
	}
	return total
}
