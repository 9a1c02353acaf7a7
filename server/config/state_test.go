package config

import (
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// startNode loads a configuration and its state, as a node does at startup.
func startNode(t *testing.T, path string, args ...string) *Config {
	t.Helper()
	c := loadNode(t, path, append(args, "--dir", filepath.Dir(path))...)
	_, _, err := c.LoadState(vfs.Default)
	if err = errors.Join(err, c.SaveState()); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestRoleAfterRestart runs steps that name a primary by its port, or 0 for no one:
//
//	file=N   edit the included file; "file=" removes the line
//	args=N   edit the command line; "args=" removes the argument
//	role=N   run REPLICAOF
//	start=N  restart, and expect that role
//	rewrite  run CONFIG REWRITE
func TestRoleAfterRestart(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string]string{
		"promoted":                  "file=1 start=1 role=0 start=0 start=0",
		"demoted":                   "start=0 role=1 start=1 role=2 start=2",
		"edit is a command":         "file=1 start=1 role=0 file=2 start=2 start=2 file=1 start=1",
		"explicit no one":           "start=0 role=1 file=0 start=0",
		"line in effect is removed": "file=1 start=1 role=2 role=1 file= start=0",
		"stale line is removed":     "file=1 start=1 role=2 file= start=2",
		"edit precedes a command":   "start=0 file=1 role=1 role=0 start=0",
		"rewrite is no edit":        "start=0 role=1 rewrite role=0 start=0",
		"rewrite overrides include": "file=1 start=1 role=0 rewrite file=2 start=0",
		"unchanged arguments":       "args=1 start=1 role=0 start=0 role=2 start=2",
		"start is the last command": "args=1 start=1 role=2 role=0 args=2 start=2 role=0 start=0",
		"line becomes an argument":  "file=1 start=1 role=0 file= args=1 start=0",
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path, included := filepath.Join(dir, "cairn.conf"), filepath.Join(dir, "role.conf")
			writeFile(t, path, "include "+included)
			writeFile(t, included, "")
			var c *Config
			var args []string
			for step := range strings.FieldsSeq(steps) {
				action, arg, _ := strings.Cut(step, "=")
				port, _ := strconv.Atoi(arg)
				host := map[bool]string{true: "h"}[port != 0]
				line := map[string]string{"0": "replicaof no one", "1": "replicaof h 1", "2": "replicaof h 2"}[arg]
				var err error
				switch action {
				case "file":
					writeFile(t, included, line)
				case "args":
					args = strings.Fields(strings.Replace(line, "replicaof", "--replicaof", 1))
				case "role":
					err = c.SaveReplicaOf(host, port)
					c.SetReplicaOf(host, port)
				case "rewrite":
					err = c.Rewrite()
				case "start":
					c = startNode(t, path, args...)
					wantValues(t, c, map[string]string{"replicaof": roleText(host, port)})
				}
				if err != nil {
					t.Fatalf("%s: %v", step, err)
				}
			}
		})
	}
}

func TestStateSavedByAnEditor(t *testing.T) {
	t.Parallel()
	const line = `replicaof 1 "h 1"`
	for _, text := range []string{"\ufeff" + line, "# a note\r\n" + line + " \r\n\r\n", "# a note\r" + line + "\r"} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, StateFile), text)
		c := loadNode(t, "", "--dir", dir)
		if _, _, err := c.LoadState(vfs.Default); err != nil {
			t.Errorf("%q: %v", text, err)
		}
		wantValues(t, c, map[string]string{"replicaof": "h 1"})
	}
}

func TestMalformedStateIsRejected(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"replicaof", "replicaof x \"h 1\"", "replicaof 0 h", "\x00\x00\x00", "", "\r\n"} {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, StateFile), text)
		if _, _, err := loadNode(t, "", "--dir", dir).LoadState(vfs.Default); err == nil || !strings.Contains(err.Error(), StateFile) {
			t.Errorf("%q: got %v, want an error that names the file", text, err)
		}
	}
}

func TestOnlyClusterWideDirectivesAreManaged(t *testing.T) {
	t.Parallel()
	_, _, err := Load("", []string{"--cluster-managed-directives", "replication-acks", "replicaof"})
	if err == nil || !strings.Contains(err.Error(), `"replicaof" is not one of`) {
		t.Errorf("got %v, want an error that names the directive", err)
	}
}

// On a full disk, a watcher can fail to save what it has applied.
func TestFailingWatcherRevertsNoClusterValue(t *testing.T) {
	t.Parallel()
	c, applied := loadNode(t, "", "--cluster-enabled", "yes"), 0
	c.OnChange([]string{"replication-acks"}, func() error { return errors.New("disk full") })
	c.OnChange([]string{"replication-acks"}, func() error { applied = c.ReplicationAcks(); return nil })
	if err := c.JoinCluster("a"); err != nil {
		t.Fatal(err)
	}
	_, merged, err := c.MergeClusterValues("cluster a\nreplication-acks 5 1\n")
	if !merged || err == nil || c.ReplicationAcks() != 1 || applied != 1 {
		t.Errorf("got %v, %v, the value %d, and %d in a watcher; want 1 and an error", merged, err, c.ReplicationAcks(), applied)
	}
}
