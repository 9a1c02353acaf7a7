package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"filippo.io/age"
	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// snapshotBandwidth is the backup bandwidth limit while client latency is measured.
	snapshotBandwidth = 100 << 20
	// uploads is the concurrency of the plain upload. It matches that of a snapshot.
	uploads = 3
	// backupTimeout limits the duration of one backup.
	backupTimeout = 20 * time.Minute
)

// backupBench holds a node with a large data set and its backup targets.
type backupBench struct {
	o         harness.Options
	binary    string
	size      int64 // total bytes of the records
	recipient string
	identity  string // path of the private key
	node      *testnode.Node
	server    *buckettest.Server // nil if versitygw is not installed

	disk [2]float64 // disk write rate in bytes/s, before and after
	rows []string
}

// Backup measures backups and restores of a large data set. For comparison, it also prints the
// disk's write rate and the rate of a plain upload of the same files.
func Backup(ctx context.Context, o harness.Options, binary string) error {
	o.Records = cmp.Or(o.Records, 5_000_000)
	b := &backupBench{o: o, binary: binary, size: int64(o.Records) * int64(o.RecordSize)}
	// Space is needed for the store, up to three backups, one restore at a time, and compaction
	// output.
	if err := harness.CheckFreeSpace(o.Dir, 4*b.size); err != nil {
		return err
	}
	if err := b.prepare(); err != nil {
		return err
	}
	defer b.end()
	var err error
	if b.disk[0], err = writeSpeed(ctx, o.Dir, b.size); err != nil {
		return err
	}
	parts := []func(context.Context) error{b.load, b.toDir, b.restores, b.clientLatency, b.toServer, b.writers, b.dumps}
	if o.Tests != "" {
		partsByName := map[string][]func(context.Context) error{"dir": {b.load, b.toDir, b.restores}, "s3": {b.load, b.toServer}, "archive": {b.writers}, "dump": {b.dumps}}
		parts = nil
		for name := range strings.SplitSeq(o.Tests, ",") {
			if partsByName[name] == nil {
				return fmt.Errorf("backup mode has no test %s", name)
			}
			if name == "s3" && b.server == nil {
				return errors.New("versitygw is not installed")
			}
			parts = append(parts, partsByName[name]...)
		}
	}
	for _, part := range parts {
		if err := part(ctx); err != nil {
			return err
		}
	}
	if b.disk[1], err = writeSpeed(ctx, o.Dir, b.size); err != nil {
		return err
	}
	fmt.Printf("\nBackups of %d records of %d random bytes (%.2f GB), %s\n\n| | | threshold |\n|---|---|---|\n", o.Records, o.RecordSize, float64(b.size)/1e9, time.Now().Format("2006-01-02"))
	fmt.Printf("| disk write rate before / after (file of the same size, buffered writes and fsync) | %.0f / %.0f MB/s | |\n", b.disk[0]/1e6, b.disk[1]/1e6)
	fmt.Println(strings.Join(b.rows, "\n"))
	return nil
}

// prepare generates the key pair and starts the S3 server if it is installed.
func (b *backupBench) prepare() error {
	buckettest.Credentials()
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return err
	}
	b.recipient, b.identity = key.Recipient().String(), filepath.Join(b.o.Dir, "key.txt")
	if err := os.WriteFile(b.identity, []byte(key.String()+"\n"), 0o600); err != nil {
		return err
	}
	program, err := exec.LookPath("versitygw")
	if err != nil {
		harness.Progress("versitygw is not installed; skipping S3")
		return nil
	}
	dir := filepath.Join(b.o.Dir, "s3")
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	b.server, err = buckettest.NewServer(program, dir, filepath.Join(b.o.Dir, "s3.log"))
	return err
}

func (b *backupBench) end() {
	if b.node != nil {
		b.node.Kill()
	}
	if b.server != nil {
		b.server.Kill()
	}
}

func (b *backupBench) row(name, value, threshold string) {
	harness.Progress("%s: %s", name, value)
	b.rows = append(b.rows, fmt.Sprintf("| %s | %s | %s |", name, value, threshold))
}

// arguments returns the node's arguments. An empty url disables backups.
func (b *backupBench) arguments(url string, more ...string) []string {
	args := []string{"--appendfsync", b.o.Fsync(), "--block-cache-size", b.o.BlockCache}
	if url != "" {
		args = append(args, "--backup-url", url, "--backup-recipients", b.recipient)
	}
	return append(append(args, more...), b.o.Args...)
}

