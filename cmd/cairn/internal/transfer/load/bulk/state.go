package bulk

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"slices"
	"strconv"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/engine"
)

// Until the load is complete, the data directory also holds:
//
//	LOADING           the state; created first and removed last
//	load/N.spill      the commands of partition N
//	load/N-M.sst      the tables of the task that starts at partition N
//	load/…            scratch stores and split partitions, which a resumed load discards
const (
	stateFile = "LOADING"
	workDir   = "load"

	// stateFormat changes with the layout of the state and of the spill files.
	stateFormat = 1
)

// state is the durable progress of a load.
type state struct {
	// Settings identifies the options that affect the result.
	Settings uint64    `json:"settings"`
	Started  time.Time `json:"started"`

	Spilled checkpoint `json:"spilled"`
	// Sizes has the valid length of each spill file. A crash can leave more bytes after it.
	Sizes []int64 `json:"sizes"`
	// InputEnded is set when Spilled covers the entire input.
	InputEnded bool `json:"inputEnded"`

	// Written marks the partitions whose keys are in Tables, and whose failures are in Failures.
	Written  []bool   `json:"written"`
	Tables   []string `json:"tables"`
	Failures failures `json:"failures"`

	// Result is set when the store is assembled. From then on the load never modifies the store.
	Result *engine.BuildResult `json:"result"`
}

// checkpoint identifies a prefix of the sequence of records.
type checkpoint struct {
	Records int64  `json:"records"`
	Hash    uint64 `json:"hash"`
}

func (j *job) workPath(name string) string { return j.fs.PathJoin(j.Dir, workDir, name) }

func spillName(partition int) string { return strconv.Itoa(partition) + ".spill" }

func (j *job) settings() uint64 {
	return xxh3.HashString(fmt.Sprint(stateFormat, j.partitions, j.Slots, j.Store.Packing, j.Store.Compression))
}

// checkDirectory accepts a directory that is missing, is empty or holds an interrupted load.
func (j *job) checkDirectory() error {
	names, err := j.fs.List(j.Dir)
	if errors.Is(err, iofs.ErrNotExist) || slices.Contains(names, stateFile) {
		return nil
	}
	for _, name := range names {
		if name != "lost+found" && name != "LOCK" && name != stateFile+".tmp" {
			return fmt.Errorf("%s: %w", j.Dir, ErrNotEmpty)
		}
	}
	return err
}

// begin loads or creates the state, and removes the work files that it does not cover.
func (j *job) begin() error {
	switch err := j.loadState(); {
	case errors.Is(err, iofs.ErrNotExist):
		if err := j.checkDirectory(); err != nil { // another load may have finished before the lock
			return err
		}
	case err != nil:
		return err
	}
	if !j.resumable() {
		n := j.partitions + 1
		j.state = state{Settings: j.settings(), Started: time.Now(), Sizes: make([]int64, n), Written: make([]bool, n)}
		if err := j.saveState(); err != nil {
			return err
		}
	}
	if j.state.Settings != j.settings() {
		return j.changed("with other options")
	}
	if j.state.Result != nil {
		return nil
	}
	if err := j.fs.MkdirAll(j.workPath(""), 0o755); err != nil {
		return err
	}
	if err := j.builder.Begin(); err != nil {
		return err
	}
	return j.removeStaleFiles()
}

// resumable reports whether the load has reached its first checkpoint.
func (j *job) resumable() bool { return j.state.InputEnded || j.state.Spilled.Records > 0 }

func (j *job) changed(how string) error {
	return fmt.Errorf("%s: %w %s; repeat the original command, or delete the directory to start again", j.Dir, ErrChanged, how)
}

func (j *job) loadState() error {
	path := j.fs.PathJoin(j.Dir, stateFile)
	f, err := j.fs.Open(path)
	if err != nil {
		return err
	}
	text, err := io.ReadAll(f)
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	err = json.Unmarshal(text, &j.state)
	if n := j.partitions + 1; err != nil || len(j.state.Sizes) != n || len(j.state.Written) != n {
		return fmt.Errorf("%s is corrupt; delete %s to start again", path, j.Dir)
	}
	return nil
}

func (j *job) saveState() error {
	text, err := json.Marshal(&j.state)
	if err != nil {
		return err
	}
	return j.builder.WriteFile(stateFile, text)
}

func (j *job) removeStaleFiles() error {
	needed := map[string]bool{}
	for _, name := range j.state.Tables {
		needed[name] = true
	}
	for p, size := range j.state.Sizes {
		needed[spillName(p)] = size > 0 && !j.state.Written[p]
	}
	names, err := j.fs.List(j.workPath(""))
	for _, name := range names {
		if err == nil && !needed[name] {
			err = j.fs.RemoveAll(j.workPath(name))
		}
	}
	return err
}

// discardIfUnstarted frees the disk space of a failed load that has nothing to resume from. The
// directory stays marked as incomplete, and accepts a load with any input and options.
func (j *job) discardIfUnstarted() error {
	if j.resumable() {
		return nil
	}
	return j.fs.RemoveAll(j.workPath(""))
}

// finish makes the directory usable and removes every trace of the load.
func (j *job) finish() error {
	if err := j.fs.RemoveAll(j.workPath("")); err != nil {
		return err
	}
	if err := j.builder.Commit(); err != nil {
		return err
	}
	return j.fs.Remove(j.fs.PathJoin(j.Dir, stateFile))
}
