package report

import (
	"context"
	"encoding/xml"
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}

func readFile(t *testing.T, root, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, path))
	must(t, err)
	return string(text)
}

func emptyResults() *results {
	return &results{Parts: map[string]part{}, Machine: machine{Model: "A&B"},
		Peers: map[string]string{kvrocks: "Kvrocks 2", redis: "Redis 8", valkey: "Valkey 9", twemproxy: "twemproxy 1"}}
}

// recordRun records one run of a section. Its first round is ten times as fast as the others.
func recordRun(s section, o harness.Options) {
	rates := map[string]float64{cairn: 12_345, kvrocks: 6172.5, redis: 10_000, valkey: 24_690, twemproxy: 12_345}
	for round := range s.rounds {
		factor := 1.0
		if round == 0 {
			factor = 10
		}
		for _, r := range s.rates {
			for _, server := range s.servers() {
				o.Record(r.key, strings.ToUpper(server)+" 1.0", harness.Sample{Value: factor * rates[server], CPU: 5})
			}
		}
		for _, f := range s.figures {
			if round == 0 || !f.once && !s.repeated {
				o.Record(f.key, f.server, harness.Sample{Value: 7})
			}
		}
	}
}

// fakeRunner returns a runner that calls benchmark with the section of each command line.
func fakeRunner(t *testing.T, benchmark func(section, harness.Options) error) *runner {
	return &runner{
		awaitIdle: context.Context.Err, progress: filepath.Join(t.TempDir(), "progress.json"),
		programs: map[string]string{"KVROCKS": "$KVROCKS", "REDIS8": "$REDIS8", "VALKEY": "$VALKEY"},
		benchmark: func(_ context.Context, args []string, o harness.Options) error {
			plan := emptyResults().plan()
			i := slices.IndexFunc(plan, func(s section) bool { return strings.HasSuffix(strings.Join(args, " "), s.command()) })
			return benchmark(plan[i], o)
		},
	}
}

func completeResults(t *testing.T) *results {
	r, run := emptyResults(), fakeRunner(t, func(s section, o harness.Options) error { recordRun(s, o); return nil })
	for _, s := range r.plan() {
		p, err := run.measure(t.Context(), s)
		must(t, err)
		r.Parts[s.name] = p
	}
	return r
}

func TestFailedPartsAreMeasuredAgain(t *testing.T) {
	t.Parallel()
	var again []string
	resumed := false
	run := fakeRunner(t, func(s section, o harness.Options) (err error) {
		record := o.OnSample
		switch {
		case resumed:
			again = append(again, s.name)
		case s.name == "cold":
			s.rates = s.rates[1:]
		case s.name == "applications/queue":
			err = errors.New("wrong reply")
		case s.name == "proxy":
			o.OnSample = func(row, server string, _ harness.Sample) { record(row, server, harness.Sample{Value: math.Inf(1)}) }
		}
		recordRun(s, o)
		return err
	})
	err := run.complete(t.Context(), emptyResults())
	for _, text := range []string{"50 clients on cairn has 0 of 3 rounds", "applications/queue: wrong reply", "invalid result"} {
		wantError(t, err, text)
	}
	r := emptyResults()
	resumed = true
	must(t, r.resume(run.progress))
	must(t, run.complete(t.Context(), r))
	if want := []string{"cold", "applications/queue", "proxy"}; !slices.Equal(again, want) {
		t.Errorf("got %v, want %v", again, want)
	}
}

func TestInterruptedPartIsNotSaved(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	r, run := emptyResults(), fakeRunner(t, func(s section, o harness.Options) error { recordRun(s, o); cancel(); return nil })
	if err := run.complete(ctx, r); !errors.Is(err, context.Canceled) || len(r.Parts) > 0 {
		t.Errorf("got %v and %d parts, want a cancellation and none", err, len(r.Parts))
	}
}

func TestResumeDoesNotMixConditions(t *testing.T) {
	t.Parallel()
	saved, path := completeResults(t), filepath.Join(t.TempDir(), "progress.json")
	p := saved.Parts["cold"]
	p.Flags += " -records 1"
	saved.Parts["cold"] = p
	must(t, saved.save(path))
	for want, change := range map[string]func(*results){
		"another build":   func(r *results) { r.Build.SHA256 = "1" },
		"another machine": func(r *results) { r.Machine.ID = "1" },
		"other peers":     func(r *results) { r.Peers[redis] = "Redis 9" },
	} {
		r := emptyResults()
		change(r)
		wantError(t, r.resume(path), want)
	}
	r := emptyResults()
	must(t, r.resume(path))
	if _, ok := r.Parts["cold"]; ok {
		t.Error("a part with other flags was adopted")
	}
}

