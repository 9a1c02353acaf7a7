package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/tools/seeds"
)

// evalLoop returns a request that runs body, which has no spaces, for i from 1 to n. In body, r is
// redis.call and k is the key.
func evalLoop(n int, body string) string {
	return fmt.Sprintf("EVAL local~r,k=redis.call,KEYS[1];for~i=1,%d~do~%s~end 1 @", n, body)
}

// inMulti returns a transaction of the given commands, each of which ends with a newline.
func inMulti(commands string) string { return "MULTI\n" + commands + "EXEC" }

// writeCase lists requests that each run on a fresh copy of a value. Commands are separated by
// newlines, @ stands for the key, and ~ within a script for a space.
type writeCase struct {
	name, fill string
	limit      string // 4mb by default
	prepare    string // runs before each request, without the limit
	probe      string // reads state that the digest does not cover
	requests   []string
}

// check runs each request with and without a small memory limit, and compares the replies and the
// resulting values.
func (w writeCase) check(t *testing.T) {
	srv := start(t, setup{args: []string{"--notify-keyspace-events", "KEA"}})
	do(t, srv.dial(), "SUBSCRIBE __keyevent@0__:del")
	c := srv.dial()
	run := func(key, request string) (reply string) {
		for line := range strings.Lines(strings.ReplaceAll(request, "@", key)) {
			args := strings.Fields(line)
			if args[0] == "EVAL" {
				args[1] = strings.ReplaceAll(args[1], "~", " ")
			}
			v, err := c.Do(args...)
			if err != nil {
				t.Fatal(err)
			}
			if reply = v.String(); v.IsError() {
				t.Errorf("%.120q: %s", request, v)
			}
		}
		return reply
	}
	run("source", w.fill)
	for _, request := range w.requests {
		var results []string
		for _, limit := range []string{"1gb", cmp.Or(w.limit, "4mb")} {
			run("{k}", w.prepare)
			run("{k}", "COPY source @ REPLACE\nCONFIG SET maxmemory-clients "+limit)
			reply := run("{k}", request)
			run("", "CONFIG SET maxmemory-clients 1gb")
			results = append(results, fmt.Sprint(verifiedDigest(t, srv.node.Store, "{k}"), run("{k}", w.probe), reply))
		}
		if results[0] != results[1] {
			t.Errorf("%.120q: got %.200s, want %.200s", request, results[1], results[0])
		}
	}
	report, err := srv.node.Store.Check(t.Context())
	if err != nil || report.Err() != nil {
		t.Errorf("%v, %v", err, report)
	}
}

// verifiedDigest runs the verifier of a value's type, and returns the value's digest.
func verifiedDigest(t *testing.T, s *engine.Store, name string) string {
	k := engine.Key{Slot: keys.Slot([]byte(name)), Name: []byte(name)}
	var digest types.Digest
	err := s.View(func(txn *engine.Txn) error {
		rec, found, err := txn.Get(k)
		if !found {
			return err
		}
		if digest, err = types.DigestValue(txn, k); err != nil {
			return err
		}
		v, err := types.Verify(rec)
		if v == nil || err != nil {
			return err
		}
		size := uint64(0)
		scanned := txn.ScanSub(k.Slot, rec.ID, nil, func(sub, value []byte) bool {
			size += keys.SubBytes(sub, value)
			err = v.Sub(sub, value)
			return err == nil
		})
		if rec.Type == keys.TypeStream && size != rec.Bytes {
			t.Errorf("the stream has %d bytes, but records %d", size, rec.Bytes)
		}
		return cmp.Or(err, scanned, v.End())
	}, k)
	if err != nil {
		t.Error(err)
	}
	return fmt.Sprintf("%x", digest)
}

func TestRepeatedWritesFitInMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	for _, w := range []writeCase{
		{name: "bitmap", fill: "SETBIT @ 800000 1", requests: []string{
			inMulti(numbered("SETBIT @ %[1]d000 1\nSETBIT @other 100%03[1]d 0\nLPUSH @ wrong\n", 500)),
			inMulti(strings.Repeat(evalLoop(20, "r('setbit',k,i*30000,1)")+"\n", 50)),
			evalLoop(1000, "r('setrange',k,i*97,i);r('expire',k,1e6);r('persist',k)"),
			evalLoop(100, "r('bitop','not',k,k)"),
			"BITFIELD @" + numbered(" INCRBY u8 #%d 1", 1000),
		}},
		{name: "many chunks", fill: "SETBIT @ 16000000 1", requests: []string{
			inMulti(numbered("SETBIT @ %[1]d0000 1\nSETBIT @ %[1]d0001 1\nGETBIT @ %[1]d000\n", 900)),
			evalLoop(500, "r('setbit',k,i*131101%16e6,1)"),
			inMulti(numbered(evalLoop(10, "r('setbit',k,(i+10*%d)*131101%%16e6,1)")+"\n", 30)),
		}},
		{name: "many pages", fill: "BF.RESERVE @ 0.01 1500000", requests: []string{evalLoop(1000, "r('bf.add',k,i)")}},
		{name: "hash", fill: "HSET @ f " + strings.Repeat("v", 10_000), requests: []string{
			evalLoop(1000, "r('hstrlen',k,'f');r('hincrby',k,i%50,1)"),
		}},
		{name: "json", fill: "JSON.SET @ $ [" + strings.Repeat("0,", 5000) + "0]", requests: []string{
			evalLoop(2000, "r('json.numincrby',k,'$['..i..']',1)"),
		}},
		{name: "sketch", fill: "CMS.INITBYDIM @ 4000 5", requests: []string{evalLoop(2000, "r('cms.incrby',k,i,1)")}},
	} {
		t.Run(w.name, w.check)
	}
}

func TestRemovalsFitInMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 40_000
	long := strings.Repeat("m", 200)
	names := numbered(" "+long+"%d", 3000)
	stream := evalLoop(n/2, "r('xadd',k,i,'f',i)") + "\nXGROUP CREATE @ g 0\n"
	ids := numbered(" %d", 10_000)
	pending := inMulti("XPENDING @ g\nXINFO STREAM @\n")
	trims := []string{"XTRIM @ MINID 16000 DELREF", "XTRIM @ MAXLEN 3000 ACKED", "XADD @ ACKED MAXLEN 0 50000 f v"}
	for _, w := range []writeCase{
		{name: "zset", fill: evalLoop(n, "r('zadd',k,i,1e6+i)"), requests: []string{
			"ZREMRANGEBYSCORE @ -inf 12000",
			"ZREMRANGEBYRANK @ 1 -2",
			inMulti("ZADD @ 0 new\nZREMRANGEBYRANK @ 7000 19000\nZREM @ 1000001\nZCARD @\n"),
			inMulti(strings.Repeat("ZREMRANGEBYRANK @ 0 299\n", 40)),
			evalLoop(40, "r('zpopmin',k,300)"),
			evalLoop(12000, "r('zrem',k,1e6+3*i)"),
			"ZPOPMIN @ 25000", "ZMPOP 1 @ MAX COUNT 25000",
		}},
		{name: "long members", fill: evalLoop(3000, "r('zadd',k,0,(1e6+i)..('m'):rep(i<300~and~4000~or~0))"), requests: []string{
			"ZREMRANGEBYLEX @ - (1000300",
		}},
		{name: "many long members", limit: "4mb", fill: evalLoop(5000, "r('zadd',k,i,i..('m'):rep(1000))"), requests: []string{
			"ZREMRANGEBYRANK @ 0 1049",
		}},
		{name: "many keys", fill: evalLoop(1000, "r('zadd',k,i,i)"), requests: []string{
			numbered("COPY @ @%d REPLACE\n", 40) + inMulti(numbered("ZREMRANGEBYSCORE @%d 0 200\n", 40)+"ZREMRANGEBYSCORE @ 0 200\n"),
		}},
		{name: "hash", fill: evalLoop(12000, "r('hset',k,'"+long+"'..i,i)"), requests: []string{"HDEL @" + names, evalLoop(6000, "r('hdel',k,'"+long+"'..i)")}},
		{name: "set", fill: evalLoop(12000, "r('sadd',k,'"+long+"'..i)"), requests: []string{"SREM @" + names}},
		{name: "list", fill: evalLoop(12000, "r('rpush',k,'x',i,i,i)"), requests: []string{
			"LREM @ 0 x", "LREM @ -11000 x", "LTRIM @ 12000 -12000", evalLoop(100, "r('ltrim',k,200,-1)"),
			evalLoop(4000, "r('lpop',k,5)"),
			// The elements are pushed to positions that a range deletion has covered.
			evalLoop(4000, "r('lpop',k,5);if~i%500==0~then~r('ltrim',k,0,-301);for~j=1,310~do~r('rpush',k,j)~end~end"),
		}},
		{name: "array", fill: evalLoop(n/2, "r('arset',k,i,i)"), requests: []string{inMulti("ARDELRANGE @ 10 8000\nARDELRANGE @ 9000 17000\n")}},
		{ // The pages of the two arrays alternate.
			name:     "json pages",
			fill:     `JSON.SET @ $ {"a":[],"b":[]}` + "\n" + evalLoop(200, `local~s='"'..('x'):rep(1030)..'"';r('json.arrappend',k,'$.*'`+strings.Repeat(",s", 50)+")"),
			requests: []string{"JSON.DEL @ $.a", "JSON.CLEAR @ $.b", "JSON.ARRTRIM @ $.a 5 9", `JSON.MERGE @ $ {"a":null}`},
		},
		{name: "json elements", fill: "JSON.SET @ $ [" + numbered("%d,", n) + "[1,2]]", requests: []string{
			"JSON.DEL @ $[*]", "JSON.DEL @ $[5:-5]", "JSON.DEL @ $[9100:,:9000]", "JSON.DEL @ $..*",
		}},
		{name: "json members", fill: "JSON.SET @ $ [" + numbered(`{"a":%d,"b":"`+strings.Repeat(long, 4)+`"},`, 5000) + "0]", requests: []string{
			"JSON.DEL @ $[*].a", "JSON.CLEAR @ $[*].a", inMulti("JSON.DEL @ $[0]\nJSON.DEL @ $..a\nJSON.GET @ $[7]\n"),
		}},
		{name: "series", fill: evalLoop(n/2, "r('ts.add',k,i,math.sin(i))"), requests: []string{"TS.DEL @ 10 19000"}},
		{name: "acknowledged", fill: stream + "XGROUP SETID @ g 19000\nXREADGROUP GROUP g a STREAMS @ >", probe: pending, requests: trims},
		{name: "first pending", fill: stream + "XREADGROUP GROUP g a COUNT 5 STREAMS @ >\nXGROUP SETID @ g $", probe: pending, requests: trims},
		{
			name:  "backlog",
			fill:  stream + evalLoop(2000, "r('xreadgroup','group','g',i%4==0~and~'b'or'a','count',10,'streams',k,'>')"),
			probe: pending,
			requests: slices.Concat(trims, []string{
				evalLoop(8000, "r('xack',k,'g',2*i);r('xdel',k,2*i)"),
				"XACK @ g" + ids, "XDEL @" + ids, "XDELEX @ DELREF IDS 10000" + ids, "XACKDEL @ g IDS 10000" + ids,
				"XTRIM @ MAXLEN 10", "XGROUP DELCONSUMER @ g a", "XGROUP DESTROY @ g\nXGROUP CREATE @ g 0",
				inMulti("XACK @ g 1\nXGROUP DELCONSUMER @ g a\nXADD @ DELREF MAXLEN 100 50000 f v\nXPENDING @ g\n"),
			}),
		},
	} {
		w.limit = cmp.Or(w.limit, "2mb") // so that packing does not suffice for most requests
		t.Run(w.name, w.check)
	}
}

func TestSmallChangesOfManyKeysFitInMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 250
	each := func(body string) string { return evalLoop(n, "local~k=k..i-1;"+body) + "\n" }
	renew := inMulti(numbered("PEXPIREAT @%[1]d 4000000000%03[1]d\n", n))
	probe := func(read string) string {
		return evalLoop(n, "local~k=k..i-1;ARGV[1]=redis.sha1hex((ARGV[1]or'')..r('pexpiretime',k).."+read+");if~i=="+fmt.Sprint(n)+"~then~return~ARGV[1]~end")
	}
	sessions := each("r('set',k,('x'):rep(12000)..i)")
	for _, w := range []writeCase{
		{name: "strings", prepare: sessions, probe: probe("r('get',k)"), requests: []string{
			renew,
			each("r('append',k,i)") + each("r('setrange',k,i,'y')"),
			inMulti(numbered("EVAL redis.call('setbit',KEYS[1],7,1) 1 @%d\n", n)),
		}},
		{name: "numbers", prepare: sessions + "SET @1 1." + strings.Repeat("0", 4000), probe: "INCRBYFLOAT @1 1", requests: []string{renew}},
		{
			name: "later numbers", prepare: sessions + "SET @1 1." + strings.Repeat("0", 4000) + "x\nCOPY @1 @2 REPLACE", requests: []string{renew},
			probe: "SETRANGE @1 4002 0\nINCRBYFLOAT @1 1\nSETRANGE @2 4002 0\nINCREX @2 BYFLOAT 1",
		},
		{ // In pages, these have an index that is larger than the document.
			name:    "objects",
			prepare: "JSON.SET @doc $ {" + numbered(`"m%d":1,`, 1400) + `"n":0}` + "\n" + each("r('copy',KEYS[1]..'doc',k,'replace')"),
			probe:   probe("r('json.get',k)"), requests: []string{renew},
		},
		{name: "bitmaps", prepare: each("r('set',k,('x'):rep(24000))"), probe: probe("r('get',k)"), requests: []string{
			inMulti(numbered("SETBIT @%d 140000 1\n", n)),
		}},
		{
			name:    "documents",
			prepare: each(`r('del',k);r('json.set',k,'$','['..('"abcdefghij",'):rep(1000)..i..']')`),
			probe:   probe("r('json.get',k)"), requests: []string{renew, each("r('json.numincrby',k,'$[-1]',1)")},
		},
	} {
		t.Run(w.name, w.check)
	}
}

// Packed writes need a fraction of the memory of others.
func TestManyKeysFitInMemory(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const n = 16_000
	names := numbered(" @%d", n)
	count := "EVAL return~#redis.call('keys','*') 0"
	hashes := evalLoop(600, "r('del',k..i-1);for~j=1,10~do~r('hset',k..i-1,j,('x'):rep(160))~end")
	for _, w := range []writeCase{
		{name: "strings", prepare: "MSET" + numbered(" @%d v", n), probe: "EXISTS" + names, requests: []string{
			"DEL" + names,
			"MSET" + numbered(" @%d w", n/2) + "\nMGET" + numbered(" @%d", n/2),
			inMulti("UNLINK" + numbered(" @%d", n/2) + "\nSET @7 w\nMGET @6 @7 @9000\nDBSIZE\n" + count + "\n"),
		}},
		{name: "hashes", prepare: hashes, probe: "HGETALL @300", requests: []string{
			inMulti(numbered("HINCRBY @%d visits 1\n", 600) + "HGET @1 visits\n"),
		}},
	} {
		t.Run(w.name, w.check)
	}
}

func TestRemovalLogsOnlyWhatItRemoves(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	const removed = 15_000
	srv := start(t, setup{})
	c := srv.dial()
	expect(t, c, "ZADD k"+numbered(" %[1]d %020[1]d", 5*removed), fmt.Sprint(":", 5*removed))
	expect(t, c, "CONFIG SET maxmemory-clients 4mb", "+OK")
	before := srv.Store().Log().End()
	expect(t, c, fmt.Sprint("ZREMRANGEBYSCORE k 10 ", removed+9), fmt.Sprint(":", removed))
	if size := srv.Store().Log().End() - before; size > 50*removed {
		t.Errorf("logged %d bytes for each member", size/removed)
	}
	expect(t, c, "ZCOUNT k 0 20000", ":5001")
	verifiedDigest(t, srv.Store(), "k")
}

// A value that was rebuilt under a new id is unchanged if the request fails afterwards.
func TestRebuildIsRolledBack(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	srv := start(t, setup{})
	c := srv.dial()
	fill := numbered("XADD k 1-%d f v\n", 16000) + "XGROUP CREATE k g 0\nXREADGROUP GROUP g a STREAMS k >\nSETRANGE large 4000000 x"
	sendAll(t, c, strings.Split(fill, "\n")...)()
	before := verifiedDigest(t, srv.node.Store, "k")
	expect(t, c, "CONFIG SET maxmemory-clients 4mb", "+OK")
	if v := sendAll(t, c, "MULTI", "XTRIM k MAXLEN 1 DELREF", "GET large", "EXEC")(); !strings.Contains(v.Text, "OOM") {
		t.Errorf("got %.80s, want OOM", v)
	}
	if verifiedDigest(t, srv.node.Store, "k") != before {
		t.Error("the stream has changed")
	}
	expect(t, c, "XGROUP DELCONSUMER k g a", ":16000")
}

