package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/engine/fsutil"
)

// results is the content of the results file.
type results struct {
	// Commit is that of the first run. Later commits may add parts if they build the same binary.
	Commit  string            `json:"commit"`
	Smoke   bool              `json:"smoke,omitempty"`
	Build   build             `json:"build"`
	Machine machine           `json:"machine"`
	Peers   map[string]string `json:"peers"` // names with versions
	Parts   map[string]part   `json:"parts"`
}

// part holds all rounds of one command line.
type part struct {
	Commit  string    `json:"commit"`
	Flags   string    `json:"flags"`
	Rounds  int       `json:"rounds"`
	Started time.Time `json:"started"`
	Seconds int       `json:"seconds"`
	// Samples is indexed by row, server and round.
	Samples map[string]map[string][]harness.Sample `json:"samples"`
}

func (p part) record(row, server string, s harness.Sample) {
	server, _, _ = strings.Cut(strings.ToLower(server), " ")
	if p.Samples[row] == nil {
		p.Samples[row] = map[string][]harness.Sample{}
	}
	p.Samples[row][server] = append(p.Samples[row][server], s)
}

// check returns an error unless p has every round of every row of s, measured with its flags.
func (p part) check(s section) error {
	if p.Flags != s.command() {
		return fmt.Errorf("no results for %q", s.command())
	}
	var errs []error
	for _, r := range s.rates {
		for _, server := range s.servers() {
			errs = append(errs, p.checkRow(r.key, server, s.rounds))
		}
	}
	for _, f := range s.figures {
		rounds := s.rounds
		if f.once {
			rounds = 1
		}
		errs = append(errs, p.checkRow(f.key, f.server, rounds))
	}
	return errors.Join(errs...)
}

func (p part) checkRow(row, server string, rounds int) error {
	samples := p.Samples[row][server]
	if len(samples) != rounds {
		return fmt.Errorf("%s on %s has %d of %d rounds", row, server, len(samples), rounds)
	}
	for _, s := range samples {
		if s.Value <= 0 || math.IsNaN(s.Value) || math.IsInf(s.Value, 0) {
			return fmt.Errorf("%s on %s has the invalid result %v", row, server, s.Value)
		}
	}
	return nil
}

// plan returns the parts of a complete report.
func (r *results) plan() (parts []section) {
	for _, s := range sections {
		parts = append(parts, s.parts(r.Smoke)...)
	}
	return parts
}

// resume adopts the parts saved at path, provided that they were measured under r's conditions.
func (r *results) resume(path string) error {
	saved, err := load(path)
	differs := func(what string, was, is any) error {
		return fmt.Errorf("%s has results from %s; -restart discards them\n  saved: %+v\n  now:   %+v", path, what, was, is)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case saved.Build != r.Build:
		return differs("another build", saved.Build, r.Build)
	case saved.Machine != r.Machine:
		return differs("another machine", saved.Machine, r.Machine)
	case !maps.Equal(saved.Peers, r.Peers):
		return differs("other peers", saved.Peers, r.Peers)
	}
	r.Commit = saved.Commit
	for _, s := range r.plan() {
		if p := saved.Parts[s.name]; p.check(s) == nil {
			r.Parts[s.name] = p
		}
	}
	return nil
}

func load(path string) (*results, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var r results
	if err := json.Unmarshal(text, &r); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &r, nil
}

func (r *results) save(path string) error {
	text, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	return writeFile(path, string(text)+"\n")
}

// writeFile is atomic, so that an interrupted run keeps its earlier results.
func writeFile(path, text string) error {
	return fsutil.ReplaceUserFile(path, 0o644, func(w io.Writer) error {
		_, err := io.WriteString(w, text)
		return err
	})
}
