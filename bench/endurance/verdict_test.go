package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	testCycle = 12 * time.Minute
	testRate  = 100
)

// steadySamples returns the samples of a run in which nothing grows, as modified by change.
func steadySamples(minutes float64, change func(s *sample, minute float64)) (samples []sample) {
	for at := 0.0; at <= minutes*60; at += 10 {
		s := sample{at, testRate * at, map[string]metrics{}}
		for _, source := range []string{"node0", "node1", "proxy", "backup"} {
			m := metrics{"process_cpu_seconds_total": at / 10, "cairn_proxy_requests_total": 2 * testRate * at}
			for _, g := range gauges {
				m[g.metric] = 1000 * g.unit
			}
			s.Sources[source] = m
		}
		change(&s, at/60)
		samples = append(samples, s)
	}
	return samples
}

func TestShapes(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	sawtooth := func(m, period float64) float64 { return 0.5 * math.Mod(m, period) / period }
	for _, c := range []struct {
		name string
		// excess is the share by which the value exceeds its base in a minute.
		excess func(m float64) float64
		want   error
	}{
		{"constant", func(float64) float64 { return 0 }, nil},
		{"noise", func(float64) float64 { return 0.2 * rng.Float64() }, nil},
		{"plateau", func(m float64) float64 { return min(m, 25) }, nil},
		{"saturation", func(m float64) float64 { return 1 - math.Exp(-m/12) }, nil},
		{"decline", func(m float64) float64 { return -m / 100 }, nil},
		{"sawtooth of a cycle", func(m float64) float64 { return sawtooth(m, 12) }, nil},
		{"sawtooth of 5 minutes", func(m float64) float64 { return sawtooth(m, 5) }, nil},
		{"sawtooth of two cycles", func(m float64) float64 { return sawtooth(m, 24) }, nil},
		{"rise that recedes", func(m float64) float64 { return max(5-math.Abs(m-57), 0) }, nil},
		{"leak", func(m float64) float64 { return m / 300 }, errGrows},
		{"leak under noise", func(m float64) float64 { return m/200 + 0.2*rng.Float64() }, errGrows},
		{"leak under a sawtooth", func(m float64) float64 { return m/200 + sawtooth(m, 5) }, errGrows},
		{"leak in steps", func(m float64) float64 { return math.Floor(m/12) / 20 }, errGrows},
		{"leak that starts late", func(m float64) float64 { return max(m-63, 0) / 30 }, errGrows},
		{"leak that slows down", math.Sqrt, errGrows},
	} {
		for _, metric := range []string{"volume_bytes", "go_memstats_heap_alloc_bytes"} {
			samples := steadySamples(75, func(s *sample, m float64) { s.Sources["node1"][metric] *= 1 + c.excess(m) })
			if err := judge(io.Discard, samples, testCycle, testRate); !errors.Is(err, c.want) {
				t.Errorf("%s in %s: got %v, want %v", c.name, metric, err, c.want)
			}
		}
	}
}

func TestVerdicts(t *testing.T) {
	t.Parallel()
	leak := func(source, metric string) func(*sample, float64) {
		return func(s *sample, m float64) { s.Sources[source][metric] *= 1 + m/50 }
	}
	for want, change := range map[string]func(*sample, float64){
		"proxy resident memory, MiB: does not":     leak("proxy", "process_resident_memory_bytes"),
		"node0 other descriptors: does not":        leak("node0", "other_descriptors"),
		"node0 store files: does not":              func(s *sample, m float64) { s.Sources["node0"]["store_files"] += 30 * m },
		"node0 index files: does not":              func(s *sample, m float64) { s.Sources["node0"]["index_files"] = 20 + m },
		"backup size, MiB: does not":               leak("backup", "backup_bytes"),
		"node CPU time per request, µs: does not":  leak("node1", "process_cpu_seconds_total"),
		"proxy CPU time per request, µs: does not": leak("proxy", "process_cpu_seconds_total"),
		"node0 goroutines: does not":               func(s *sample, m float64) { s.Sources["node0"]["other_goroutines"] = 100 + math.Floor(m/6) },
		"node0 idle workers: does not":             func(s *sample, m float64) { s.Sources["node0"]["idle_workers"] = m },
		"proxy goroutines: inconclusive":           func(s *sample, _ float64) { delete(s.Sources["proxy"], "go_goroutines") },
		"operations per second: inconclusive":      func(s *sample, m float64) { s.Operations = testRate * 60 * min(m, 70) },
		"total live data, MiB: inconclusive":       func(s *sample, m float64) { s.Sources["node0"][dataBytes] *= 1 - m/500 },
		"inconclusive: the run is too short":       func(s *sample, _ float64) { s.Seconds *= 71.0 / 75 },
		"inconclusive: a cycle has fewer":          func(s *sample, _ float64) { s.Seconds *= 10 },
	} {
		err := judge(io.Discard, steadySamples(75, change), testCycle, testRate)
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("got %v, want only %q", err, want)
		}
	}
}

