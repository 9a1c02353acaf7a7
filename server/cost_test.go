package server

import (
	"fmt"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// cost holds the bytes that a request reads from table files, logs and allocates.
type cost struct{ read, logged, allocated uint64 }

// costScales are the relative sizes of the two values of a costCase.
var costScales = [2]int{1, 100}

// exceeded lists the measures in which c has grown too much over the cost for the small value. The
// margins allow for a deeper index and for read-ahead, and are far below a large value's size.
func (c cost) exceeded(small cost) (measures []string) {
	if c.read > 2*small.read+96<<10 {
		measures = append(measures, "read")
	}
	if c.logged > 2*small.logged+4<<10 {
		measures = append(measures, "logged")
	}
	if c.allocated > 2*small.allocated+384<<10 {
		measures = append(measures, "allocated")
	}
	return measures
}

// readCountingFS counts the bytes that are read at an offset, as blocks are.
type readCountingFS struct {
	vfs.FS
	bytes *atomic.Uint64
}

func (fs readCountingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := fs.FS.Open(name, opts...)
	if err != nil {
		return nil, err
	}
	return readCountingFile{f, fs.bytes}, nil
}

type readCountingFile struct {
	vfs.File
	bytes *atomic.Uint64
}

func (f readCountingFile) ReadAt(p []byte, off int64) (int, error) {
	f.bytes.Add(uint64(len(p)))
	return f.File.ReadAt(p, off)
}

// costProbe is a request, and its most recent cost at each of costScales.
type costProbe struct {
	value   *costCase
	request string
	costs   [2]cost
}

func (p *costProbe) exceeded() []string { return p.costs[1].exceeded(p.costs[0]) }

// costBench holds a closed store with the values of costCases.
type costBench struct {
	fs   *vfs.MemFS
	read atomic.Uint64
}

func (b *costBench) start(t *testing.T, fs vfs.FS, s setup) *testServer {
	s.args = append(s.args, "--dir", "/", "--worker-threads", "1")
	s.store = func(o *engine.Options) {
		o.FS, o.CacheBytes, o.Compression = readCountingFS{fs, &b.read}, 1, "none"
		o.RecordCacheBytes, o.LogSegmentBytes, o.LogBacklogBytes = 256<<20, 1<<20, 1
	}
	return start(t, s)
}

// startCold serves a copy of the store, of which only the block indexes are in memory.
func (b *costBench) startCold(t *testing.T, s setup) *testServer {
	srv := b.start(t, b.fs.CrashClone(vfs.CrashCloneCfg{}), s)
	poll.Until(t, "the block indexes are loaded", func() bool {
		st := srv.Store().Stats()
		return st.IndexBytes > 0 && st.IndexMissing == 0
	})
	return srv
}

// costOf returns the cost of everything that the process does during a call of fn.
func (b *costBench) costOf(srv *testServer, fn func()) cost {
	total := func() cost {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return cost{b.read.Load(), srv.Store().End(), m.TotalAlloc}
	}
	from := total()
	fn()
	to := total()
	return cost{to.read - from.read, to.logged - from.logged, to.allocated - from.allocated}
}

func (b *costBench) fill(t *testing.T) {
	c := b.start(t, b.fs, setup{}).dial()
	expect(t, c, "CONFIG SET maxmemory-clients 0", "+OK")
	for _, value := range costCases {
		for _, scale := range costScales {
			value.eval(t, c, scale, value.fill)
		}
	}
}

// eval runs Lua with the variables that costCase.fill describes.
func (v *costCase) eval(t *testing.T, c *wire.Conn, scale int, script string) {
	v.do(t, c, scale, "EVAL", "local r, k, n = redis.call, KEYS[1], #size "+
		"local function e(i) return ('%064d'):format(i) end "+script, "1", "@")
}

// do runs a request on one of the two values.
func (v *costCase) do(t *testing.T, c *wire.Conn, scale int, args ...string) {
	n := v.size * scale
	r := strings.NewReplacer(`\@`, "@", "@", fmt.Sprintf("{%s%03d}", v.name, scale), "#size", strconv.Itoa(n),
		"#mid", strconv.Itoa(n/2), "#next", strconv.Itoa(n/2+5), "#element", fmt.Sprintf("%064d", n/2),
		"#first", fmt.Sprintf("%064d", 1), "#last", fmt.Sprintf("%064d", n), "#most", strconv.Itoa(n-5))
	for i := range args {
		args[i] = r.Replace(args[i])
	}
	if reply, err := c.Do(args...); err != nil || reply.IsError() {
		t.Errorf("%.80q: %v, %v", args, reply, err)
	}
}

// measure runs probes, which must be for different values, on a cold copy of the store.
func (b *costBench) measure(t *testing.T, probes ...*costProbe) {
	ok := t.Run("cold", func(t *testing.T) {
		srv := b.startCold(t, setup{})
		c := srv.dial()
		expect(t, c, "DEBUG SLEEP 0", "+OK") // the first job and the first commit allocate buffers
		expect(t, c, "SET k v", "+OK")
		// The small values go first, so that background work for a large one cannot raise a bound.
		for i, scale := range costScales {
			for _, p := range probes {
				p.costs[i] = b.costOf(srv, func() { p.value.do(t, c, scale, strings.Fields(p.request)...) })
			}
		}
	})
	if !ok {
		t.FailNow()
	}
}

// A request for a few elements costs about the same on a value that is a hundred times larger. The
// test is not parallel, because it counts the allocations of the process.
func TestCostIsIndependentOfValueSize(t *testing.T) {
	seeds.SkipSequential(t)
	b := &costBench{fs: vfs.NewCrashableMem()}
	if !t.Run("fill", b.fill) {
		return
	}
	var rounds [][]*costProbe
	for _, value := range costCases {
		for i, request := range value.allRequests() {
			if i == len(rounds) {
				rounds = append(rounds, nil)
			}
			rounds[i] = append(rounds[i], &costProbe{value: value, request: request})
		}
	}
	for _, round := range rounds {
		b.measure(t, round...)
	}
	for _, p := range slices.Concat(rounds...) {
		// Background work can add to a measurement, so an excess must be reproducible in isolation.
		for range 4 {
			if p.exceeded() != nil {
				b.measure(t, p)
			}
		}
		t.Logf("%s: %s: %+v", p.value.name, p.request, p.costs)
		if measures := p.exceeded(); measures != nil {
			t.Errorf("%s: %s: too many bytes %v: %+v", p.value.name, p.request, measures, p.costs)
		}
	}

	// Every value is large enough to expose a request that processes all of it.
	var controls []*costProbe
	for _, value := range costCases {
		controls = append(controls, &costProbe{value: value, request: "COPY @ @copy"})
	}
	b.measure(t, controls...)
	for _, p := range controls {
		if len(p.exceeded()) < 3 {
			t.Errorf("%s: a copy exceeds only %v: %+v", p.value.name, p.exceeded(), p.costs)
		}
	}
}

func TestEveryCommandHasACostClass(t *testing.T) {
	t.Parallel()
	table, classified := handlers.NewTable(), map[string]bool{}
	for _, value := range costCases {
		for _, request := range value.allRequests() {
			words := strings.Fields(request)
			cmd, _ := table.Lookup([][]byte{[]byte(words[0]), []byte(words[1])})
			if cmd == nil {
				t.Fatalf("unknown command: %s", request)
			}
			classified[cmd.Name] = true
		}
	}
	for reason, names := range unmeasuredCommands {
		for name := range strings.FieldsSeq(names) {
			if classified[name] {
				t.Errorf("%s has another class besides %q", name, reason)
			}
			classified[name] = true
		}
	}
	table.EachRow(func(cmd *command.Command) {
		if (len(cmd.Keys) > 0 || cmd.GetKeys != nil) && !classified[cmd.Name] {
			t.Errorf("add %s to costCases or unmeasuredCommands", cmd.Name)
		}
		delete(classified, cmd.Name)
	})
	for name := range classified {
		t.Errorf("unknown command: %s", name)
	}
}
