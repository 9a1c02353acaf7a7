package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// backedUp is a node that is written continuously and backs up to an S3 server.
type backedUp struct {
	t       *testing.T
	server  *buckettest.Server
	node    *testnode.Node
	written atomic.Int64 // number of acknowledged keys
	stop    chan struct{}
	done    chan error
}

// These strings must not appear in plaintext in the bucket.
const (
	plainKey   = "customer-key"
	plainValue = "customer-value"
)

func backedUpValue(i int64) string { return fmt.Sprint(plainValue, i, "-", i*i) }

// write writes consecutive keys in the background until stopWrites is called. No write may fail.
func (b *backedUp) write() {
	b.stop, b.done = make(chan struct{}), make(chan error, 1)
	go func() {
		c, err := b.node.Dial()
		if err != nil {
			b.done <- err
			return
		}
		defer c.Close()
		ticker := time.NewTicker(soak.Size(5*time.Millisecond, time.Microsecond))
		defer ticker.Stop()
		for {
			select {
			case <-b.stop:
				b.done <- nil
				return
			case <-ticker.C:
			}
			i := b.written.Load()
			if _, err := c.Must("SET", fmt.Sprint(plainKey, i), backedUpValue(i)); err != nil {
				b.done <- err
				return
			}
			b.written.Add(1)
		}
	}()
}

func (b *backedUp) stopWrites() {
	b.t.Helper()
	close(b.stop)
	if err := <-b.done; err != nil {
		b.t.Fatalf("a write failed: %v", err)
	}
}

// awaitWrites waits until more keys have been written.
func (b *backedUp) awaitWrites() {
	b.t.Helper()
	want := b.written.Load() + soak.Size[int64](50, 500)
	poll.Until(b.t, "writes continue", func() bool { return b.written.Load() >= want })
}

// awaitState waits until INFO backup satisfies ok.
func (b *backedUp) awaitState(ok func(info map[string]string) bool) {
	b.t.Helper()
	var info map[string]string
	defer func() {
		if b.t.Failed() {
			b.t.Logf("INFO backup: %v", info)
		}
	}()
	poll.Within(b.t, "the state of the backup", time.Minute, func() bool {
		var err error
		info, err = b.node.Info("backup")
		return err == nil && ok(info)
	})
}

// TestBackupToS3 backs up a node to a real S3 server while clients write. The server is killed and
// paused, and the node is killed too. The restored node must have all data, the bucket must contain
// no plaintext, and the credentials must not leak.
func TestBackupToS3(t *testing.T) {
	testnode.Parallel(t)
	b := &backedUp{t: t, server: buckettest.StartServer(t, "")}
	program, identity := testnode.Binary(t), filepath.Join(t.TempDir(), "backup.key")
	recipient := regexp.MustCompile(`age1[a-z0-9]+`).Find(cairn(t, program, "backup", "key", identity))
	b.node = testnode.StartCairn(t, "--backup-url", b.server.URL(), "--backup-recipients", string(recipient), "--backup-log-interval", "1")
	healthy := func(info map[string]string) bool { return info["backup_state"] == "ok" }
	b.write()
	b.awaitState(healthy)

	b.server.Kill()
	b.awaitWrites()
	b.awaitState(func(info map[string]string) bool {
		return info["backup_last_error"] != "" && info["backup_state"] == "behind"
	})
	if err := b.server.Start(); err != nil {
		t.Fatal(err)
	}
	b.awaitState(healthy)
	if err := b.server.Pause(); err != nil {
		t.Fatal(err)
	}
	b.awaitWrites()
	if err := b.server.Resume(); err != nil {
		t.Fatal(err)
	}
	b.awaitState(healthy)
	b.stopWrites()
	if err := b.node.Restart(true); err != nil {
		t.Fatal(err)
	}
	b.write()
	b.awaitWrites()
	b.stopWrites()
	written := b.written.Load()
	b.backup("all")

	dir := filepath.Join(t.TempDir(), "restored")
	cairn(t, program, "restore", b.server.URL(), dir, "--at", "all", "--identity", identity)
	restored := testnode.Start(t, testnode.CairnOptions(program, dir))
	if n := do(t, restored, "DBSIZE"); n != fmt.Sprint(written) {
		t.Errorf("restored keys: got %s, want %d", n, written)
	}
	c, err := restored.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range written {
		if v, err := c.Must("GET", fmt.Sprint(plainKey, i)); err != nil || v.Text != backedUpValue(i) {
			t.Fatalf("%s%d is lost or wrong: %q, %v", plainKey, i, v.Text, err)
		}
	}
	b.checkNoPlaintext()
}

// backup takes a named backup.
func (b *backedUp) backup(name string) {
	b.t.Helper()
	do(b.t, b.node, "CAIRN.BACKUP", "START", name)
	poll.Succeeds(b.t, time.Minute, func() error {
		v, err := b.node.Do("CAIRN.BACKUP", "STATUS")
		if err := errors.Join(err, v.Err()); err != nil {
			return err
		}
		for i := 0; i+1 < len(v.Elems); i += 2 {
			if v.Elems[i].Text == "state" && v.Elems[i+1].Text == "done" {
				return nil
			}
		}
		return fmt.Errorf("the backup is not done: %v", v.Elems)
	})
}

func (b *backedUp) checkNoPlaintext() {
	b.t.Helper()
	objects := 0
	err := filepath.WalkDir(b.server.Dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		for _, secret := range []string{plainKey, plainValue, buckettest.Secret} {
			if bytes.Contains(data, []byte(secret)) {
				b.t.Errorf("%s has %q in plaintext", path, secret)
			}
		}
		objects++
		return err
	})
	if err != nil || objects == 0 {
		b.t.Errorf("%d objects, %v", objects, err)
	}
	exposed := b.node.Log()
	for _, command := range [][]string{{"CONFIG", "GET", "*"}, {"INFO", "all"}} {
		v, err := b.node.Do(command...)
		if err := errors.Join(err, v.Err()); err != nil {
			b.t.Fatal(err)
		}
		exposed += fmt.Sprint(v)
	}
	if strings.Contains(exposed, buckettest.Secret) {
		b.t.Error("the node leaks the storage secret")
	}
}

// cairn runs a cairn subcommand and returns its output.
func cairn(t *testing.T, program string, args ...string) []byte {
	t.Helper()
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("cairn %v: %v\n%s", args, err, out)
	}
	return out
}
