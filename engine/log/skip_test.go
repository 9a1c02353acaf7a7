package log

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// smallLog is a closed log of three segments, each with a term and two other records.
type smallLog struct {
	*Log
	t      *testing.T
	starts []uint64 // of the records, and the end
}

func newSmallLog(t *testing.T, foreign bool) *smallLog {
	t.Parallel()
	l, err := Open(testDir, Options{FS: vfs.NewMem(), SegmentSize: 170, Foreign: foreign})
	s := &smallLog{Log: l, t: t, starts: []uint64{0}}
	for i := 0; i < 9 && err == nil; i++ {
		if i%3 == 0 {
			err = l.BeginTerm(strings.Repeat(string(rune('1'+i)), idSize))
		} else {
			_, err = l.Append(KindBatch, nil, []byte("value"))
		}
		s.starts = append(s.starts, l.End())
	}
	if err := errors.Join(err, l.Close()); err != nil {
		t.Fatal(err)
	}
	return s
}

// reopen opens the log, and checks that it has lost nothing from applied on.
func (s *smallLog) reopen(applied uint64, readOnly bool) error {
	s.t.Helper()
	l, err := Open(testDir, Options{FS: s.fs, ReadOnly: readOnly, Applied: func() (uint64, error) { return applied, nil }})
	if err != nil {
		return err
	}
	defer l.Close()
	if l.Start() != 0 || l.End() != s.End() || l.link != s.link || l.TornTail() || !slices.Equal(l.Terms(), s.Terms()) {
		s.t.Fatalf("applied %d: got %d to %d, link %x and %v, want the end %d and link %x", applied, l.Start(), l.End(), l.link, l.Terms(), s.End(), s.link)
	}
	cur, err := l.Read(applied)
	if err != nil {
		return err
	}
	defer cur.Close()
	for err == nil && cur.Offset() < l.End() {
		_, err = cur.Next()
	}
	return err
}

func TestOnlyNeededRecordsMustBeIntact(t *testing.T) {
	s := newSmallLog(t, false)
	for _, file := range append(s.Segments(), SegmentInfo{Name: stateName}) {
		name := s.fs.PathJoin(testDir, file.Name)
		good := readFile(t, s.fs, name)
		for i := range good {
			bad := bytes.Clone(good)
			bad[i] ^= 1 << (i % 8)
			writeFile(t, s.fs, name, bad)
			for _, record := range []int{0, 6, 7, 9} {
				applied := s.starts[record]
				needed := file.Name != stateName && i >= segmentHeaderSize && file.Start+uint64(i-segmentHeaderSize) >= applied
				if err := s.reopen(applied, true); needed && !errors.Is(err, ErrCorrupt) || !needed && err != nil {
					t.Fatalf("%s, byte %d, applied %d: got %v", file.Name, i, applied, err)
				}
			}
		}
		writeFile(t, s.fs, name, good)
	}
}

// A replica's records do not show how far it has synced them, but its store does.
func TestAppliedRecordIsNotTorn(t *testing.T) {
	s := newSmallLog(t, true)
	if err := saveState(s.fs, testDir, state{synced: s.starts[6], newest: s.starts[6], terms: s.Terms()}); err != nil {
		t.Fatal(err)
	}
	name := s.segmentPath(s.starts[6])
	b := readFile(t, s.fs, name)
	b[len(b)-47] ^= 1
	writeFile(t, s.fs, name, b)
	if err := s.reopen(s.starts[8], false); err != nil {
		t.Fatal(err)
	}
}

func TestUnknownLinkIsNotGuessed(t *testing.T) {
	s := newSmallLog(t, false)
	name := s.segmentPath(s.starts[6])
	b := readFile(t, s.fs, name)
	clear(b[len(b)-50:])
	writeFile(t, s.fs, name, b)
	if err := s.reopen(s.End(), false); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("got %v", err)
	}
}

// The repaired log must still be a prefix of the other members' logs.
func TestRepairWithoutRecordsKeepsTheLink(t *testing.T) {
	s := newSmallLog(t, false)
	p, err := PlanRepair(s.fs, testDir, s.End())
	if err != nil || p.header.link != s.link {
		t.Fatalf("got %+v and %v, want link %d", p, err, s.link)
	}
}

func TestOfflineDropsKeepNeededRecords(t *testing.T) {
	s := newSmallLog(t, false)
	for _, record := range []int{2, 3} {
		if err := DropOldest(s.fs, testDir, 1<<20, s.starts[record]); err != nil {
			t.Fatal(err)
		}
		if _, err := s.fs.Stat(s.segmentPath(0)); isNotExist(err) != (record == 3) {
			t.Fatalf("record %d is needed: got %v for the first segment", record, err)
		}
	}
}
