package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/throttle"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// maxDumpSize is the size of the largest value that is read atomically, with one DUMP.
	maxDumpSize = 8 << 20
	// valueRate limits the bytes per second that a throttled export reads outside of the scan.
	valueRate = 64 << 20
)

// Live exports the matching keys of a running node or cluster, as they were at one instant. If the
// source cannot provide a snapshot, it scans the keys, and fails if they change meanwhile.
func Live(ctx context.Context, e wire.Endpoint, o Options, out io.Writer) (Result, error) {
	client, err := keytool.Open(ctx, e)
	if err != nil {
		return Result{}, err
	}
	defer client.Close()
	client.Logf = o.Logf
	if err := remote.With(ctx, e.Dial, e.Addr, func(conn *wire.Conn) error { return checkSynced(conn, e.Addr) }); err != nil {
		return Result{}, err
	}
	return run(ctx, o, out, func(s *sink) error {
		if err := s.liveDefinitions(ctx, e); err != nil {
			return err
		}
		if err := s.checkDefinitions(); err != nil {
			return err
		}
		if o.Losses.Accepts(loss.NoSnapshot) {
			return s.scan(ctx, client, s.emit)
		}
		err := s.snapshot(ctx, e)
		if why, ok := errors.AsType[noSnapshotError](err); ok {
			return s.scanUnchanged(ctx, client, why)
		}
		return err
	})
}

func (o *Options) keyRate() int64 { return max(cmp.Or(o.Rate, keytool.DefaultRate), 0) }

// scanUnchanged scans the keys twice, and fails unless both scans find the same records.
func (s *sink) scanUnchanged(ctx context.Context, client *keytool.Client, why error) error {
	var sum uint64 // independent of the order of the keys
	var text []byte
	seed := maphash.MakeSeed()
	hash := func(r *record.Record) uint64 {
		text = r.AppendJSON(text[:0])
		return maphash.Bytes(seed, text)
	}
	err := s.scan(ctx, client, func(r *record.Record) error {
		sum += hash(r)
		return s.emit(r)
	})
	if err != nil {
		return err
	}
	second := &sink{Options: s.Options, table: s.table}
	err = second.scan(ctx, client, func(r *record.Record) error {
		sum -= hash(r)
		return nil
	})
	if err != nil || sum == 0 {
		return err
	}
	return s.Losses.Check(loss.NoSnapshot, "keys changed during the export, which is not a snapshot (%v)", why)
}

// scan passes each key that exists throughout to emit once, with the value that it had at some time
// during the scan. It continues across failovers and slot migrations.
func (s *sink) scan(ctx context.Context, client *keytool.Client, emit func(*record.Record) error) (err error) {
	// Requested databases are not filtered, so that a missing or forbidden one is an error.
	dbs := slices.Compact(slices.Sorted(slices.Values(s.Databases)))
	if len(dbs) == 0 {
		if dbs, s.result.DeniedDatabases, err = client.Databases(ctx); err != nil {
			return err
		}
	}
	r := newLiveReader(client, s.Format, s.Rate >= 0, emit)
	for _, db := range dbs {
		selection := keytool.Selection{DB: db, Match: s.Match, Rate: s.keyRate()}
		if s.Scanned != nil {
			selection.Progress = func(done, total int64) { s.Scanned(db, done, total) }
		}
		denied, err := client.Scan(ctx, keytool.ScanOptions{Selection: selection, Payloads: true}, func(b keytool.Batch) error {
			for _, k := range b.Keys {
				if keys.IsStaging(k.Name) || s.skips(k.Name, k.Type) {
					continue
				}
				if err := r.key(ctx, db, k); err != nil {
					return err
				}
			}
			return nil
		})
		s.result.Denied += denied
		if s.result.Changed = r.changed; err != nil {
			return err
		}
	}
	return nil
}

// checkSynced rejects a standalone replica that has yet to receive its primary's data. Its export
// would succeed, and replace the previous one with an empty file.
func checkSynced(conn *wire.Conn, addr string) error {
	info, err := conn.Info("default")
	if wire.IsReply(err, "") { // the user may not run INFO
		return nil
	}
	if err != nil || info["cluster_enabled"] == "1" || info["master_link_status"] != "down" {
		return err
	}
	if used, err := conn.Databases(); err != nil || len(used) > 0 {
		return err
	}
	return fmt.Errorf("%s is a replica that has not synchronized with its primary: wait for that, or use the primary", addr)
}

// readIndexes adds the indexes that the user can see.
func (s *sink) readIndexes(conn *wire.Conn) error {
	all, err := indexdef.List(conn)
	all = slices.DeleteFunc(all, func(d indexdef.Definition) bool { return !s.hasDatabase(d.DB) })
	defer s.addIndexes(all) // with as much of each definition as could be read
	if err != nil || !s.Definitions && s.table == nil {
		return err
	}
	listsAliases, err := indexdef.FetchAll(conn, all)
	if err != nil {
		return err
	}
	for i := range all {
		if d := &all[i]; d.Err != nil {
			return fmt.Errorf("%s: %w", d, d.Err)
		}
	}
	if !listsAliases {
		return errors.New("the server rejects FT.ALIASLIST")
	}
	return nil
}

