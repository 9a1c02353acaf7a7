package log

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	iofs "io/fs"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

const (
	stateName    = "state"
	stateTmpName = stateName + fsutil.TempSuffix
	stateVersion = 2
	// maxTerms limits the term history; the oldest terms are discarded.
	maxTerms     = 4096
	maxStateSize = 1 << 20
)

// state is the content of the state file in the log directory:
//
//	cairn-log-state 2
//	synced 4711        the log is synced up to this offset
//	segment 4096       start of the newest segment whose name and header are synced, or "none"
//	term 0123…4567 0   replication ID and start offset; one line per term, oldest first
//	cut 4000           present only while Rewind truncates the log at this offset
//	crc32c 0a1b2c3d    checksum of all preceding lines
//
// The file is replaced atomically by a rename on clean shutdown, when a term starts, when no record
// shows the synced offset (see Log.recordSynced), and when a segment is first synced (before any of
// its records counts as synced). This makes the loss of the last segments detectable, since no
// other segment refers to them. The log tolerates an outdated file, because each term is also
// stored in the record that started it and in the headers of the segments created during it.
// Version 1 has no segment line.
type state struct {
	synced uint64
	newest uint64 // noSegment if unknown
	terms  []Term
	// truncating indicates that Rewind is removing everything after cut.
	truncating bool
	cut        uint64
}

func (s *state) encode() []byte {
	var b bytes.Buffer
	newest := "none"
	if s.newest != noSegment {
		newest = strconv.FormatUint(s.newest, 10)
	}
	fmt.Fprintf(&b, "cairn-log-state %d\nsynced %d\nsegment %s\n", stateVersion, s.synced, newest)
	for _, t := range s.terms {
		fmt.Fprintf(&b, "term %s %d\n", t.ID, t.Start)
	}
	if s.truncating {
		fmt.Fprintf(&b, "cut %d\n", s.cut)
	}
	fmt.Fprintf(&b, "crc32c %08x\n", crc32.Checksum(b.Bytes(), castagnoli))
	return b.Bytes()
}

var errState = errors.New("not a log state file")

func decodeState(b []byte) (state, error) {
	s := state{newest: noSegment}
	var version int
	if _, err := fmt.Sscanf(string(b), "cairn-log-state %d\n", &version); err != nil {
		return s, errState
	}
	// A later version may have another kind of checksum, but not a wrong one of this kind.
	at := bytes.LastIndex(b, []byte("\ncrc32c ")) + 1
	intact := at > 0 && string(b[at:]) == fmt.Sprintf("crc32c %08x\n", crc32.Checksum(b[:at], castagnoli))
	if (intact || at == 0) && (version < 1 || version > stateVersion) {
		return s, fmt.Errorf("%w %d; this version supports %d", ErrVersion, version, stateVersion)
	}
	if !intact {
		return s, errors.New("checksum mismatch")
	}
	for i, line := range strings.Split(string(b[:at-1]), "\n") {
		if i > 0 && !s.decodeLine(line) {
			return s, errState
		}
	}
	return s, nil
}

func (s *state) decodeLine(line string) bool {
	word, rest, _ := strings.Cut(line, " ")
	var err error
	switch {
	case word == "synced":
		s.synced, err = strconv.ParseUint(rest, 10, 64)
	case line == "segment none":
	case word == "segment":
		s.newest, err = strconv.ParseUint(rest, 10, 64)
	case word == "cut":
		s.truncating = true
		s.cut, err = strconv.ParseUint(rest, 10, 64)
	case word == "term":
		var t Term
		_, err = fmt.Sscanf(rest, "%40s %d", &t.ID, &t.Start)
		s.terms = append(s.terms, t)
		return err == nil && validID(t.ID)
	default:
		return false
	}
	return err == nil
}

// loadState reads the state file. It returns an empty state if the file does not exist.
func loadState(fs vfs.FS, dir string) (state, error) {
	name := fs.PathJoin(dir, stateName)
	b, err := readStateFile(fs, name)
	if isNotExist(err) {
		return state{newest: noSegment}, nil
	} else if err != nil {
		return state{}, err
	}
	s, err := decodeState(b)
	if errors.Is(err, ErrVersion) {
		return s, fmt.Errorf("log: %s: %w", name, err)
	} else if err != nil {
		return s, fmt.Errorf("%w: %s: %w. The file can be removed; this loses only the history of terms older than the log's "+
			"first segment, and replicas may need a full sync", ErrCorrupt, name, err)
	}
	return s, nil
}

func readStateFile(fs vfs.FS, name string) ([]byte, error) {
	f, err := fs.Open(name)
	if err != nil {
		return nil, fileError(err)
	}
	b, err := io.ReadAll(io.LimitReader(f, maxStateSize))
	if err = errors.Join(err, f.Close()); err != nil {
		return nil, fmt.Errorf("log: reading %s: %w", name, err)
	}
	return b, nil
}

// saveState replaces the file atomically and durably.
func saveState(fs vfs.FS, dir string, s state) error {
	return fileError(fsutil.ReplaceFile(fs, fs.PathJoin(dir, stateName), s.encode()))
}

// mergeTerms adds terms to a history that is sorted by start offset. A term replaces an existing
// one with the same start.
func mergeTerms(history []Term, more ...Term) []Term {
	for _, t := range more {
		at, found := slices.BinarySearchFunc(history, t, func(a, b Term) int {
			switch {
			case a.Start < b.Start:
				return -1
			case a.Start > b.Start:
				return 1
			}
			return 0
		})
		if found {
			history[at] = t
		} else {
			history = slices.Insert(history, at, t)
		}
	}
	if n := len(history) - maxTerms; n > 0 {
		history = slices.Delete(history, 0, n)
	}
	return history
}

// validID reports whether id is a replication ID: 40 lowercase hex digits.
func validID(id string) bool {
	return len(id) == idSize && strings.Trim(id, "0123456789abcdef") == ""
}

func isNotExist(err error) bool { return errors.Is(err, iofs.ErrNotExist) }
