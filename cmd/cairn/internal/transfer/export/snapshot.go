package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// snapshot exports the keys of one instant. If it returns a noSnapshotError, it has emitted
// nothing.
func (s *sink) snapshot(ctx context.Context, e wire.Endpoint) error {
	ctx, cancel := context.WithCancel(ctx) // closes the connections
	defer cancel()
	slot := -1
	if only, ok := keytool.OnlySlot(s.Match); ok {
		slot = int(only)
	}
	c := &cut{dial: e.Dial, request: s.snapshotRequest(slot), slot: slot, mayPause: true}
	defer c.close()
	const retryFor, quietRetry = time.Minute, 2 * time.Second
	logf := s.Logf
	retry := remote.Client{RetryFor: retryFor, Reroute: func(failure error, waited time.Duration) string {
		if waited > quietRetry && logf != nil {
			logf("%v; retrying for up to %v", failure, retryFor)
			logf = nil
		}
		return e.Addr
	}}
	_, err := retry.Do(ctx, e.Addr, remote.Idempotent, func(wire.Hop) (wire.Value, error) {
		err := asNoSnapshot(c.take(ctx, e.Addr))
		if errors.As(err, new(noSnapshotError)) {
			err = remote.Permanent(err)
		}
		return wire.Value{}, err
	})
	if err != nil {
		return err
	}
	r := &snapshotReader{sink: s, cut: c, migrated: map[dbKey]bool{}}
	for _, last := range []string{"barrier", "end"} {
		group, ctx := errgroup.WithContext(ctx)
		for _, shard := range c.shards {
			s.result.DeniedDatabases = s.result.DeniedDatabases || shard.restricted
			group.Go(func() error {
				defer shard.conn.CloseOnDone(ctx)()
				return r.read(shard, last)
			})
		}
		if err := group.Wait(); err != nil && !r.started {
			return asNoSnapshot(err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (s *sink) snapshotRequest(slot int) []string {
	types := ""
	if s.table != nil {
		types = record.TypeHash + "," + record.TypeJSON
	}
	request := []string{"CAIRN.KEYS", "SNAPSHOT", cmp.Or(s.Match, "*"), strconv.Itoa(slot), types, itoa(s.keyRate())}
	for _, db := range s.Databases {
		request = append(request, strconv.Itoa(db))
	}
	return request
}

type dbKey struct {
	db   int
	name string
}

// snapshotReader converts the frames of all shards to records; see keycmd/snapshot_send.go.
type snapshotReader struct {
	*sink
	cut *cut

	mu              sync.Mutex     // also guards the sink
	migrated        map[dbKey]bool // the keys of migrating slots that have been emitted
	examined, total int64
	started         bool // a shard has sent its first frame
}

// read reads a shard's frames up to the one named last.
func (r *snapshotReader) read(shard *cutShard, last string) error {
	if last == "barrier" {
		if err := errors.Join(shard.conn.SendRaw("READ\r\n"), shard.conn.Flush()); err != nil {
			return fmt.Errorf("%s: %w", shard.addr, err)
		}
	}
	large := largePayload{dir: r.TempDir}
	defer large.close()
	for {
		v, err := shard.conn.Receive()
		if err = cmp.Or(err, v.Err()); err != nil {
			return fmt.Errorf("%s stopped sending its snapshot: %w", shard.addr, err)
		}
		switch frame := v.Strings(); {
		case len(frame) == 6 && frame[0] == "key":
			head := record.Record{DB: int(v.Elems[1].Int()), Key: frame[2], Type: frame[3], ExpireAt: v.Elems[4].Int()}
			err = large.finish(frame[5], func(payload []byte) error { return r.key(shard, head, payload) })
		case len(frame) == 2 && frame[0] == "part":
			err = large.add(frame[1])
		case len(frame) == 2:
			r.count(frame[0], v.Elems[1].Int())
		case len(frame) != 1:
			err = errReply
		}
		if err != nil || v.Elems[0].Text == last {
			return err
		}
	}
}

func (r *snapshotReader) count(what string, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch what {
	case "total":
		r.total, r.started = r.total+n, true
	case "examined":
		if r.examined += n; r.Scanned != nil {
			r.Scanned(AllDatabases, min(r.examined, r.total), r.total)
		}
	case "end":
		r.result.Denied += n
	}
}

func (r *snapshotReader) key(shard *cutShard, head record.Record, payload []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	slot, k := keys.Slot([]byte(head.Key)), dbKey{head.DB, head.Key}
	if !shard.slots.Has(slot) || r.migrated[k] {
		return nil
	}
	if r.cut.migrating.Has(slot) {
		r.migrated[k] = true
	}
	if r.skips(head.Key, head.Type) {
		return nil
	}
	if err := emitPayload(head, payload, r.Format.PartSize(), r.emit); err != nil {
		return fmt.Errorf("key %s: %w", textfile.Quote(head.Key), err)
	}
	return nil
}

// largePayload collects the parts of a payload in a temporary file, which it maps into memory, so
// that the heap does not grow with the value.
type largePayload struct {
	dir  string
	file *os.File // nil before the first part
	size int
}

func (p *largePayload) add(part string) (err error) {
	if p.file == nil {
		if p.file, err = os.CreateTemp(p.dir, "cairn-export-*"); err == nil {
			_ = os.Remove(p.file.Name()) // frees the space even if the process is killed
		}
	}
	if err == nil {
		_, err = p.file.WriteString(part)
	}
	if p.size += len(part); err != nil {
		return fmt.Errorf("failed to save a large value in a temporary file (--scratch selects the directory): %w", err)
	}
	return nil
}

// finish adds the last part, and calls use with the payload.
func (p *largePayload) finish(part string, use func([]byte) error) error {
	if p.file == nil {
		return use([]byte(part))
	}
	defer p.close()
	if err := p.add(part); err != nil {
		return err
	}
	payload, err := syscall.Mmap(int(p.file.Fd()), 0, p.size, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		return os.NewSyscallError("mmap", err)
	}
	return errors.Join(use(payload), syscall.Munmap(payload))
}

func (p *largePayload) close() {
	if p.file != nil {
		_ = p.file.Close()
	}
	p.file, p.size = nil, 0
}