func (b *backupBench) load(ctx context.Context) (err error) {
	if b.node, err = b.o.NewCairn(b.binary, "node"); err != nil {
		return err
	}
	b.node.SetArgs(b.arguments("")...)
	if err := b.node.Start(); err != nil {
		return err
	}
	harness.Progress("loading %d records of %d random bytes", b.o.Records, b.o.RecordSize)
	if _, err := harness.RecordLoader(b.node, b.o.Records, b.o.RecordSize).Run(ctx); err != nil {
		return err
	}
	return b.node.Stop(2 * time.Minute)
}

// restart restarts the node with the given backup URL.
func (b *backupBench) restart(url string, more ...string) error {
	if err := b.node.Stop(time.Minute); err != nil {
		return err
	}
	b.node.SetArgs(b.arguments(url, more...)...)
	return b.node.Start()
}

// makeDir creates a backup directory and returns its path and URL.
func (b *backupBench) makeDir(name string) (dir, url string, err error) {
	dir = filepath.Join(b.o.Dir, name)
	return dir, "file://" + dir, os.Mkdir(dir, 0o755)
}

func (b *backupBench) backup(ctx context.Context, name string) (harness.BackupRun, error) {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	return harness.NamedBackup(ctx, b.node, name)
}

// speed formats a transfer's throughput and its CPU time, which is less sensitive to other load on
// the machine.
func speed(bytes int64, took, cpu time.Duration) string {
	return fmt.Sprintf("%.2f GB in %.1f s, %.0f MB/s, %.1f s CPU per GB", float64(bytes)/1e9, took.Seconds(), rate(bytes, took), cpu.Seconds()*1e9/float64(bytes))
}

// toDir measures a first and a second backup to a directory.
func (b *backupBench) toDir(ctx context.Context) error {
	_, url, err := b.makeDir("bucket")
	if err != nil {
		return err
	}
	if err := b.restart(url, "--backup-max-bandwidth", "0"); err != nil {
		return err
	}
	first, err := b.backup(ctx, "first")
	if err != nil {
		return err
	}
	b.o.RecordValue("backup", rate(first.Bytes, first.Took))
	b.row("first backup, to a directory", speed(first.Bytes, first.Took, first.CPU), "250 MB/s")
	// Compactions left over from the load still change files.
	err = harness.Await(ctx, b.node, func() (bool, error) {
		running, err := harness.InfoNumber(b.node, "engine", "store_compactions_running")
		return running == 0, err
	})
	if err != nil {
		return err
	}
	if _, err := b.backup(ctx, "merged"); err != nil {
		return err
	}
	second, err := b.backup(ctx, "second")
	if err != nil {
		return err
	}
	b.row("second backup of the unchanged store", fmt.Sprintf("%.2f s, %.2f MB sent", second.Took.Seconds(), float64(second.Sent)/1e6), "2 s, 1 MB")
	return nil
}

func rate(bytes int64, took time.Duration) float64 { return float64(bytes) / 1e6 / took.Seconds() }

// restores restores the named backup from its files, and then the latest point in time, which also
// replays part of the log.
func (b *backupBench) restores(ctx context.Context) error {
	url := "file://" + filepath.Join(b.o.Dir, "bucket")
	files, filesCPU, err := b.restore(ctx, url, "--at", "first")
	if err != nil {
		return err
	}
	b.o.RecordValue("restore", rate(b.size, files))
	b.row("restore from snapshot files", speed(b.size, files, filesCPU), "as fast as a full sync")
	if err := os.Mkdir(filepath.Join(b.o.Dir, "restored"), 0o755); err != nil {
		return err
	}
	one, _, err := b.restore(ctx, url, "--at", "first", "--into", b.node.Addr(), "--key", fmt.Sprintf("key:%012d", b.o.Records/2), "--prefix", "back:")
	if err != nil {
		return err
	}
	b.o.RecordValue("key", one.Seconds())
	b.row("restore of one key from a named backup", fmt.Sprintf("%.1f s", one.Seconds()), "1 s")
	written := min(b.o.Records, 1_000_000)
	harness.Progress("writing %d records again", written)
	from, err := harness.InfoNumber(b.node, "replication", "master_repl_offset")
	if err != nil {
		return err
	}
	if _, err := harness.RecordLoader(b.node, written, b.o.RecordSize).Run(ctx); err != nil {
		return err
	}
	to, err := harness.InfoNumber(b.node, "replication", "master_repl_offset")
	if err != nil {
		return err
	}
	if err := b.node.Stop(time.Minute); err != nil { // archives the rest of the log
		return err
	}
	all, allCPU, err := b.restore(ctx, url)
	if err != nil {
		return err
	}
	b.o.RecordValue("recovery", rate(b.size+to-from, all))
	b.row("point-in-time recovery: log replay after the snapshot", speed(to-from, all-files, allCPU-filesCPU), "80 MB/s")
	return os.RemoveAll(filepath.Join(b.o.Dir, "bucket"))
}

