package nodesconf

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/internal/topology"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/fsutil"
)

var a, b = slotmap.NodeID(strings.Repeat("a", 40)), slotmap.NodeID(strings.Repeat("b", 40))

// example returns the nodes.conf of node a, which migrates slot 5 to b and imports slot 6.
func example(epoch uint64) []byte {
	return fmt.Appendf(nil, "%s 10.0.0.1:6379@16379 myself,master - 0 0 3 connected 0-5 9 [5->-%[2]s] [6-<-%[2]s]\n"+
		"%[2]s 10.0.0.2:6379@16379 master - 0 0 2 connected 6-8\n"+
		"vars currentEpoch %d lastVoteEpoch 0\n", a, b, epoch)
}

func restore(t *testing.T, files vfs.FS, path string) *topology.Table {
	t.Helper()
	was, err := Read(files, path)
	if err != nil || was == nil {
		t.Fatal(was, err)
	}
	table, _ := topology.Restore(was, topology.Process{}, topology.Settings{}, 0)
	return table
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// After a crash, the file has the last flushed content.
func TestConfSurvivesCrashes(t *testing.T) {
	t.Parallel()
	files := vfs.NewCrashableMem()
	must(t, files.MkdirAll("/node", 0o755))
	must(t, fsutil.SyncDir(files, "/"))
	s, was, err := Open(files, "/node/nodes.conf")
	if err != nil || was != nil {
		t.Fatal(err, was)
	}
	for epoch := uint64(10); epoch < 30; epoch++ {
		must(t, s.Flush(s.Stage(example(epoch))))
		crashed := files.CrashClone(vfs.CrashCloneCfg{})
		if got := restore(t, crashed, "/node/nodes.conf").CurrentEpoch(); got != epoch {
			t.Fatalf("saved epoch %d, found %d after a crash", epoch, got)
		}
	}
}

// SETSLOT marks survive a process crash as soon as they are appended. A torn mark is ignored.
func TestMarkLog(t *testing.T) {
	t.Parallel()
	files := vfs.NewMem()
	s, _, err := Open(files, "nodes.conf")
	must(t, err)
	expect := func(want ...string) {
		t.Helper()
		got := restore(t, files, "nodes.conf").Marks()
		if !slices.EqualFunc(got, want, func(mark, line string) bool { return mark+"\n" == line }) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	migrating, importing := topology.MigratingLine, topology.ImportingLine
	must(t, s.Flush(s.Stage(example(8))))
	early := s.Stage(example(9))
	for _, line := range []string{migrating(1, b), importing(8, b), topology.StableLine(5)} {
		s.AddMark(line)
		must(t, s.FlushMarks())
	}
	expect(migrating(1, b), importing(6, b), importing(8, b))

	// Flushing a table that was serialized before a mark keeps the mark. A table that was
	// serialized after the mark supersedes it.
	must(t, s.Flush(early))
	expect(migrating(1, b), importing(6, b), importing(8, b))
	seq := s.Stage(append(example(9), migrating(2, a)...))
	s.AddMark(topology.StableLine(5))
	must(t, s.Flush(seq))
	expect(migrating(2, a), importing(6, b))

	for _, torn := range []string{"", "[7->-abc", "[7", "\x00\x00\x00\n", "[7->-" + string(a), strings.Repeat("x", 2<<20)} {
		must(t, s.Flush(s.Stage(example(9))))
		s.AddMark(torn)
		must(t, s.FlushMarks())
		expect(migrating(5, b), importing(6, b))
	}
	must(t, s.Close())
}