// Removals that are each cheap enough for an event loop move to a worker if together they exceed
// the memory limit.
func TestRemovalsLeaveTheEventLoop(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	srv := start(t, setup{})
	c := srv.dial()
	expect(t, c, "ZADD k"+numbered(" 0 %0200d", 9000), ":9000")
	expect(t, c, "CONFIG SET maxmemory-clients 4mb", "+OK")
	c = srv.dial()
	for line := range strings.Lines(inMulti(strings.Repeat("ZREMRANGEBYRANK k 0 399\n", 20))) {
		do(t, c, line)
	}
	expect(t, c, "ZCARD k", ":1000")
}

func TestRunawayScriptCannotFillDisk(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	c := start(t, setup{args: []string{"--maxmemory-clients", "4mb"}}).dial()
	v, err := c.Do("EVAL", "for i = 1, 10000 do redis.call('rpush', KEYS[1], ('x'):rep(1000)) end", "1", "k")
	if err != nil || v.Code() != "OOM" {
		t.Errorf("got %v, %v, want OOM", v, err)
	}
	expect(t, c, "EXISTS k", ":0")
	v, err = c.Do("EVAL", "for i = 1, 800 do redis.call('set', KEYS[1]..i, ('x'):rep(12000)) end", "1", "{k}")
	if err != nil || v.Code() != "OOM" {
		t.Errorf("got %v, %v, want OOM", v, err)
	}
	expect(t, c, "DBSIZE", ":0")
}

// fixedSpaceFS always has 1 GiB available.
type fixedSpaceFS struct{ vfs.FS }

func (fixedSpaceFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: 1 << 30, TotalBytes: 1 << 40}, nil
}

func TestRemovalReportsLackOfDiskSpace(t *testing.T) {
	seeds.SkipSequential(t)
	t.Parallel()
	srv := start(t, setup{store: func(o *engine.Options) { o.FS = fixedSpaceFS{o.FS} }})
	c := srv.dial()
	expect(t, c, "ZADD k"+numbered(" 0 %0200d", 40_000), ":40000")
	expect(t, c, "CONFIG SET maxmemory-clients 4mb", "+OK")
	srv.Store().SetFreeSpaceReserve(1<<30 + 1)
	if got := do(t, c, "ZREMRANGEBYRANK k 0 11999"); !strings.Contains(got, "the disk has no space") {
		t.Errorf("got %s", got)
	}
	expect(t, c, "ZREMRANGEBYRANK k 0 1999", ":2000")
}

func TestLastCommandDoesNotSpill(t *testing.T) {
	t.Parallel()
	srv := start(t, setup{args: []string{"--maxmemory-clients", "4mb"}})
	c, k := srv.dial(), srv.Store().Key("k")
	id := func() (id uint64) {
		err := srv.Store().View(func(txn *engine.Txn) error {
			rec, _, err := txn.Get(k)
			id = rec.ID
			return err
		}, k)
		if err != nil {
			t.Fatal(err)
		}
		return id
	}
	expect(t, c, "SETBIT k 16000000 1", ":0")
	write := "BITFIELD k"
	for chunk := range 76 { // about five sixths of the limit
		write += fmt.Sprintf(" INCRBY u8 #%d 1", (chunk+1)<<14-1)
	}
	before := id()
	expect(t, c, "EVAL redis.call(unpack(ARGV)) 1 k "+write, "$null")
	if id() != before {
		t.Error("the value was copied")
	}
}

func TestDigestOfStringLargerThanMemory(t *testing.T) {
	t.Parallel()
	c := start(t, setup{args: []string{"--maxmemory-clients", "36mb", "--enable-debug-command", "yes"}}).dial()
	expect(t, c, "SETRANGE k 41943040 x", ":41943041")
	if got := do(t, c, "DEBUG DIGEST-VALUE k"); !strings.Contains(got, "cee2cbe711c214a6c066d1c8b4c68ef471485883") {
		t.Errorf("got %s, want the digest that Redis computes", got)
	}
}
