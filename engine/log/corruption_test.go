package log

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/tools/bubble"
	"github.com/cairndb/cairn/tools/seeds"
)

// segmentFiles returns the paths of the segments, oldest first.
func segmentFiles(t testing.TB, fs vfs.FS) []string {
	t.Helper()
	names, err := fs.List(testDir)
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(names)
	var paths []string
	for _, name := range names {
		if _, ok := parseSegmentName(name); ok {
			paths = append(paths, testDir+"/"+name)
		}
	}
	return paths
}

// makeLog creates a multi-segment log with n records, which is either closed cleanly or killed
// after a sync.
func makeLog(t testing.TB, n int, clean bool) *vfs.MemFS {
	t.Helper()
	fs := newMem(t)
	l := openTest(t, fs, Options{SegmentSize: 600, BufferSize: 200})
	for i := range n {
		appendN(t, l, i, i+1)
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
	}
	if clean {
		l.Close()
	} else {
		kill(l)
	}
	return fs
}

// TestFlippedBit checks that a bit flip anywhere is detected, either by Open or when the record is
// read. A wrong record is never returned, and none is missing after a clean shutdown.
func TestFlippedBit(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 12
	fs := makeLog(t, n, true)
	for _, name := range segmentFiles(t, fs) {
		good := readFile(t, fs, name)
		for i := range good {
			bad := bytes.Clone(good)
			bad[i] ^= 1 << (i % 8)
			writeFile(t, fs, name, bad)
			l, err := Open(testDir, Options{FS: fs, ReadOnly: true})
			if err == nil {
				_, err = readAll(l, 0)
				l.Close()
			}
			var corruption *CorruptionError
			if !errors.As(err, &corruption) || corruption.File != name || !errors.Is(err, ErrCorrupt) {
				t.Fatalf("%s byte %d: %v", name, i, err)
			}
		}
		writeFile(t, fs, name, good)
	}
}

// TestFlippedBitInOldTail checks that records do not remain a possible torn tail just because no
// later record shows that they were synced.
func TestFlippedBitInOldTail(t *testing.T) {
	t.Parallel()
	for name, busyReplica := range map[string]bool{"idle": false, "busy replica": true} {
		t.Run(name, func(t *testing.T) {
			bubble.Test(t, func(t *testing.T) {
				fs := newMem(t)
				l := openTest(t, fs, Options{Policy: EverySec, Foreign: busyReplica, SegmentSize: 1 << 20})
				appendN(t, l, 0, 5)
				if err := l.Sync(); err != nil { // the first sync of a segment is always recorded
					t.Fatal(err)
				}
				appendN(t, l, 5, 10)
				last := segmentHeaderSize + l.End() - 1
				for i := 10; i < 70; i++ {
					if time.Sleep(100 * time.Millisecond); busyReplica {
						appendN(t, l, i, i+1)
					}
				}
				kill(l)
				file := segmentFiles(t, fs)[0]
				content := readFile(t, fs, file)
				content[last] ^= 1
				writeFile(t, fs, file, content)
				if _, err := Open(testDir, Options{FS: fs, ReadOnly: true}); !errors.Is(err, ErrCorrupt) {
					t.Fatalf("got %v, want ErrCorrupt", err)
				}
			})
		})
	}
}

// TestFlippedBitInRecoveredTail checks that records which survived one crash are not a possible torn
// tail in the next one, however soon that follows.
func TestFlippedBitInRecoveredTail(t *testing.T) {
	t.Parallel()
	bubble.Test(t, func(t *testing.T) {
		fs, o := newMem(t), Options{Policy: EverySec, Foreign: true, SegmentSize: 1 << 20}
		l := openTest(t, fs, o)
		for i := range 2 { // the first sync of a segment is always recorded
			appendN(t, l, i, i+1)
			if err := l.Sync(); err != nil {
				t.Fatal(err)
			}
		}
		kill(l)
		kill(openTest(t, fs, o))
		file := segmentFiles(t, fs)[0]
		content := readFile(t, fs, file)
		content[segmentHeaderSize+l.End()-1] ^= 1
		writeFile(t, fs, file, content)
		if _, err := Open(testDir, Options{FS: fs, ReadOnly: true}); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("got %v, want ErrCorrupt", err)
		}
	})
}

// TestFlippedBitAfterCrash checks that recovery truncates only records not known to be synced.
func TestFlippedBitAfterCrash(t *testing.T) {
	t.Parallel()
	const n = 12
	fs := makeLog(t, n, false)
	files := segmentFiles(t, fs)
	name := files[len(files)-1]
	good := readFile(t, fs, name)
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 1 << (i % 8)
		writeFile(t, fs, name, bad)
		l, err := Open(testDir, Options{FS: fs, ReadOnly: true})
		if errors.Is(err, ErrCorrupt) {
			continue
		}
		records, err := readAll(l, 0)
		if err != nil {
			t.Fatal(err)
		}
		// Each record marks its predecessor as synced, so only the last one is truncated.
		checkRecords(t, records, n-1)
		l.Close()
	}
}

