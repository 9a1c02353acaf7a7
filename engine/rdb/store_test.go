package rdb

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/soak"
)

// scratchStore stores payloads in a private store and dumps them again.
type scratchStore struct {
	t   *testing.T
	s   *engine.Store
	txn *engine.Txn
	key engine.Key
}

func newScratchStore(t *testing.T) *scratchStore {
	t.Helper()
	s, err := engine.Open("d", engine.Options{FS: vfs.NewMem(), CacheBytes: 4 << 20, RecordCacheBytes: -1, MemTableBytes: 1 << 20, FreeSpaceReserve: 1})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return &scratchStore{t, s, s.NewTxn(), engine.Key{Slot: keys.Slot([]byte("k")), Name: []byte("k")}}
}

// store stores v at the key.
func (p *scratchStore) store(v *Value) error {
	p.txn.Lock([]uint16{p.key.Slot}, true)
	if err := Store(p.txn, p.key, v, 0); err != nil {
		p.txn.Discard()
		return err
	}
	return p.txn.Commit()
}

func (p *scratchStore) dump(limit int64) ([]byte, error) {
	p.txn.Lock([]uint16{p.key.Slot}, false)
	defer p.txn.Discard()
	rec, found, err := p.txn.Get(p.key)
	if err != nil || !found {
		p.t.Fatal(found, err)
	}
	return Dump(nil, p.txn, p.key, rec, limit)
}

// roundTrip restores a payload in Cairn, dumps it, restores that in Redis, and checks Redis's
// value.
func roundTrip(t *testing.T, p *scratchStore, redis *wire.Conn, name, payload, want string) {
	t.Helper()
	v, err := Load([]byte(payload), maxLen)
	if err == nil {
		err = p.store(&v)
	}
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return
	}
	ours, err := p.dump(maxLen)
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return
	}
	again, err := Load(ours, maxLen)
	if err != nil {
		t.Errorf("%s: failed to load the dumped payload: %v", name, err)
		return
	}
	if got, err := render(&again); err != nil || got != want {
		t.Errorf("%s: %v, dumped\n%.1000s\nwant\n%.1000s", name, err, got, want)
	}
	if ours[0] == kindHashExpiring {
		return // Redis 7.0 cannot read it
	}
	if _, err := redis.Must("RESTORE", "k", "0", string(ours), "REPLACE"); err != nil {
		t.Errorf("%s: Redis returned %v", name, err)
	} else if got := renderFromServer(t, redis, "k"); got != want {
		t.Errorf("%s: Redis loaded\n%.1000s\nwant\n%.1000s", name, got, want)
	}
	if _, err := p.dump(int64(len(ours)) - 1); !errors.Is(err, ErrTooLarge) {
		t.Errorf("%s: dump over the limit: got %v, want ErrTooLarge", name, err)
	}
}

// TestFormsAreStored passes each encoding through Cairn to Redis.
func TestFormsAreStored(t *testing.T) {
	t.Parallel()
	redis, p := dialRedis(t), newScratchStore(t)
	for _, c := range append(oldForms, newForms...) {
		payload := appendFooter([]byte(c.body), 0, Version)
		roundTrip(t, p, redis, c.name, string(payload), c.want)
	}
}

// TestRedisValues passes Redis's dumps, in each encoding, through Cairn and back.
func TestRedisValues(t *testing.T) {
	t.Parallel()
	redis, p := dialRedis(t), newScratchStore(t)
	long := strings.Repeat("long", 50)
	for _, c := range []struct{ encoding, make string }{
		{"quicklist", "RPUSH k a 1 -5000 300 70000 9223372036854775807 01 " + long},
		{"quicklist", "EVAL for|i=1,3000|do|redis.call('rpush','k',string.rep(i,i%20))|end 0"},
		{"listpack", "HSET k a 1 2 b c " + strings.Repeat("v", 64)},
		{"hashtable", "HSET k a 1 2 b c " + long},
		{"hashtable", "EVAL for|i=1,3000|do|redis.call('hset','k','f'..i,i)|end 0"},
		{"intset", "SADD k 5 -3 70000"},
		{"intset", "SADD k 9223372036854775807 -9223372036854775808 0"},
		{"hashtable", "SADD k a 1 01 " + long},
		{"hashtable", "EVAL for|i=1,3000|do|redis.call('sadd','k',i)|end 0"},
		{"listpack", "ZADD k 1 a -0.1 b inf c -inf d 1e300 e 17 1"},
		{"skiplist", "ZADD k 1 a -0.1 b inf c -inf d -0 e 1.7976931348623157e308 " + long},
		{"skiplist", "ZADD k -5 " + long + " -0 d"},
		{"skiplist", "EVAL for|i=1,3000|do|redis.call('zadd','k',i/3,i)|end 0"},
		{"stream", "XADD k 5-1 f v g 2"},
		{"stream", "EVAL for|i=1,500|do|redis.call('xadd','k',i..'-'..i%3,'f',i,i%7==0|and|'h'|or|'g','v')|end|redis.call('xdel','k','3-0','500-2')|redis.call('xgroup','create','k','one','10-0')|redis.call('xgroup','create','k','two','0','entriesread','0')" +
			"|redis.call('xreadgroup','group','one','alice','count','50','streams','k','>')|redis.call('xreadgroup','group','one','bob','count','20','streams','k','>')|redis.call('xgroup','createconsumer','k','two','carol')|redis.call('xack','k','one','12-0') 0"},
		{"stream", "EVAL redis.call('xadd','k','7-7','f','v')|redis.call('xdel','k','7-7')|redis.call('xgroup','create','k','g','$') 0"},
	} {
		args := strings.Fields(c.make)
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "|", " ")
		}
		for _, cmd := range [][]string{{"DEL", "k"}, args} {
			if _, err := redis.Must(cmd...); err != nil {
				t.Fatal(err)
			}
		}
		encoding, err := redis.Must("OBJECT", "ENCODING", "k")
		if err != nil || encoding.Text != c.encoding {
			t.Errorf("%.60s: unexpected encoding %s, %v", c.make, encoding.Text, err)
		}
		theirs, err := redis.Must("DUMP", "k")
		if err != nil {
			t.Fatal(err)
		}
		roundTrip(t, p, redis, c.encoding+" "+c.make[:10], theirs.Text, renderFromServer(t, redis, "k"))
	}
}