// restore runs "cairn restore" and removes its output.
func (b *backupBench) restore(ctx context.Context, url string, args ...string) (took, cpu time.Duration, err error) {
	harness.Progress("restoring %v", args)
	dir := filepath.Join(b.o.Dir, "restored")
	cmd := exec.CommandContext(ctx, b.binary, append([]string{"restore", url, dir, "--identity", b.identity}, args...)...)
	began := time.Now()
	out, err := cmd.CombinedOutput()
	if err != nil {
		return 0, 0, fmt.Errorf("cairn restore: %w\n%s", err, out)
	}
	return time.Since(began), cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), os.RemoveAll(dir)
}

// clientLatency measures client latency during and between snapshots at the default bandwidth
// limit.
func (b *backupBench) clientLatency(ctx context.Context) error {
	dir, url, err := b.makeDir("throttled")
	if err != nil {
		return err
	}
	if err := b.restart(url, "--backup-max-bandwidth", strconv.Itoa(snapshotBandwidth)); err != nil {
		return err
	}
	s := &snapshotImpact{node: b.node, bucket: dir}
	for range 2 {
		if err := s.round(ctx, b); err != nil {
			return err
		}
	}
	b.row(fmt.Sprintf("client p99 during a backup at %.0f MB/s (limit %.0f) / without one", harness.Median(s.rates), snapshotBandwidth/1e6),
		fmt.Sprintf("%.2f / %.2f ms, %.2f times", harness.Median(s.p99[1]), harness.Median(s.p99[0]), s.slowdown()), "1.5 times")
	if err := b.restart(""); err != nil { // stop writing to dir
		return err
	}
	return os.RemoveAll(dir)
}

// toServer compares a backup to S3 with a plain upload of the same files by the same client.
func (b *backupBench) toServer(ctx context.Context) error {
	if b.server == nil {
		return nil
	}
	if err := b.node.Stop(time.Minute); err != nil {
		return err
	}
	sent, took, err := b.upload(ctx)
	if err != nil {
		return err
	}
	plain := rate(sent, took)
	if err := b.restart(b.server.URL(), "--backup-max-bandwidth", "0"); err != nil {
		return err
	}
	before, err := b.node.Usage()
	if err != nil {
		return err
	}
	r, err := b.backup(ctx, "s3")
	if err != nil {
		return err
	}
	after, err := b.node.Usage()
	if err != nil {
		return err
	}
	limit, err := harness.InfoNumber(b.node, "engine", "engine_memory_limit")
	if err != nil {
		return err
	}
	b.row("first backup, to versitygw on the same disk / a plain upload of the same files",
		fmt.Sprintf("%.0f / %.0f MB/s, ratio %.2f", rate(r.Bytes, r.Took), plain, rate(r.Bytes, r.Took)/plain), "0.7")
	b.row("peak RSS of the node before / after the backup, and its configured memory limit", fmt.Sprintf("%d / %d, %d MiB", before.PeakRSS>>20, after.PeakRSS>>20, limit>>20), "within the limit")
	return b.restart("")
}

// upload uploads the store's files unmodified and then deletes the copies.
func (b *backupBench) upload(ctx context.Context) (sent int64, took time.Duration, err error) {
	store := filepath.Join(b.node.Dir, harness.StoreDir)
	entries, err := os.ReadDir(store)
	if err != nil {
		return 0, 0, err
	}
	target, err := bucket.Open(b.server.URL(), bucket.Options{RetryTimeout: time.Minute})
	if err != nil {
		return 0, 0, err
	}
	harness.Progress("uploading the store's files")
	var names []string
	began := time.Now()
	g, inner := errgroup.WithContext(ctx)
	g.SetLimit(uploads)
	for _, e := range entries {
		info, err := e.Info()
		if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
			continue
		}
		name := "plain/" + e.Name()
		names = append(names, name)
		sent += info.Size()
		g.Go(func() error {
			f, err := os.Open(filepath.Join(store, e.Name()))
			if err != nil {
				return err
			}
			defer f.Close()
			_, err = target.Put(inner, name, f, info.Size())
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return 0, 0, err
	}
	took = time.Since(began)
	return sent, took, target.Delete(ctx, names...)
}
