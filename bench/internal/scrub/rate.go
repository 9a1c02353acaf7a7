package scrub

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// rate compares an unthrottled scrub with pg_checksums on a database of about the same size.
func (b *bench) rate(ctx context.Context) error {
	n, stop, err := b.startLoaded(ctx, b.cairn)
	if err != nil {
		return err
	}
	defer stop()
	if b.pgChecksums == "" {
		reportMissing("pg_checksums")
		rate, err := scrubRate(ctx, n)
		if err == nil {
			row("unthrottled scrub, MB/s", "%.0f", rate)
		}
		return err
	}
	// PostgreSQL's user has no access to b.Dir.
	dir, err := os.MkdirTemp(filepath.Dir(b.Dir), "cairn-bench-postgres")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	p, size := postgres{bin: filepath.Dir(b.pgChecksums), dir: dir}, harness.StoreBytes(n.Dir)
	if err := p.create(ctx, size); err != nil {
		return err
	}
	rates, ratios, err := paired(b.Rounds, func(side int) (float64, error) {
		if side == 0 {
			return scrubRate(ctx, n)
		}
		return p.checkRate(ctx)
	})
	if err == nil {
		row(fmt.Sprintf("verifying %d MB, MB/s: unthrottled scrub / `pg_checksums --check`", size/1e6),
			"%.0f / %.0f, ratio %s", rates[0], rates[1], spread(ratios))
	}
	return err
}

// diskRate returns MB/s, provided that nearly all verified bytes were read from the disk.
func diskRate(verified, fromDisk int64, took time.Duration) (float64, error) {
	if verified == 0 || fromDisk < verified*9/10 {
		return 0, fmt.Errorf("verified %d bytes, but read %d from the disk", verified, fromDisk)
	}
	return float64(verified) / 1e6 / took.Seconds(), nil
}

func scrubRate(ctx context.Context, n *testnode.Node) (float64, error) {
	counters := func() (verified, fromDisk int64, err error) {
		verified, err = harness.InfoNumber(n, "engine", "scrub_read_bytes")
		usage, usageErr := n.Usage()
		return verified, usage.Read, errors.Join(err, usageErr)
	}
	verifiedBefore, diskBefore, err := counters()
	if err := errors.Join(err, harness.EvictPageCache(n.Dir)); err != nil {
		return 0, err
	}
	began := time.Now()
	if _, err := do(n, "CAIRN.SCRUB", "START", "BANDWIDTH", "0"); err != nil {
		return 0, err
	}
	if err := awaitState(ctx, n, "idle"); err != nil {
		return 0, err
	}
	took := time.Since(began)
	verified, disk, err := counters()
	status, statusErr := do(n, "CAIRN.SCRUB", "STATUS")
	if err := errors.Join(err, statusErr); err != nil {
		return 0, err
	}
	if why := status.Field("last-error").Text; why != "" {
		return 0, fmt.Errorf("the pass is incomplete: %s", why)
	}
	return diskRate(verified-verifiedBefore, disk-diskBefore, took)
}

// postgres is a PostgreSQL database without a running server.
type postgres struct{ bin, dir string }

func (p postgres) run(ctx context.Context, input, program string, args ...string) (string, *os.ProcessState, error) {
	cmd := exec.CommandContext(ctx, filepath.Join(p.bin, program), args...)
	cmd.Dir, cmd.Stdin, cmd.Env = p.dir, strings.NewReader(input), append(os.Environ(), "PGDATA=data", "LC_ALL=C")
	harness.RunUnprivileged(cmd)
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", program, err, out)
	}
	return string(out), cmd.ProcessState, err
}

const (
	pageBytes   = 8192
	rowsPerPage = 8
)

func (p postgres) create(ctx context.Context, size int64) error {
	if err := harness.ChownUnprivileged(p.dir); err != nil {
		return err
	}
	if _, _, err := p.run(ctx, "", "initdb", "--data-checksums", "--no-sync"); err != nil {
		return err
	}
	// An unlogged table has page checksums too, and loads faster.
	statement := fmt.Sprintf("CREATE UNLOGGED TABLE t AS SELECT repeat(md5(i::text), 30) FROM generate_series(1, %d) i\n", size/pageBytes*rowsPerPage)
	_, _, err := p.run(ctx, statement, "postgres", "--single", "-F", "-c", "exit_on_error=on", "postgres")
	return err
}

func (p postgres) checkRate(ctx context.Context) (float64, error) {
	if err := harness.EvictPageCache(p.dir); err != nil {
		return 0, err
	}
	began := time.Now()
	out, state, err := p.run(ctx, "", "pg_checksums", "--check")
	if err != nil {
		return 0, err
	}
	took := time.Since(began)
	var pages int64
	_, count, _ := strings.Cut(out, "Blocks scanned:")
	if _, err := fmt.Sscan(count, &pages); err != nil {
		return 0, fmt.Errorf("pg_checksums printed %q", out)
	}
	const sectorBytes = 512
	return diskRate(pages*pageBytes, state.SysUsage().(*syscall.Rusage).Inblock*sectorBytes, took)
}
