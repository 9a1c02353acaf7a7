package server

import (
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

// maxIterationTime is the CPU time that the loop may spend before it serves other clients. A
// request with many elements would exceed it. Only a soak run checks this limit.
const maxIterationTime = 30 * time.Millisecond

// skippedCommands would end the test, change the server's role or reply mode, or send one reply per
// argument.
var skippedCommands = strings.Fields(`subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe auth cairn.cut|begin cairn.keys|snapshot cairn.load cairn.loadchunk cairn.replace cairn.sync clusterscan client|kill client|pause client|reply debug exec failover flushall flushdb migrate monitor multi object|freq psync quit replicaof reset select
	shutdown slaveof swapdb sync cluster|reset cluster|meet`)

// loopCommands may run on the event loop even if their value is large. Before adding a command,
// check that it passes TestLoopTimeOfLargestRequests, which needs the build tag soak.
var loopCommands = strings.Fields(`
	arcount arget arinfo arlen arnext arseek bf.add bf.card bf.debug bf.exists bf.info bf.reserve blmove
	blmovem brpoplpush cairn.tslink cf.add cf.addnx cf.count cf.debug cf.del cf.exists cf.info cf.reserve
	cms.info cms.initbydim cms.initbyprob decr decrby delex expire expireat expiretime ft.del
	ft.sugadd ft.sugdel ft.suglen geodist getbit hexists hget hincrby hincrbyfloat hlen hsetnx
	hstrlen incr incrby incrbyfloat increx json.arrindex json.arrlen json.arrpop json.arrtrim
	json.clear json.debug|memory json.del json.forget json.merge json.objlen json.resp
	json.strappend json.strlen json.toggle json.type lindex llen lmove lmovem lset ltrim
	memory|usage move object|encoding object|idletime object|refcount persist pexpire pexpireat
	pexpiretime pfdebug pttl rpoplpush scard setbit sismember smove strlen tdigest.create
	tdigest.info tdigest.max tdigest.min tdigest.reset tdigest.trimmed_mean topk.info topk.reserve
	ts.deleterule ts.get ts.info ttl type vadd vcard vdim vemb vgetattr vinfo vismember vrem
	vsetattr xidmprecord xlen xsetid xtrim zcard zcount zincrby zlexcount zrank zrevrank zscore`)

// longKeylessCommands have no key arguments, but their work grows with the data.
var longKeylessCommands = strings.Fields(`
	flushall flushdb ft.aggregate ft.search function|load keys save scan ts.mget ts.mrange
	ts.queryindex`)

func isSkipped(cmd *command.Command) bool {
	return cmd.Sub != nil || slices.Contains(skippedCommands, cmd.Name)
}

// TestNoRequestBlocksTheLoop generates the largest ordinary request of each command from the
// command table, and checks that it runs on a worker unless the command is known to be quick.
func TestNoRequestBlocksTheLoop(t *testing.T) {
	seeds.SkipSequential(t)
	h := newLoopTimer(t)
	defer h.end()
	h.do("FUNCTION", "LOAD", argValues["function-code"])
	handlers.NewTable().EachRow(func(cmd *command.Command) {
		if len(cmd.Keys) == 0 && !slices.Contains(longKeylessCommands, cmd.Name) ||
			isSkipped(cmd) || slices.Contains(loopCommands, cmd.Name) {
			return
		}
		if v := h.offer(h.largest(cmd)); v != wouldBlock {
			t.Errorf("%s: the event loop ran a large request; give the row a Long function, or add it to loopCommands", cmd.Name)
		}
	})
}

// Transactions and pipelines of many small requests do not block the loop either.
func TestNoTransactionBlocksTheLoop(t *testing.T) {
	seeds.SkipSequential(t)
	h := newLoopTimer(t)
	defer h.end()
	for _, request := range []string{"XADD stream * f v", "ZPOPMIN zset", "HSET hash f v", "LPUSH list e", "SADD set m", "ZRANGE zset 0 99", "BITCOUNT string 0 99999"} {
		words := strings.Fields(request)
		requests := slices.Repeat([][]string{words}, soak.Size(600, 10_000))
		lists := [][][]string{append(append([][]string{{"MULTI"}}, requests...), []string{"EXEC"})}
		if measuresTime {
			lists = append(lists, requests) // needs no worker; see also TestEnormousPipelineIsFair
		}
		for _, list := range lists {
			h.checkNonBlocking(request, func() {
				if measuresTime {
					h.restore("sorted-set", "stream", "string")
				}
				h.pipeline(list)
			})
		}
	}
}

// An expensive JSON request does not block the loop even inside a transaction, where it cannot move
// to a worker on its own.
func TestNoNestedJSONRequestBlocksTheLoop(t *testing.T) {
	seeds.SkipSequential(t)
	h := newLoopTimer(t)
	defer h.end()
	h.do("JSON.SET", "deep", "$", strings.Repeat("[", 100)+strings.Repeat("]", 100))
	const path = "$..*..*..*..*..*..missing"
	patch := `{"` + strings.Join(numbers(1)[:10_000], `":0,"`) + `":0}`
	for _, requests := range [][][]string{
		{{"MULTI"}, {"JSON.GET", "deep", path}, {"EXEC"}},
		{{"MULTI"}, {"JSON.SET", "flat", "$", "{}"}, {"JSON.MERGE", "flat", "$", patch}, {"EXEC"}},
	} {
		h.checkNonBlocking(requests[len(requests)-2][0], func() { h.pipeline(requests) })
	}
	if n := h.do("JSON.OBJLEN", "flat").Int(); n != 10_000 {
		t.Errorf("the patch added %d members", n)
	}
	// The path has one match, but removing it reads all of its pages.
	h.do("JSON.SET", "kept", "$", `{"a":[`+strings.Repeat(`[[],[],[],[]],`, soak.Size(90_000, 300_000))+`0]}`)
	h.checkNonBlocking("JSON.DEL", func() {
		h.do("COPY", "kept", "large", "REPLACE")
		h.pipeline([][]string{{"MULTI"}, {"JSON.DEL", "large", "$.a"}, {"EXEC"}})
	})
}

// loopTimer drives a loop manually and measures its iterations.
type loopTimer struct {
	t       *testing.T
	srv     *testServer
	l       *loop
	events  []unix.EpollEvent
	c       *wire.Conn
	longest time.Duration // longest iteration of the last pipeline
	// usedWorker is set if the loop left a request of the last pipeline to a worker.
	usedWorker bool
}

func newLoopTimer(t *testing.T) *loopTimer {
	runtime.LockOSThread()
	t.Cleanup(runtime.UnlockOSThread)
	s := setup{noServe: true}
	if !measuresTime {
		// After a slow read of a table file, any request for a large value would go to a worker.
		s.store = func(o *engine.Options) { o.CacheBytes, o.MemTableBytes = 512<<20, 256<<20 }
	}
	srv := start(t, s)
	h := &loopTimer{t: t, srv: srv, l: srv.driver.(*epollDriver).loops[0], events: make([]unix.EpollEvent, maxEvents)}
	h.c = srv.dial()
	return h
}

func (h *loopTimer) end() {
	for h.l.stopRequested.Store(true); !h.l.stopped; {
		h.l.turn(h.events)
	}
	runtime.UnlockOSThread()
}

// do sends a request and returns the reply.
func (h *loopTimer) do(request ...string) wire.Value {
	h.t.Helper()
	return h.pipeline([][]string{request})
}

// pipeline sends requests and returns the last reply.
func (h *loopTimer) pipeline(requests [][]string) (last wire.Value) {
	h.t.Helper()
	done := make(chan error, 1)
	go func() {
		defer h.l.notify()
		sent := make(chan struct{})
		go func() {
			defer close(sent)
			for _, r := range requests {
				h.c.Send(r...)
			}
			_ = h.c.Flush() // otherwise no reply arrives
		}()
		err := error(nil)
		for i := 0; i < len(requests) && err == nil; i++ {
			last, err = h.c.Receive()
		}
		<-sent
		done <- err
	}()
	h.longest, h.usedWorker, h.l.handedOver = 0, false, false
	for len(done) == 0 {
		before := threadTime()
		h.l.turn(h.events)
		h.longest = max(h.longest, threadTime()-before)
		h.usedWorker = h.usedWorker || h.l.handedOver
	}
	if err := <-done; err != nil {
		h.t.Fatalf("%.99s: %v", strings.Join(requests[0][:min(8, len(requests[0]))], " "), err)
	}
	return last
}

// largest restores the values of a command and returns its largest ordinary request.
func (h *loopTimer) largest(cmd *command.Command) []string {
	if len(cmd.Keys) > 0 {
		h.restore(cmd.Group)
	}
	request := largest(cmd)
	if i := slices.Index(request, payload); i >= 0 {
		request[i] = h.do("DUMP", "zset").Text
	}
	return request
}

// offer returns the verdict of an event loop's executor on a request. No worker runs the request.
func (h *loopTimer) offer(request []string) verdict {
	encoded := resp.Writer{}
	encoded.Array(len(request))
	for _, word := range request {
		encoded.BulkString(word)
	}
	c := newBenchConnTo(h.t, h.srv)
	c.reader.Filled(copy(c.reader.Space(len(encoded.Buf)), encoded.Buf))
	c.loop.pinStore()
	defer c.loop.unpinStore()
	defer c.loop.commitGroup()
	v := c.loop.run(c.conn)
	c.reader = resp.Reader{} // the connection lives until the test ends
	return v
}

// measuresTime is set if checkNonBlocking measures CPU time, which depends on the machine.
const measuresTime = soak.Enabled && !raceDetector

// checkNonBlocking checks that the last pipeline sent by send does not block the loop: it goes to a
// worker or, if measuresTime is set, all iterations are short.
func (h *loopTimer) checkNonBlocking(request string, send func()) {
	h.t.Helper()
	if !measuresTime {
		if send(); !h.usedWorker {
			h.t.Errorf("%s: ran on the event loop, want a worker", request)
		}
		return
	}
	for range 3 { // the CPU may be slow temporarily
		if send(); h.longest < maxIterationTime {
			return
		}
	}
	h.t.Errorf("%s: the loop was busy for %v", request, h.longest)
}

// threadTime returns the CPU time of the current thread.
func threadTime() time.Duration {
	var ts unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts)
	return time.Duration(ts.Nano())
}