// Requests and operations in progress add goroutines, and may do so more often in later cycles.
func TestBusyGoroutinesAreNoLeak(t *testing.T) {
	t.Parallel()
	samples := steadySamples(75, func(s *sample, m float64) {
		s.Sources["node0"]["other_goroutines"] = 100
		if phase := math.Mod(m, 1); phase < 0.2 || m > 51 && phase < 0.7 {
			s.Sources["node0"]["other_goroutines"] += 5
		}
	})
	if err := judge(io.Discard, samples, testCycle, testRate); err != nil {
		t.Error(err)
	}
}

// goroutineProfile returns a profile with the given numbers of idle and stuck workers.
func goroutineProfile(idle, stuck int) string {
	const server = "#\t0x1\tgithub.com/cairndb/cairn/server."
	return fmt.Sprintf("goroutine profile: total %d\n", 100+idle+stuck) +
		"100 @ 0x1 0x2\n# labels: {\"pebble\":\"gc\"}\n#\t0x1\tio.Copy+0x1\tio.go:1\n\n" +
		fmt.Sprintf("%d @ 0x1 0x2\n", idle) + "#\t0x1\tsync.(*Cond).Wait+0x1\tcond.go:1\n" +
		server + "(*workers).next+0x1\tworkers.go:1\n" + server + "(*workers).work+0x1\tworkers.go:1\n\n" +
		fmt.Sprintf("%d @ 0x1 0x2\n", stuck) +
		server + "(*workers).run+0x1\tworkers.go:1\n" + server + "(*workers).work+0x1\tworkers.go:1\n\n"
}

func TestFullWorkerPoolIsNoLeak(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		idle, stuck int // the workers that a burst leaves
		want        error
	}{{workerThreads, 0, nil}, {0, workerThreads, errGrows}} {
		samples := steadySamples(75, func(s *sample, m float64) {
			profile := goroutineProfile(0, 0)
			if m > 50 {
				profile = goroutineProfile(c.idle, c.stuck)
			}
			var err error
			node := s.Sources["node0"]
			if node["idle_workers"], node["other_goroutines"], err = countGoroutines(profile); err != nil {
				t.Fatal(err)
			}
		})
		if err := judge(io.Discard, samples, testCycle, testRate); !errors.Is(err, c.want) {
			t.Errorf("%d idle and %d stuck workers: got %v, want %v", c.idle, c.stuck, err, c.want)
		}
	}
	if _, _, err := countGoroutines("\x1f\x8b"); err == nil {
		t.Error("a profile without stacks was accepted")
	}
}

// While the stores merge their blob files, the backup is a quarter larger for about 16 minutes.
func TestBlobFileMergesAreNoBackupGrowth(t *testing.T) {
	t.Parallel()
	for start := 27.0; start < 75; start += 2 {
		samples := steadySamples(75, func(s *sample, m float64) {
			if m > start && m < start+16 {
				s.Sources["backup"]["backup_bytes"] *= 1.25
			}
		})
		if err := judge(io.Discard, samples, testCycle, testRate); err != nil {
			t.Errorf("from minute %v: %v", start, err)
		}
	}
}

func TestBlobFileSawtoothIsNoLeak(t *testing.T) {
	t.Parallel()
	for _, minutes := range []float64{75, 480} {
		samples := steadySamples(minutes, func(s *sample, m float64) {
			files := 100 + blobSawtooth*math.Mod(m, 100)/100
			s.Sources["node0"]["store_files"], s.Sources["node0"]["store_descriptors"] = files, 2*files
		})
		if err := judge(io.Discard, samples, testCycle, testRate); err != nil {
			t.Errorf("%v minutes: %v", minutes, err)
		}
	}
}

// An index gains two tables in each cycle, until a merge removes them.
func TestSegmentSawtoothIsNoLeak(t *testing.T) {
	t.Parallel()
	for phase := range 7 {
		samples := steadySamples(75, func(s *sample, m float64) {
			tables := 15 + int(math.Mod(m+12*float64(phase), 84)/5)
			paths := slices.Concat(slices.Repeat([]string{"/d/search/1.sst"}, tables), slices.Repeat([]string{"socket:[1]"}, 50))
			node := s.Sources["node0"]
			_, node["index_files"], node["other_files"] = countFiles("/d", paths)
			_, node["index_descriptors"], node["other_descriptors"] = countFiles("/d", paths)
		})
		if err := judge(io.Discard, samples, testCycle, testRate); err != nil {
			t.Errorf("phase %d: %v", phase, err)
		}
	}
}

func TestCountFiles(t *testing.T) {
	t.Parallel()
	store, index, others := countFiles("/d", []string{
		"/d/store/1.sst", "/d/store/2.blob",
		"/d/search/1.sst",
		"/d/store/3.sst (deleted)", "/d/store/MANIFEST-000001", "/d/checkpoints/1/store/1.sst", "socket:[1]",
		"/d/search/2.sst (deleted)", "/d/search/tmp/1.sst",
	})
	if store != 2 || index != 1 || others != 6 {
		t.Errorf("got %v store files, %v index files and %v others, want 2, 1 and 6", store, index, others)
	}
}

func TestRareTaskFails(t *testing.T) {
	t.Parallel()
	const want = "too few prunes: got 4, want at least 5"
	if err := checkTasks(io.Discard, []task{{"scrubs", 5, 5}, {"prunes", 4, 5}}); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
