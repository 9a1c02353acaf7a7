package load

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestWayBack(t *testing.T) {
	testnode.Parallel(t)
	old, cairn := startRedis(t), namespaceTarget(t)
	path := filepath.Join(t.TempDir(), "back")
	run(t, old, "MSET cold 1 changed 1 deleted 1", populate)
	forward := namespaceMigration(t, old, cairn)
	forward.ReverseCursorFile = path
	cutover(t, forward.live(t))
	run(t, cairn, "SET {app}changed 2 PXAT 4000000000000", "DEL {app}deleted")
	back := func(target *testnode.Node, scope remote.Scope) *testMigration {
		m := migration(t, cairn.Addr(), target)
		m.Replace, m.Scope, m.CursorFile = false, scope, path
		return m
	}
	refused := func(m *testMigration, want string) {
		t.Helper()
		_, err := m.Follow(t.Context())
		wantError(t, err, want)
	}
	tenant := remote.Scope{SourceNamespace: "{app}"}
	refused(back(old, remote.Scope{}), "is for a copy of the keys")
	refused(back(startRedis(t), tenant), "belongs to another target")

	run(t, old, "CONFIG RESETSTAT")
	if err := back(old, tenant).live(t).close(nil); err != nil {
		t.Fatal(err)
	}
	run(t, cairn, "SET {app}later 1")
	s := back(old, tenant).live(t)
	run(t, cairn, "INCR {app}later")
	cutover(t, s)
	expect(t, old, "MGET cold changed deleted later k", `*[$"1" $"2" $null $"2" $null]`)
	expect(t, old, "PEXPIRETIME changed", ":4000000000000")
	if stats := run(t, old, "INFO commandstats").Text; !regexp.MustCompile(`cmdstat_restore:calls=\d,`).MatchString(stats) {
		t.Errorf("want a few changed values and no copy:\n%s", stats)
	}

	// The application has moved, so the file must not let the load undo its writes.
	run(t, old, "SET cold newer")
	wantError(t, back(old, tenant).live(t).Cutover(), "does not match")
	run(t, cairn, "SWAPDB 0 1", "SWAPDB 0 1") // causes a resync
	wantError(t, back(old, tenant).live(t).Cutover(), "applications may have used the target")
	expect(t, old, "GET cold", `$"newer"`)

	if err := os.WriteFile(path, []byte("not a cursor"), 0o600); err != nil {
		t.Fatal(err)
	}
	refused(back(old, tenant), "is not a cursor file")
}

func TestReverseCursorNeedsCairn(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), startRedis(t)
	run(t, target, "SET kept 1")
	m := migration(t, source.Addr(), target)
	m.ReverseCursorFile = filepath.Join(t.TempDir(), "back")
	_, err := m.Follow(t.Context())
	wantError(t, err, "--reverse-cursor-file")
	expect(t, target, "EXISTS kept", ":1")
	m.Scope.Match = []string{"*:cart"}
	_, err = m.Follow(t.Context())
	wantError(t, err, "must be a prefix")
}

// TestCutoverSeesDeletionsAmongExpiries has another application whose keys expire all the time.
func TestCutoverSeesDeletionsAmongExpiries(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t, "--appendfsync", "no"), startRedis(t)
	const keys = 3000
	pipeline(t, source, keys, func(i int) string { return fmt.Sprintf("SET {app}%d v", i) })
	g := newGate(t, source)
	m := migration(t, g.Addr().String(), target)
	m.Scope.SourceNamespace = "{app}"
	s := m.live(t)
	// Each connection of the cutover follows a deletion, however slow the machine is.
	var deleted atomic.Int32
	g.onAccept.Store(new(func() {
		// The test may have ended, so failures are ignored.
		_, _ = source.Do("DEL", fmt.Sprint("{app}", deleted.Add(1)))
		_, _ = source.Do("EVAL", "for i=1,50 do redis.call('SET','other'..i,'v','PX',1) end", "0")
		time.Sleep(2 * time.Millisecond)
		_, _ = source.Do("EVAL", "for i=1,50 do redis.call('GET','other'..i) end", "0")
	}))
	wantError(t, cutoverWithoutGrace(s), "still receiving writes")
}

func TestResumedCopyCleansUp(t *testing.T) {
	testnode.Parallel(t)
	target, source := startPeer(t, testnode.Valkey(t)), testnode.StartCairn(t)
	run(t, target, "FUNCTION LOAD "+strings.NewReplacer("shop", "own", "price", "f").Replace(library))
	run(t, source, "FUNCTION LOAD "+library)
	m := migration(t, source.Addr(), target)
	m.Replace, m.CursorFile = false, filepath.Join(t.TempDir(), "cursor")
	s := m.live(t)
	poll.Until(t, "the cursor is saved", func() bool { return IsInput(m.CursorFile) })
	if err := s.close(nil); err != nil {
		t.Fatal(err)
	}
	run(t, target, "CONFIG SET import-mode yes") // as after a crash
	s = m.live(t)
	run(t, source, "FUNCTION FLUSH", "FUNCTION LOAD "+strings.Replace(library, "shop", "renamed", 1))
	cutover(t, s)
	expect(t, target, "FCALL f 0", ":7")
	expect(t, target, "CONFIG GET import-mode", `*[$"import-mode" $"no"]`)
}