// restore resets the large values of the command groups and deletes the keys that commands created.
func (h *loopTimer) restore(groups ...string) {
	h.do("DEL", "made", "new")
	for _, group := range groups {
		v := values[group]
		if h.do("EXISTS", "kept-"+v.key).Int() == 0 {
			h.make(v.key, "kept-"+v.key)
		}
		if h.do(v.size, v.key).Int() != h.do(v.size, "kept-"+v.key).Int() {
			h.do("COPY", "kept-"+v.key, v.key, "REPLACE")
		}
		if group == "stream" {
			h.do("XGROUP", "CREATE", v.key, "group", "0") // fails if the group exists
		}
	}
}

// make stores a large value.
func (h *loopTimer) make(kind, key string) {
	switch kind {
	case "string":
		h.do("SETRANGE", key, "9999999", "x")
	case "cms":
		h.do("CMS.INITBYDIM", key, "200000", "2")
		h.do(append([]string{"CMS.INCRBY", key}, numbers(2)...)...)
	case "topk":
		h.do("TOPK.RESERVE", key, "10000", "30000", "2", "0.9")
		h.do(append([]string{"TOPK.ADD", key}, numbers(1)...)...)
	case "tdigest":
		h.do("TDIGEST.CREATE", key)
		h.do(append([]string{"TDIGEST.ADD", key}, numbers(1)...)...)
	case "vectorset", "suggestions":
		requests, vector := make([][]string, many), strings.Repeat("1234", vectorDim)
		for i, n := range numbers(1) {
			if requests[i] = []string{"FT.SUGADD", key, n, "1"}; kind == "vectorset" {
				requests[i] = []string{"VADD", key, "FP32", vector, n}
			}
		}
		if kind == "vectorset" {
			requests = requests[:soak.Size(command.MaxWeight/vectorDim, many)]
		}
		h.pipeline(requests)
	case "series":
		h.do("TS.CREATE", key, "DUPLICATE_POLICY", "LAST")
		request := []string{"TS.MADD"}
		for _, n := range numbers(1) {
			request = append(request, key, n, n)
		}
		h.do(request...)
	case "bloom":
		h.do(append([]string{"BF.INSERT", key, "CAPACITY", "1000000", "ITEMS"}, numbers(1)...)...)
	case "cuckoo":
		h.do(append([]string{"CF.INSERT", key, "CAPACITY", "1000000", "ITEMS"}, numbers(1)...)...)
	case "json":
		h.do("JSON.SET", key, "$", "["+strings.Join(numbers(1), ",")+"]")
		h.do("JSON.SET", "json-object", "$", `{"`+strings.Join(numbers(1), `":0,"`)+`":0}`)
		h.do("JSON.SET", "json-string", "$", `"`+strings.Repeat("x", 2<<20)+`"`)
	case "array":
		h.do(append([]string{"ARINSERT", key}, numbers(1)...)...)
	case "hll":
		h.do(append([]string{"PFADD", key}, numbers(1)...)...)
	case "list":
		h.do(append([]string{"RPUSH", key}, numbers(1)...)...)
	case "set":
		h.do(append([]string{"SADD", key}, numbers(1)...)...)
	case "document":
		h.do("FT.CREATE", "documents", "PREFIX", "2", "document", "made", "SCHEMA", "title", "TEXT")
		fallthrough
	case "hash":
		h.do(append([]string{"HSET", key}, numbers(2)...)...)
	case "zset":
		h.do(append([]string{"ZADD", key}, numbers(2)...)...)
	case "stream":
		requests := make([][]string, many)
		for i := range requests {
			requests[i] = []string{"XADD", key, "1-" + strconv.Itoa(i+1), "field", "value"}
		}
		h.pipeline(requests)
		h.do("XGROUP", "CREATE", key, "group", "0")
		h.do("XREADGROUP", "GROUP", "group", "consumer", "COUNT", strconv.Itoa(many), "STREAMS", key, ">")
	}
}

// numbers returns the elements' numbers, each repeated the given number of times.
func numbers(times int) (list []string) {
	for i := range many {
		list = append(list, slices.Repeat([]string{strconv.Itoa(i)}, times)...)
	}
	return list
}