// newPages returns a directory whose pages have all markers.
func newPages(t *testing.T, r *results) string {
	root, pages := t.TempDir(), map[string]string{resultsPath: ""}
	for _, b := range r.blocks() {
		pages[b.page] += "before\n" + b.marker() + "stale\n" + endMarker + "after\n"
	}
	for path, text := range pages {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(root, path)), 0o755))
		must(t, os.WriteFile(filepath.Join(root, path), []byte(text), 0o644))
	}
	return root
}

// checkPublished checks that the files under root show the results file.
func checkPublished(t *testing.T, root string) {
	r, err := load(filepath.Join(root, resultsPath))
	must(t, err)
	files, err := r.render(root)
	must(t, err)
	for path, want := range files {
		if readFile(t, root, path) != want {
			t.Errorf("%s differs from %s; run: make bench-report REPORT=-render", path, resultsPath)
		}
	}
}

func TestManualShowsTheResults(t *testing.T) {
	t.Parallel()
	root, err := testnode.ModuleRoot()
	must(t, err)
	checkPublished(t, root)
}

func TestPublish(t *testing.T) {
	t.Parallel()
	r := completeResults(t)
	r.Parts["applications/queue"].Samples["queue"][cairn] = slices.Repeat([]harness.Sample{{Value: 3086}}, 3)
	r.Parts["applications/prefix,sessions"].Samples["prefix"][cairn] = slices.Repeat([]harness.Sample{{Value: 6}}, 3)
	root := newPages(t, r)
	must(t, r.publish(root))
	checkPublished(t, root)
	must(t, xml.Unmarshal([]byte(readFile(t, root, chartPath)), new(struct{})))
	for _, want := range []struct{ path, text string }{
		{pagePath, "| `GET`, uniform | 12,300 | 6,170 | 2.00 | 5.0 / 5.0 | – / – |"},
		{pagePath, "| `XADD` | 12,300 | 10,000 | 24,700 | **0.50** |"},
		{pagePath, "| Full sync | 7.00 MB/s |"},
		{pagePath, "end --> after before <!--"},
		{readmePath, "from 0.50 (`queue`) to 2.00 (`limiter`), with a geometric mean of 1.80. That excludes `prefix` (0.00097)"},
		{chartPath, `<path class="faster" d="M204 136h36.0l0 `},
		{chartPath, `h-72.0l-6 `},
	} {
		got := strings.Join(strings.Fields(readFile(t, root, want.path)), " ")
		if !strings.Contains(got, want.text) || strings.Contains(got, "stale") {
			t.Errorf("%s: got %s\nwant %s", want.path, got, want.text)
		}
	}
}

func TestRejectedResultsChangeNoFile(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(r *results, page string) string{
		"smoke run":          func(r *results, page string) string { r.Smoke = true; return page },
		"backup: no results": func(r *results, page string) string { delete(r.Parts, "backup"); return page },
		"proxy -->":          func(_ *results, page string) string { return strings.Replace(page, "proxy", "other", 1) },
		"setup -->":          func(_ *results, page string) string { return strings.Replace(page, endMarker, "", 1) },
		"once":               func(_ *results, page string) string { return page + page },
	} {
		r := completeResults(t)
		root := newPages(t, r)
		must(t, os.WriteFile(filepath.Join(root, pagePath), []byte(spoil(r, readFile(t, root, pagePath))), 0o644))
		wantError(t, r.publish(root), want)
		if !strings.Contains(readFile(t, root, readmePath), "stale") || readFile(t, root, resultsPath) != "" {
			t.Errorf("%s: files were changed", want)
		}
	}
}

func TestUncommittedCodeIsRejected(t *testing.T) {
	t.Parallel()
	testnode.Peer(t, "git")
	root := newPages(t, completeResults(t))
	_, err := output("git", "init", root)
	must(t, err)
	must(t, checkCommitted(root))
	must(t, os.WriteFile(filepath.Join(root, "main.go"), nil, 0o644))
	wantError(t, checkCommitted(root), "main.go")
}

func TestUnsuitableMachineIsRejected(t *testing.T) {
	for _, name := range runtimeVariables {
		t.Setenv(name, "")
	}
	wantError(t, checkMachine(machine{Disk: "tmpfs on tmpfs"}, t.TempDir()), "is in memory")
	t.Setenv("GOGC", "400")
	wantError(t, checkMachine(machine{}, t.TempDir()), "unset GOGC")
}

func TestWrongPeerIsRejected(t *testing.T) {
	t.Parallel()
	_, err := describePeers(map[string]string{"VALKEY": "true"})
	wantError(t, err, "set REDIS8")
	wantError(t, err, "set VALKEY")
}

func TestNumber(t *testing.T) {
	t.Parallel()
	for v, want := range map[float64]string{0.1: "0.100", 9.996: "10.0", 999.6: "1,000", 1_234_567: "1,230,000"} {
		if got := number(v); got != want {
			t.Errorf("%v: got %s, want %s", v, got, want)
		}
	}
}