// TestDuplicates checks that a collection with a duplicate element is rejected.
func TestDuplicates(t *testing.T) {
	t.Parallel()
	p := newScratchStore(t)
	for name, body := range map[string]string{
		"hash":                "\x04\x02\x01a\x01x\x01a\x01x",
		"hash, listpack":      "\x10" + blob(listpackOfTexts("a", "1", "a", "2")),
		"hash, zipmap":        "\x09" + blob("\x02\x01a\x01\x00x\x01a\x01\x00y\xff"),
		"set":                 "\x02\x02\x01a\x01a",
		"sorted set":          "\x05\x02\x01a" + double(1) + "\x01a" + double(2),
		"sorted set, ziplist": "\x0c" + blob(ziplistOf(zlString("a"), "\xf1", zlString("a"), "\xf1")),
	} {
		v, err := Load(appendFooter([]byte(body), 0, Version), maxLen)
		if err != nil {
			t.Fatal(name, err)
		}
		if err := p.store(&v); !errors.Is(err, ErrFormat) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestLargeCollections checks that elements written in bulk, and those after the first batch,
// round-trip unchanged. Duplicates must also be rejected in bulk.
func TestLargeCollections(t *testing.T) {
	t.Parallel()
	for kind, behind := range map[byte]func(i int) string{
		kindSet:   func(int) string { return "" },
		kindHash:  func(i int) string { return blob(fmt.Sprint("value", i)) },
		kindZSet2: func(i int) string { return double(float64(i % 1000)) },
	} {
		for _, n := range []int{2 * types.BulkThreshold, maxBatch + 20_000} {
			if n > maxBatch && kind != kindSet && !soak.Enabled {
				continue
			}
			size := 0
			load := func(last int) (v Value) {
				body := appendLength([]byte{kind}, uint64(n))
				for i := range n - 1 {
					body = append(body, blob(fmt.Sprint("name", i))+behind(i)...)
				}
				body = appendFooter(append(body, blob(fmt.Sprint("name", last))+behind(n)...), 0, Version)
				v, err := Load(body, 1<<30)
				size = len(body)
				if err != nil {
					t.Fatal(err)
				}
				return v
			}
			p, v := newScratchStore(t), load(n)
			p.txn.WriteInParts(engine.PartBytes)
			p.txn.Lock([]uint16{p.key.Slot}, true)
			err := Store(p.txn, p.key, &v, 0)
			held, _ := p.txn.Size()
			if err = cmp.Or(err, p.txn.Commit()); err != nil || held > 10_000 {
				t.Fatalf("encoding %d with %d elements: %d writes were not committed in parts; %v", kind, n, held, err)
			}
			dumped, err := p.dump(1 << 30)
			if n > maxBatch { // comparing all elements would take seconds
				if err != nil || len(dumped) != size {
					t.Errorf("encoding %d: %d bytes were dumped as %d; %v", kind, size, len(dumped), err)
				}
				continue
			}
			again, failed := Load(dumped, 1<<30)
			want, _ := render(&v)
			if got, _ := render(&again); got != want || err != nil || failed != nil {
				t.Errorf("encoding %d with %d elements does not round-trip: %v, %v", kind, n, err, failed)
			}
			twice := load(7)
			if err := p.store(&twice); !errors.Is(err, ErrFormat) {
				t.Errorf("encoding %d with %d elements and a duplicate: got %v, want ErrFormat", kind, n, err)
			}
		}
	}
}