func TestMissingSegment(t *testing.T) {
	t.Parallel()
	for _, clean := range []bool{true, false} {
		fs := makeLog(t, 60, clean)
		files := segmentFiles(t, fs)
		for i, name := range files {
			good := readFile(t, fs, name)
			if err := fs.Remove(name); err != nil {
				t.Fatal(err)
			}
			l, err := Open(testDir, Options{FS: fs, ReadOnly: true})
			var corruption *CorruptionError
			switch {
			case i == 0: // looks like a dropped segment; callers detect it from Start
				if err != nil || l.Start() == 0 {
					t.Fatal(err)
				}
			case i < len(files)-1:
				if !errors.Is(err, ErrMissingSegment) || !errors.As(err, &corruption) || corruption.File != name {
					t.Fatalf("without %s: %v", name, err)
				}
			default:
				if !errors.Is(err, ErrMissingSegment) {
					t.Fatalf("without %s: %v", name, err)
				}
			}
			writeFile(t, fs, name, good)
		}
	}
	fs := makeLog(t, 60, true)
	for _, name := range segmentFiles(t, fs) {
		if err := fs.Remove(name); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Open(testDir, Options{FS: fs}); !errors.Is(err, ErrMissingSegment) {
		t.Fatal(err)
	}
}

// The newest segment may be torn after the synced offset, but its header must be intact once any of
// its records counts as synced.
func TestNewestSegmentTruncatedToZero(t *testing.T) {
	t.Parallel()
	fs := makeLog(t, 60, false)
	files := segmentFiles(t, fs)
	name := files[len(files)-1]
	good := readFile(t, fs, name)
	for size := range segmentHeaderSize + 1 {
		writeFile(t, fs, name, good[:size])
		if _, err := Open(testDir, Options{FS: fs, ReadOnly: true}); !errors.Is(err, ErrCorrupt) {
			t.Fatalf("%d bytes: %v", size, err)
		}
	}
}

// A segment may be lost without an error if it was never synced, or if the state file does not
// record it.
func TestUnrecordedSegment(t *testing.T) {
	t.Parallel()
	fs := newMem(t)
	l := openTest(t, fs, Options{SegmentSize: 600, Policy: No})
	appendN(t, l, 0, 3)
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	l.mu.Lock()
	err := l.beginSegment(0)
	// The lock keeps the syncer, which beginSegment wakes, from syncing the new segment.
	crashed := fs.CrashClone(vfs.CrashCloneCfg{})
	l.mu.Unlock()
	if err != nil {
		t.Fatal(err)
	}
	kill(l)
	if len(segmentFiles(t, crashed)) != 1 {
		t.Fatal(segmentFiles(t, crashed))
	}
	l = openTest(t, crashed, Options{})
	checkRecords(t, mustReadAll(t, l), 3)
}

// A version 1 state file, which has no segment line, is still accepted.
func TestStateVersionOne(t *testing.T) {
	t.Parallel()
	fs := makeLog(t, 3, true)
	body := "cairn-log-state 1\nsynced 0\nterm " + testID(1) + " 0\n"
	writeFile(t, fs, testDir+"/"+stateName, fmt.Appendf(nil, "%scrc32c %08x\n", body, crc32.Checksum([]byte(body), castagnoli)))
	l := openTest(t, fs, Options{})
	checkRecords(t, mustReadAll(t, l), 3)
	if terms := l.Terms(); len(terms) != 1 || terms[0].ID != testID(1) {
		t.Fatal(terms)
	}
}

func TestUnsupportedVersion(t *testing.T) {
	t.Parallel()
	fs := makeLog(t, 3, true)
	name := segmentFiles(t, fs)[0]
	b := readFile(t, fs, name)
	b[12] = 2
	writeFile(t, fs, name, b)
	if _, err := Open(testDir, Options{FS: fs}); !errors.Is(err, ErrCorrupt) {
		t.Fatal(err)
	}
	h := segmentHeader{}
	copy(b, h.encodeVersion(2))
	writeFile(t, fs, name, b)
	if _, err := Open(testDir, Options{FS: fs}); !errors.Is(err, ErrVersion) {
		t.Fatal(err)
	}
}

func TestCorruptState(t *testing.T) {
	t.Parallel()
	fs := makeLog(t, 3, true)
	name := testDir + "/" + stateName
	good := readFile(t, fs, name)
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 1 << (i % 7)
		writeFile(t, fs, name, bad)
		if _, err := Open(testDir, Options{FS: fs, ReadOnly: true}); !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrVersion) {
			t.Fatalf("byte %d: %v", i, err)
		}
	}
	if err := fs.Remove(name); err != nil {
		t.Fatal(err)
	}
	l := openTest(t, fs, Options{})
	checkRecords(t, mustReadAll(t, l), 3)
}

// Intact records of a lost tail that remain on disk at the right offset never reappear, neither
// after truncation nor when new records end where they start.
func TestStaleTail(t *testing.T) {
	t.Parallel()
	for _, zeroed := range []bool{true, false} {
		fs := newMem(t)
		l := openTest(t, fs, Options{})
		appendN(t, l, 0, 10)
		if err := l.Sync(); err != nil {
			t.Fatal(err)
		}
		kept := l.End()
		appendN(t, l, 10, 20)
		l.Flush()
		kill(l)
		name := segmentFiles(t, fs)[0]
		b := readFile(t, fs, name)
		stale := bytes.Clone(b)
		at := (&segment{}).position(kept)
		b[at+45] ^= 1 // record 10 did not reach the disk, but 11 to 19 did
		writeFile(t, fs, name, b)

		l = openTest(t, fs, Options{})
		if l.End() != kept {
			t.Fatal(l.End(), kept)
		}
		appendN(t, l, 10, 11)
		l.Flush()
		kill(l)
		if !zeroed { // simulate a disk that resurrects old contents
			b = readFile(t, fs, name)
			b = append(b[:(&segment{}).position(l.End())], stale[(&segment{}).position(l.End()):]...)
			b[at+24]++ // the intervening record differs in its timestamp
			h, _ := decodeRecordHeader(b[at:], kept, int64(len(b)))
			reseal(b[at : at+int64(h.length)])
			writeFile(t, fs, name, b)
		}
		l = openTest(t, fs, Options{})
		checkRecords(t, mustReadAll(t, l), 11)
		l.Close()
	}
}
