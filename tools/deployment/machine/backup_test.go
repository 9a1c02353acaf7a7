//go:build deployment && linux

package machine

import (
	"fmt"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	s3 "github.com/minio/minio-go/v7"

	"github.com/cairndb/cairn/tools/deployment/internal/minio"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	bucket = "backups"
	// Log objects are merged after 32 MiB, so rounds of roundSize bytes cause two merges.
	rounds, roundSize = 36, 2 << 20
	// maxVersions is exceeded by any object that is overwritten in each round.
	maxVersions = 15
)

// TestBackupOnLockedBucket restores an encrypted backup, also after all objects have been deleted.
func TestBackupOnLockedBucket(t *testing.T) {
	t.Parallel()
	b := startBackup(t)
	b.fill()
	b.verify(b.url)

	// as-of has a resolution of one second.
	intact := time.Now().Add(time.Second).Truncate(time.Second)
	poll.Until(t, "the second ends", func() bool { return time.Since(intact) > time.Second })
	for _, v := range b.versions("cairn/") {
		if v.IsDeleteMarker {
			continue
		}
		if b.storage.RemoveObject(t.Context(), bucket, v.Key, s3.RemoveObjectOptions{VersionID: v.VersionID}) == nil {
			t.Errorf("%s is not locked", v.Key)
		}
		check(t, b.storage.RemoveObject(t.Context(), bucket, v.Key, s3.RemoveObjectOptions{}))
	}
	if b.command("backup", "verify", b.url).Run() == nil {
		t.Error("a deleted backup passes verification")
	}
	b.verify(b.url + "&as-of=" + intact.UTC().Format(time.RFC3339))
}

func TestBackupWithVersionLimit(t *testing.T) {
	t.Parallel()
	b := startBackup(t, fmt.Sprintf("MINIO_API_OBJECT_MAX_VERSIONS=%d", maxVersions))
	var err error
	for i := 0; i <= maxVersions && err == nil; i++ {
		_, err = b.storage.PutObject(t.Context(), bucket, "probe", strings.NewReader("x"), 1, s3.PutObjectOptions{})
	}
	if s3.ToErrorResponse(err).Code != "MaxVersionsExceeded" {
		t.Fatalf("MinIO does not enforce the version limit: %v", err)
	}
	b.fill()
	b.verify(b.url)
}

// backup is a node that backs up to its own MinIO server, with encryption and object lock.
type backup struct {
	t             *testing.T
	storage       *s3.Client
	url, identity string
	node          *testnode.Node
	writer        *writer
}

func startBackup(t *testing.T, minioEnv ...string) *backup {
	t.Helper()
	port, err := testnode.FreePort()
	check(t, err)
	server := minio.Start(t, fmt.Sprintf("127.0.0.1:%d", port), minioEnv...)
	b := &backup{t: t, storage: server.Client, url: server.Bucket(t, bucket), identity: filepath.Join(t.TempDir(), "key")}
	recipient := regexp.MustCompile(`age1\w+`).FindString(output(t, b.command("backup", "key", b.identity)))
	b.node = b.startNode(t.TempDir(), "--backup-url", b.url+"&lock=compliance&lock-days=1",
		"--backup-recipients", recipient, "--backup-log-interval", "1")
	return b
}

// command returns a cairn command that sees only MinIO's credentials, and none of the caller's.
func (b *backup) command(args ...string) *exec.Cmd {
	env := []string{"-i", "AWS_ACCESS_KEY_ID=" + minio.AccessKey, "AWS_SECRET_ACCESS_KEY=" + minio.SecretKey}
	return exec.Command("env", slices.Concat(env, []string{release(b.t).Binary}, args)...)
}

func (b *backup) startNode(dir string, args ...string) *testnode.Node {
	b.t.Helper()
	return testnode.Start(b.t, testnode.Options{Command: b.command("server").Args, Dir: dir, Args: args, ReadyTimeout: timeout})
}

// roundValue returns an incompressible value.
func roundValue(round int) string {
	value := make([]byte, roundSize)
	_, _ = rand.NewChaCha8([32]byte{byte(round)}).Read(value) // cannot fail
	return string(value)
}

// fill writes each round to a separate log object. It then kills the node, so that a restore
// depends on continuous archiving, and not on a final upload.
func (b *backup) fill() {
	t, node := b.t, client(b.node.Dial)
	t.Helper()
	b.writer = startWriter(t, node)
	for i := range rounds {
		node.do(t, "SET", fmt.Sprint("round:", i), roundValue(i))
		b.awaitArchived()
	}
	poll.Within(t, "merged log objects are deleted", timeout, func() bool {
		return slices.ContainsFunc(b.versions("cairn/log/"), func(v s3.ObjectInfo) bool { return v.IsDeleteMarker })
	})
	b.writer.stop()
	b.awaitArchived()
	b.node.Kill()
}

// awaitArchived waits until the time of the call is restorable, and the backup reports no error.
func (b *backup) awaitArchived() {
	b.t.Helper()
	start := time.Now()
	poll.Succeeds(b.t, timeout, func() error {
		elapsed := time.Since(start).Milliseconds()
		info, err := b.node.Info("backup")
		if err != nil {
			return err
		}
		lag, err := strconv.ParseInt(info["backup_lag_ms"], 10, 64)
		if err != nil || lag >= elapsed || info["backup_state"] != "ok" || info["backup_last_error"] != "" {
			return fmt.Errorf("the backup is not up to date: %v", info)
		}
		return nil
	})
}

func (b *backup) versions(prefix string) (all []s3.ObjectInfo) {
	b.t.Helper()
	options := s3.ListObjectsOptions{Prefix: prefix, Recursive: true, WithVersions: true}
	for v := range b.storage.ListObjects(b.t.Context(), bucket, options) {
		check(b.t, v.Err)
		all = append(all, v)
	}
	return all
}

// verify checks the backup at url, restores it, and reads every write of fill.
func (b *backup) verify(url string) {
	t, dir := b.t, b.t.TempDir()
	t.Helper()
	output(t, b.command("backup", "verify", url, "--read"))
	output(t, b.command("restore", url, dir, "--identity", b.identity))
	restored := client(b.startNode(dir).Dial)
	b.writer.verify(t, restored)
	for i := range rounds {
		if restored.do(t, "GET", fmt.Sprint("round:", i)) != roundValue(i) {
			t.Errorf("the value of round %d was not restored", i)
		}
	}
}
