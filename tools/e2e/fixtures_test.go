package e2e

import (
	"archive/zip"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// Each archive in testdata/releases was written by one release, or by the first build with all
// types of a data format, and never changes. It contains:
//
//	node/        the data directory of a one-node cluster, as kill -9 left it
//	backup/      that node's encrypted backup, with one named backup
//	backup.key   its private key
//	named.txt    the release's replies to fixtureReads at the named backup
//	latest.txt   the same at the end
//
// The fixtures need neither the repository's history nor the old binary.

var (
	writeFixture = flag.Bool("write-fixture", false, "write the missing fixtures and field lists of testnode.Releases")
	writeFormat  = flag.Bool("write-format", false, "write the fixture of data format 5 with this build")
)

var fixtureArgs = []string{"--cluster-enabled", "yes", "--cluster-databases", "4"}

const farFuture = "4102444800000" // 2100-01-01

// TestFixturesOfReleases opens the data directory and restores the backup of every release.
func TestFixturesOfReleases(t *testing.T) {
	testnode.Parallel(t)
	for _, r := range testnode.Releases {
		if path := releaseFile(r, ".zip"); mustRecord(t, path) {
			buildFixture(t, path, r.Binary(t), fixtureWrites, fixtureReads())
		}
	}
	if *writeFormat {
		buildFixture(t, format5Path, testnode.Binary(t), format5Writes, format5Reads)
	}
	if mustRecord(t, format3Path) {
		buildFixture(t, format3Path, testnode.Format3Release.Binary(t), format3Writes, format3Reads)
	}
	if mustRecord(t, format2Path) {
		buildFixture(t, format2Path, testnode.Format2Release.Binary(t), format2Writes, format2Reads())
	}
	for _, path := range []string{format4Path, format5Path} {
		if _, err := os.Stat(path); err != nil {
			t.Fatal(err)
		}
	}
	archives, _ := filepath.Glob(filepath.Join(filepath.Dir(format2Path), "*.zip"))
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			testnode.Parallel(t)
			checkFixture(t, archive)
		})
	}
}

func releaseFile(r testnode.Release, extension string) string {
	return filepath.Join("testdata", "releases", r.String()+extension)
}

// mustRecord reports whether a release's file is missing, which is an error without -write-fixture.
func mustRecord(t *testing.T, path string) bool {
	t.Helper()
	_, err := os.Stat(path)
	if err != nil && !*writeFixture {
		t.Fatalf("run this test with -write-fixture: %v", err)
	}
	return err != nil
}

func checkFixture(t *testing.T, archive string) {
	dir, program := t.TempDir(), testnode.Binary(t)
	in := func(name string) string { return filepath.Join(dir, name) }
	z, err := zip.OpenReader(archive)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(os.CopyFS(dir, z), z.Close()); err != nil {
		t.Fatal(err)
	}
	url, identity := "file://"+in("backup"), "--identity="+in("backup.key")
	cairn(t, program, "backup", "verify", url, "--read", identity)
	cairn(t, program, "restore", url, in("restored-latest"), identity)
	cairn(t, program, "restore", url, in("restored-named"), identity, "--at", "named")
	for _, c := range []struct {
		dir, want string
		args      []string
	}{
		{"node", "latest.txt", fixtureArgs},
		{"restored-latest", "latest.txt", nil},
		{"restored-named", "named.txt", nil},
	} {
		cairn(t, program, "check", in(c.dir))
		n := testnode.Start(t, testnode.CairnOptions(program, in(c.dir), c.args...))
		awaitWrites(t, n)
		want, err := os.ReadFile(in(c.want))
		if err != nil {
			t.Fatal(err)
		}
		// The fixture records the requests along with their replies, so later releases may extend
		// fixtureReads.
		conn := inDatabase(t, n, 0)
		for line := range strings.Lines(string(want)) {
			request, _, _ := strings.Cut(line, " => ")
			if request == "FT._LIST" && c.dir != "node" { // a restore omits temporary indexes
				line = strings.Replace(line, `$"temporary" `, "", 1)
			}
			if got := fixtureLine(t, conn, request); got != line {
				t.Errorf("%s:\n got %swant %s", c.dir, got, line)
			}
		}
		do(t, n, "HSET", "hash-2000", "added", "by this build")
		switch archive {
		case format2Path:
			mustPipeline(t, conn, format2Writes(fixtureRounds))
		case format4Path:
			mustPipeline(t, conn, format4Writes(fixtureRounds))
		case format5Path:
			mustPipeline(t, conn, format5Writes(fixtureRounds))
		case format3Path:
			mustPipeline(t, conn, format3Writes(fixtureRounds))
		}
		if err := n.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
		cairn(t, program, "check", in(c.dir))
	}
}

func awaitWrites(t *testing.T, n *testnode.Node) {
	t.Helper()
	poll.Succeeds(t, time.Minute, func() error {
		v, err := n.Do("DEL", "absent")
		return errors.Join(err, v.Err())
	})
}

// fixtureLine returns a request with its reply, which is hashed if it is long.
func fixtureLine(t *testing.T, c *wire.Conn, request string) string {
	t.Helper()
	v, err := c.Must(strings.Fields(request)...)
	if err != nil {
		t.Fatalf("%s: %v", request, err)
	}
	reply := v.String()
	if len(reply) > 100 {
		reply = fmt.Sprintf("%d bytes, SHA-256 %x", len(reply), sha256.Sum256([]byte(reply)))
	}
	return request + " => " + reply + "\n"
}

