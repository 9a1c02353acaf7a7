package namedbackup

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/replication/backup"
	"github.com/cairndb/cairn/server/wire"
)

const (
	storagePollInterval = time.Second
	// storageNoticeInterval is how often an unchanged reason for waiting is repeated.
	storageNoticeInterval = 15 * time.Second
)

// storageStalledError ends a named backup whose storage keeps failing.
type storageStalledError struct {
	addr, cause string
	after       time.Duration
}

func (e *storageStalledError) Error() string {
	return fmt.Sprintf("%s could not write to the backup storage for %v (--storage-timeout): %s", e.addr, e.after, e.cause)
}

// monitor shows the progress of a named backup and explains its delays. Nodes retry failed uploads
// indefinitely, so without the monitor a full or unreachable storage would look like a slow one.
type monitor struct {
	out     io.Writer
	dial    func(ctx context.Context, addr string) (*wire.Conn, error)
	timeout time.Duration // 0 waits indefinitely
	abort   context.CancelCauseFunc

	mu  sync.Mutex    // guards out and bar
	bar *progress.Bar // nil until the total size is known
}

// printf prints a line above the progress bar.
func (m *monitor) printf(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if line := fmt.Sprintf(format, args...); m.bar != nil {
		m.bar.Println(line)
	} else {
		fmt.Fprintln(m.out, line)
	}
}

// setProgress takes sizes in bytes.
func (m *monitor) setProgress(done, total int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.bar == nil {
		m.bar = progress.NewBar(m.out, "sending", "MiB", total>>20)
	}
	m.bar.Set(done >> 20)
}

// watch monitors the nodes' storage until stop is called, which also ends the progress bar.
func (m *monitor) watch(ctx context.Context, addrs ...string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	for _, addr := range addrs {
		wg.Go(func() { m.watchNode(ctx, addr) })
	}
	return func() {
		cancel()
		wg.Wait()
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.bar != nil {
			m.bar.End()
			m.bar = nil
		}
	}
}

func (m *monitor) watchNode(ctx context.Context, addr string) {
	stall := &storageStall{addr: addr, timeout: m.timeout}
	for wake.Sleep(ctx, storagePollInterval) == nil {
		sample, err := m.sample(ctx, addr)
		if err != nil {
			continue // the backup's own connection reports a node that is down
		}
		notice, err := stall.observe(time.Now(), sample)
		if err != nil {
			m.abort(err)
			return
		}
		if notice != "" {
			m.printf("%s", notice)
		}
	}
}

// storageSample is a node's view of its backup storage.
type storageSample struct {
	lastError string
	behind    bool   // the log archive is late, or the snapshot's uploads are being retried
	position  string // changes whenever an upload completes
}

func (m *monitor) sample(ctx context.Context, addr string) (storageSample, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // closes the connection
	conn, err := m.dial(ctx, addr)
	if err != nil {
		return storageSample{}, err
	}
	v, err := conn.Must("INFO", "backup")
	if err != nil {
		return storageSample{}, err
	}
	info := wire.Fields(v.Text)
	job, err := readJobStatus(conn)
	sample := storageSample{lastError: info["backup_last_error"], position: job["bytes-sent"]}
	if state := info["backup_state"]; state != backup.StateOK && state != backup.StateOff {
		sample.behind = true
		sample.position += " " + info["backup_archived_offset"]
	}
	// A snapshot can stall while the log archive is current: on a replica, or if the storage
	// rejects only large objects.
	sample.behind = sample.behind || job["state"] == backup.JobSnapshot && job["error"] != ""
	return sample, err
}

// storageStall decides from one node's samples when to report a delay and when to give up.
type storageStall struct {
	addr    string
	timeout time.Duration

	position string
	progress time.Time // when position last changed
	failing  time.Time // since when there has been an error and no progress; zero if not
	noticed  time.Time
	hadError bool // at the last notice
}

func (s *storageStall) observe(now time.Time, sample storageSample) (notice string, err error) {
	if sample.position != s.position {
		s.position, s.progress, s.failing = sample.position, now, time.Time{}
	}
	hasError := sample.lastError != ""
	if !hasError {
		s.failing = time.Time{}
	} else if s.failing.IsZero() {
		s.failing = now
	}
	switch {
	// Do not give up because of an error alone: it may come from pruning, which does not block
	// backups.
	case hasError && sample.behind && s.timeout > 0 && now.Sub(s.failing) >= s.timeout:
		return "", &storageStalledError{s.addr, sample.lastError, s.timeout}
	case now.Sub(s.noticed) < storageNoticeInterval && (s.hadError || !hasError):
		return "", nil
	case hasError:
		notice = fmt.Sprintf("waiting for the backup storage; %s reports: %s", s.addr, sample.lastError)
	case now.Sub(s.progress) >= storageNoticeInterval && sample.behind:
		notice = fmt.Sprintf("waiting for the backup storage; %s has completed no upload for %v", s.addr, now.Sub(s.progress).Round(time.Second))
	default:
		return "", nil
	}
	s.noticed, s.hadError = now, hasError
	return notice, nil
}
