package search

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/query"
	"github.com/cairndb/cairn/engine/search/source"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
)

// fixture is a store with the index "i". Its clock does not advance, and expired keys are not
// deleted.
type fixture struct {
	t             testing.TB
	store         *engine.Store
	indexes       *index.Manager
	shard         *Shard
	limits        Limits
	now           atomic.Int64
	shardRequests int // requests that gather has sent to the shards
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newFixture(t testing.TB, segmentDocs int) *fixture {
	f := &fixture{t: t, limits: Limits{CacheBytes: 8 << 20}}
	f.now.Store(1_000_000)
	var err error
	f.store, err = engine.Open("data", engine.Options{
		FS: vfs.NewMem(), CacheBytes: 16 << 20, MemTableBytes: 1 << 20, FreeSpaceReserve: 1,
		ExpireFields: types.ExpireFields, Now: func() time.Time { return time.UnixMilli(f.now.Load()) },
	})
	must(t, err)
	t.Cleanup(func() { must(t, f.store.Close()) })
	f.store.SetActiveExpire(false)
	f.indexes, err = index.Open(f.store, index.Options{SegmentDocs: segmentDocs, DocumentMemory: 8 << 20})
	must(t, err)
	t.Cleanup(func() { must(t, f.indexes.Close()) })
	f.shard = NewShard(f.store, f.indexes, func() Limits { return f.limits })
	t.Cleanup(func() {
		if n := f.shard.running.Load() + f.shard.preserved.Load(); n != 0 {
			t.Errorf("finished queries hold %d bytes", n)
		}
	})
	return f
}

// reopenIndexes loads the indexes from their files, as a restart does.
func (f *fixture) reopenIndexes() {
	must(f.t, f.indexes.Close())
	var err error
	f.indexes, err = index.Open(f.store, index.Options{DocumentMemory: 8 << 20})
	must(f.t, err)
	f.shard = NewShard(f.store, f.indexes, func() Limits { return f.limits })
}

// create defines the index.
func (f *fixture) create(args []string) {
	_, err := f.indexes.Put(f.t.Context(), index.Entry{Name: "i", Version: index.Version{Counter: 1}, Args: args})
	must(f.t, err)
	must(f.t, f.indexes.AwaitBuilt(f.t.Context(), 0, "i", index.AllFields))
}

func declare(t testing.TB, definition string) *fixture {
	f := newFixture(t, 3)
	f.create(strings.Fields(definition))
	return f
}

// update runs fn without waiting for a sync.
func (f *fixture) update(name string, fn func(t *engine.Txn, k engine.Key) error) error {
	t, k := f.store.NewTxn(), f.store.Key(name)
	t.Lock([]uint16{k.Slot}, true)
	if err := fn(t, k); err != nil {
		t.Discard()
		return err
	}
	return t.Commit()
}

func (f *fixture) write(args ...string) {
	f.t.Helper()
	must(f.t, f.update(args[1], func(t *engine.Txn, k engine.Key) error { return apply(t, k, args) }))
}

// apply runs a command of searchtest.Workload.Write, unless the key has another type.
func apply(t *engine.Txn, k engine.Key, args []string) (err error) {
	switch args[0] {
	case "DEL":
		_, err = t.Delete(k)
	case "SET":
		err = types.SetString(t, k, []byte(args[2]), 0)
	case "JSON.SET":
		err = setJSON(t, k, args[3])
	default:
		err = changeHash(t, k, args)
	}
	if errors.Is(err, types.ErrWrongType) {
		return nil
	}
	return err
}

func setJSON(t *engine.Txn, k engine.Key, text string) error {
	v, err := json.Parse([]byte(text))
	if err != nil {
		return err
	}
	d, err := document.Open(t, k)
	if err != nil {
		return err
	}
	return errors.Join(d.Set(nil, v), d.Save())
}

func changeHash(t *engine.Txn, k engine.Key, args []string) error {
	h, err := types.OpenHash(t, k)
	for i := 2; err == nil && i < len(args); i += 2 {
		if args[0] == "HDEL" {
			_, err = h.Delete([]byte(args[i]))
		} else {
			_, err = h.Set([]byte(args[i]), []byte(args[i+1]), false)
		}
	}
	if err != nil {
		return err
	}
	return h.Save()
}

func request(text string) *Request {
	return &Request{
		Index: "i", Text: text, Options: query.Options{Dialect: 2, Slop: -1},
		Limit: 10, Load: &source.Selection{All: true},
	}
}

func (f *fixture) search(r *Request) *Result {
	f.t.Helper()
	res, err := f.gather(nil, r, 1)
	must(f.t, err)
	return res
}

// gather divides the slots among several shards, which are all the same store.
func (f *fixture) gather(t *engine.Txn, r *Request, shards int) (*Result, error) {
	return Gather(f.t.Context(), r, shards, func(ctx context.Context, r *Request) ([]*Result, error) {
		return f.queryShards(ctx, t, r, shards)
	})
}

func (f *fixture) queryShards(ctx context.Context, t *engine.Txn, r *Request, shards int) (parts []*Result, err error) {
	f.shardRequests++
	if shards == 1 {
		res, err := f.shard.Search(ctx, t, r)
		return []*Result{res}, err
	}
	for i := range shards {
		own := transfer(f.t, r)
		own.Slots = new(index.SlotSet)
		for slot := i; slot < keys.Slots; slot += shards {
			own.Slots.Add(uint16(slot))
		}
		res, err := f.shard.Search(ctx, t, own)
		if err != nil {
			return nil, err
		}
		parts = append(parts, transfer(f.t, res))
	}
	return parts, nil
}

// transfer returns v as another node would receive it, after encoding and decoding.
func transfer[T any](t testing.TB, v *T) *T {
	var buf bytes.Buffer
	must(t, gob.NewEncoder(&buf).Encode(v))
	received := new(T)
	must(t, gob.NewDecoder(&buf).Decode(received))
	return received
}