// LiveKey is like Key for a running node or cluster.
func LiveKey(ctx context.Context, e wire.Endpoint, db int, name string, emit func(*record.Record) error) (found bool, err error) {
	client, err := keytool.Open(ctx, e)
	if err != nil {
		return false, err
	}
	defer client.Close()
	r := newLiveReader(client, record.JSONL, false, func(r *record.Record) error {
		found = true
		return emit(r)
	})
	v := &liveValue{liveReader: r, db: db, key: name}
	var replies [3]wire.Value
	for i, args := range [][]string{{"TYPE", name}, {"PEXPIRETIME", name}, {"MEMORY", "USAGE", name}} {
		if replies[i], err = v.do(ctx, args...); err != nil {
			return false, err
		}
	}
	if replies[0].Text == "none" {
		return false, nil
	}
	err = r.key(ctx, db, keytool.Key{Name: name, Type: replies[0].Text, ExpireAt: max(replies[1].Int(), 0), Bytes: replies[2].Int()})
	return found, err
}

// liveReader converts the keys of running nodes to records.
type liveReader struct {
	client      *keytool.Client
	throttle    *throttle.Throttle
	partSize    int
	maxDumpSize int64
	emit        func(*record.Record) error
	changed     []record.Name
}

func newLiveReader(client *keytool.Client, format record.Format, throttled bool, emit func(*record.Record) error) *liveReader {
	rate := int64(0)
	if throttled {
		rate = valueRate
	}
	return &liveReader{
		client: client, throttle: throttle.New(func() int64 { return rate }),
		partSize: format.PartSize(), maxDumpSize: maxDumpSize, emit: emit,
	}
}

// key emits the records of a key, or nothing if it has been deleted since the scan.
func (r *liveReader) key(ctx context.Context, db int, k keytool.Key) (err error) {
	head := record.Record{DB: db, Key: k.Name, Type: k.Type, ExpireAt: k.ExpireAt}
	if k.Payload != "" {
		err = emitPayload(head, []byte(k.Payload), r.partSize, r.emit)
	} else {
		err = r.fetch(ctx, head, k.Bytes)
	}
	if err != nil {
		return fmt.Errorf("key %s: %w", textfile.Quote(k.Name), err)
	}
	return nil
}

// fetch reads a value that the scan did not return. size is its stored size.
func (r *liveReader) fetch(ctx context.Context, head record.Record, size int64) error {
	v := &liveValue{liveReader: r, db: head.DB, key: head.Key, size: size}
	if head.Type == record.TypeString { // a sparse bitmap is longer than its stored size
		n, err := v.do(ctx, "STRLEN", v.key)
		if err != nil && !wire.IsReply(err, "WRONGTYPE") {
			return err
		}
		v.size = n.Int()
	}
	if pager, ok := pagers[head.Type]; ok && v.size > r.maxDumpSize {
		if whole, err := v.needsDump(ctx, head.Type); err != nil {
			return err
		} else if !whole {
			return v.inPages(ctx, head, pager)
		}
	}
	if t := datatype.ByName[head.Type]; t != nil && t.Whole != "" && v.size > r.maxDumpSize {
		if err := v.streamed(ctx, head, t.Whole); !errors.Is(err, errReplaced) {
			return err
		}
	}
	payload, err := v.do(ctx, "DUMP", v.key)
	if err != nil || payload.Null {
		return err
	}
	if err := v.updateExpiry(ctx, &head); err != nil {
		return err
	}
	return emitPayload(head, []byte(payload.Text), r.partSize, r.emit)
}

// updateExpiry reads the expiry again, because the expiry from the scan may belong to an earlier
// value.
func (v *liveValue) updateExpiry(ctx context.Context, head *record.Record) error {
	switch at, err := v.do(ctx, "PEXPIRETIME", v.key); {
	case wire.IsReply(err, "NOPERM"):
	case err != nil:
		return err
	case at.Int() != missing:
		head.ExpireAt = max(at.Int(), 0)
	}
	return nil
}

// emitPayload emits the records of a value from its DUMP payload.
func emitPayload(head record.Record, p []byte, partSize int, emit func(*record.Record) error) error {
	v, err := rdb.Open(p, max(maxDump, int64(len(p))))
	if err != nil {
		return err
	}
	head.Type = types.TypeName(v.Type) // the key may have been replaced since the scan
	b := record.NewBuilder(head, partSize, emit)
	if readable, ok := readableTypes[head.Type]; ok {
		err = readable.serialized(&v, b)
	} else if err = v.Visit(b); errors.Is(err, rdb.ErrOpaque) {
		_, err = b.Write(p)
	}
	if err != nil {
		return err
	}
	return b.End()
}