// fixtureSizes select the packed and the unpacked encoding of each type.
var fixtureSizes = []int{3, 2000}

// fixtureWrites appends to a key of every type, so each round changes all of them.
func fixtureWrites(round int) []string {
	writes := []string{
		"INCR counter", fmt.Sprintf("SET expiring %d PXAT %s", round, farFuture),
		fmt.Sprintf("PFADD hll %d", round), fmt.Sprintf("GEOADD geo 13.%d 52.5 place%[1]d", round),
		fmt.Sprintf("SET round%d x", round), fmt.Sprintf("DEL round%d", round-1),
		"SELECT 3", fmt.Sprintf("RPUSH other %d", round), "SELECT 0",
	}
	for _, size := range fixtureSizes {
		add := func(format string, args ...any) {
			writes = append(writes, strings.ReplaceAll(fmt.Sprintf(format, args...), "#", strconv.Itoa(size)))
		}
		for i := round * size; i < (round+1)*size; i++ {
			add("APPEND string-# %0100d", i)
			add("HSET hash-# field%d value%[1]d", i)
			add("RPUSH list-# element%d", i)
			add("SADD set-# member%d", i)
			add("ZADD zset-# %d.5 member%[1]d", i)
			add("XADD stream-# %d-1 field value%[1]d", i+1)
		}
		add("HPEXPIREAT hash-# %s FIELDS 1 field%d", farFuture, round)
		add("SPEXPIREAT set-# %s MEMBERS 1 member%d", farFuture, round)
		add("XGROUP CREATE stream-# group%d 0", round)
		add("XREADGROUP GROUP group%d consumer COUNT 2 STREAMS stream-# >", round)
	}
	return writes
}

func fixtureReads() []string {
	reads := []string{
		"DBSIZE", "GET counter", "GET expiring", "PEXPIRETIME expiring", "PFCOUNT hll", "ZRANGE geo 0 -1 WITHSCORES",
		"EXISTS round0", "EXISTS round1", "EXISTS round2", "FCALL fixture 0", "SELECT 3", "LRANGE other 0 -1", "SELECT 0",
	}
	for _, size := range fixtureSizes {
		for _, read := range []string{
			"GET string-#", "HGETALL hash-#", "HPEXPIRETIME hash-# FIELDS 3 field0 field1 field2",
			"LRANGE list-# 0 -1", "SORT_RO set-# ALPHA", "SPEXPIRETIME set-# MEMBERS 3 member0 member1 member2",
			"ZRANGE zset-# 0 -1 WITHSCORES", "XRANGE stream-# - +", "XPENDING stream-# group1",
		} {
			reads = append(reads, strings.ReplaceAll(read, "#", strconv.Itoa(size)))
		}
	}
	return reads
}

// fixtureRounds is the number of rounds of writes in a fixture.
const fixtureRounds = 3

// buildFixture writes a fixture archive. Its data is spread over four locations: Pebble's files,
// the unflushed part of the log, a backup's snapshot, and the archived log after that snapshot.
func buildFixture(t *testing.T, path, program string, writes func(round int) []string, reads []string) {
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	if err := os.Mkdir(in("backup"), 0o755); err != nil {
		t.Fatal(err)
	}
	recipient := regexp.MustCompile(`age1[a-z0-9]+`).Find(cairn(t, program, "backup", "key", in("backup.key")))
	n := testnode.Start(t, testnode.CairnOptions(program, in("node"), append([]string{"--backup-log-interval", "1",
		"--backup-url", "file://" + in("backup"), "--backup-recipients", string(recipient)}, fixtureArgs...)...))
	if err := testnode.FormCluster([]*testnode.Node{n}, time.Minute); err != nil {
		t.Fatal(err)
	}
	awaitWrites(t, n)
	conn := inDatabase(t, n, 0)
	mustDo(t, conn, "FUNCTION", "LOAD", "#!lua name=library\nredis.register_function('fixture', function() return 42 end)")
	for round, name := range [fixtureRounds]string{"", "named", "latest"} {
		for batch := range slices.Chunk(writes(round), 500) {
			mustPipeline(t, conn, batch)
		}
		if name == "" {
			mustDo(t, conn, "SAVE")
			continue
		}
		var text strings.Builder
		for _, read := range reads {
			text.WriteString(fixtureLine(t, conn, read))
		}
		if err := os.WriteFile(in(name+".txt"), []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		if name == "named" {
			cairn(t, program, "backup", n.Addr(), "--name", name)
		}
	}
	poll.Within(t, "the log is archived", time.Minute, func() bool {
		info, err := n.Info("everything")
		return err == nil && info["backup_archived_offset"] == info["master_repl_offset"]
	})
	n.Kill()
	writeZip(t, path, dir)
}

func mustPipeline(t *testing.T, c *wire.Conn, requests []string) {
	t.Helper()
	var err error
	for _, request := range requests {
		err = errors.Join(err, c.Send(strings.Fields(request)...))
	}
	err = errors.Join(err, c.Flush())
	for range requests {
		v, received := c.Receive()
		err = errors.Join(err, received, v.Err())
		for _, item := range v.Elems {
			err = errors.Join(err, item.Err())
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}

func writeZip(t *testing.T, path, dir string) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	z := zip.NewWriter(f)
	if err := errors.Join(z.AddFS(os.DirFS(dir)), z.Close(), f.Close()); err != nil {
		t.Fatal(err)
	}
}
