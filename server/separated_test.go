package server

import (
	"fmt"
	"math"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/tools/poll"
)

// separatedCase is a kind of value, and requests that each run on their own copy of it. Requests
// are separated by semicolons or newlines. @ is the key, $ a string of one of separatedSizes, and %
// one that makes a packed collection just large enough to be separated.
type separatedCase struct {
	fill string
	// The requests in free read no blob file, unless a part of the value has expired. Those in
	// other may.
	free, other string
}

// separatedSizes are on both sides of Options.SeparateBytes.
var separatedSizes = []int{400, 3000}

const (
	keyLookups = `EXISTS @; EXISTS @ @ x; TOUCH @; TYPE @; STRLEN @; MEMORY USAGE @; SETNX @ y; SET @ y NX
		MSETNX @ y;`
	keyReplacements = `TTL @; PEXPIRETIME @; DEL @; UNLINK @ @; DELEX @; SET @ y; SET @ y XX KEEPTTL; SETEX @ 9999 y
		MSET @ y; CAIRN.SET @ y; MSETEX 1 @ y XX KEEPTTL;`
	fieldLookups = `HKEYS @; HEXISTS @ a; HSTRLEN @ a; HSTRLEN @ c; HSTRLEN @ x; HSCAN @ 0 NOVALUES; HSCAN @ 0 MATCH x
		HRANDFIELD @; HRANDFIELD @ 2; HRANDFIELD @ -5; HRANDFIELD @ 9; HSETNX @ a y; HSETEX @ FNX FIELDS 1 a y
		HDEL @ c; HSET @ c y; HTTL @ FIELDS 1 c;`
	fieldReplacements = `HSET @ a y; HSET @ a y b y c y; HDEL @ a; HDEL @ a b x; HDEL @ a b c d e f; HTTL @ FIELDS 2 a b
		HSETEX @ FXX KEEPTTL FIELDS 1 a y;`
	fieldReads = "HGETALL @; HSCAN @ 0 MATCH [ac]; HRANDFIELD @ 9 WITHVALUES; HPERSIST @ FIELDS 2 a c; HGETDEL @ FIELDS 1 a"
)

var separatedCases = []separatedCase{
	{"SET @ $", keyLookups + keyReplacements, "GET @; SET @ y GET; SET @ y IFEQ $; DELEX @ IFEQ $"},
	{"SET @ $ EX 1000", keyLookups, keyReplacements + "SET @ y NX GET"},
	{"HSET @ a $ b $ c $ d $ e $ f $", fieldLookups + fieldReplacements, fieldReads},
	{"HSETEX @ EX 1000 FIELDS 2 a $ b $; HSET @ c $ d $ e $ f $", fieldLookups, fieldReplacements + fieldReads},
	{"RPUSH @ $ $ $ $ $ $ $ $ $ $ $ $", "LSET @ 3 y; LTRIM @ 1 -2; LTRIM @ 2 4; LTRIM @ 5 -1", "LRANGE @ 0 1; RPOP @"},
	{"XADD @ 1 f $; XADD @ 2 f $; XADD @ 3 f $", "XDEL @ 1; XDELEX @ IDS 2 2 3; XTRIM @ MAXLEN 1; XADD @ MAXLEN 2 4 f v", "XRANGE @ - +"},
	{"ARSET @ 0 $ $ $ $ $ $", "ARDELRANGE @ 1 4", "ARSET @ 1 y; ARDEL @ 2; ARGET @ 3"},
	{"HSET @ a %", keyLookups + keyReplacements, ""},
	{"HSET @ a %; EXPIRE @ 1000", "EXISTS @; SETNX @ y", keyLookups + keyReplacements},
	{"HSETEX @ EX 1000 FIELDS 1 a %", "EXISTS @", "TYPE @; TTL @; DEL @; SET @ y"},
	{"RPUSH @ %", "TYPE @; STRLEN @; MEMORY USAGE @; DEL @", ""},
	{`JSON.SET @ . "$"`, "TYPE @; TTL @; SET @ y", ""},
}

func splitRequests(list string) (requests []string) {
	for request := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ';' || r == '\n' }) {
		if request = strings.TrimSpace(request); request != "" {
			requests = append(requests, request)
		}
	}
	return requests
}

// separatedStep is a request, the reads from blob files that it may make, and its reply.
type separatedStep struct {
	request, reply string
	maxReads       int64
	late           bool // it runs after every TTL has elapsed
}

const unlimitedReads = math.MaxInt64

// separatedScript holds the writes that create all values, and the steps that follow.
type separatedScript struct {
	fill  [][]string
	steps []separatedStep
}

// addScans adds scans of database 1, which has only strings.
func (s *separatedScript) addScans(late bool) {
	const keys, step = 100, " 0 2147483648 COUNT 9999"
	s.fill = append(s.fill, []string{"SELECT", "1"})
	for i := range keys / 2 {
		value := strings.Repeat("v", separatedSizes[i%len(separatedSizes)])
		s.fill = append(s.fill, []string{"SET", fmt.Sprint("p", i), value}, []string{"SET", fmt.Sprint("e", i), value, "EX", "1000"})
	}
	s.fill = append(s.fill, []string{"SELECT", "0"})
	add := func(maxReads int64, requests ...string) {
		for _, request := range requests {
			s.steps = append(s.steps, separatedStep{request: request, maxReads: maxReads, late: late})
		}
	}
	free := int64(0)
	if late {
		free = unlimitedReads
	}
	add(0, "SELECT 1")
	add(free, "KEYS *", "SCAN 0 COUNT 9999 TYPE string", "SCAN 0 TYPE string",
		"CAIRN.KEYS SCAN"+step+" FIELDS 1", "CAIRN.KEYS SCAN"+step+" FIELDS 2")
	add(max(free, 10), "CAIRN.KEYS USAGE"+step) // for the expiry times of its examples
	add(0, "CAIRN.KEYS SCAN"+step+" MATCH p*")
	add(unlimitedReads, "CAIRN.KEYS SCAN"+step, "SELECT 0")
}

func (s *separatedScript) addCase(c separatedCase, size int, late bool) {
	free := splitRequests(c.free)
	for i, request := range append(free, splitRequests(c.other)...) {
		r := strings.NewReplacer("@", fmt.Sprint("k", len(s.steps)), "$", strings.Repeat("v", size), "%", strings.Repeat("v", 600))
		for _, write := range splitRequests(r.Replace(c.fill)) {
			s.fill = append(s.fill, strings.Fields(write))
		}
		step := separatedStep{request: r.Replace(request), late: late}
		if late || i >= len(free) {
			step.maxReads = unlimitedReads
		}
		s.steps = append(s.steps, step)
	}
}

func newSeparatedScript() *separatedScript {
	s := &separatedScript{}
	for _, late := range []bool{false, true} {
		s.addScans(late)
		for _, c := range separatedCases {
			for i, size := range separatedSizes {
				if (i == 0 || strings.Contains(c.fill, "$")) && (!late || strings.Contains(c.fill, "EX")) {
					s.addCase(c, size, late)
				}
			}
		}
	}
	digests := []byte("DEBUG DIGEST-VALUE")
	for i := range s.steps {
		digests = fmt.Append(digests, " k", i)
	}
	for _, request := range []string{string(digests), "CAIRN.KEYS SLOTS"} { // the data and the counters
		s.steps = append(s.steps, separatedStep{request: request, maxReads: unlimitedReads, late: true})
	}
	return s
}

// separatedServer has a clock that stands still, and counts its reads from blob files.
type separatedServer struct {
	*testServer
	blobReads atomic.Int64
	late      atomic.Bool
}

func startSeparated(t *testing.T, s setup, fs vfs.FS, cacheBytes int64, latency time.Duration) *separatedServer {
	srv := &separatedServer{}
	s.args = append(s.args, "--dir", "/")
	s.store = func(o *engine.Options) {
		o.CacheBytes, o.Compression, o.RecordCacheBytes = cacheBytes, "none", 256<<20
		o.FS = errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt {
				time.Sleep(latency) // the store batches only reads that wait
				if strings.HasSuffix(op.Path, ".blob") {
					srv.blobReads.Add(1)
				}
			}
			return nil
		}))
		o.Now = func() time.Time {
			if srv.late.Load() {
				return time.Unix(2e9+2000, 0)
			}
			return time.Unix(2e9, 0)
		}
	}
	srv.testServer = start(t, s)
	srv.Store().SetActiveExpire(false)
	return srv
}

func (srv *separatedServer) write(t *testing.T, writes [][]string) {
	c := srv.dial()
	submit(t, c, writes...)
	skip(t, c, len(writes))
}

var historyID = regexp.MustCompile(`a{40}-\w+`)

// play calls fn with the reply to each step, and its number of reads from blob files.
func (srv *separatedServer) play(t *testing.T, steps []separatedStep, fn func(step *separatedStep, reply string, reads int64)) {
	c := srv.dial()
	for i := range steps {
		srv.late.Store(steps[i].late)
		before := srv.blobReads.Load()
		reply := historyID.ReplaceAllString(do(t, c, steps[i].request), "")
		if strings.HasPrefix(steps[i].request, "HRANDFIELD") {
			reply = fmt.Sprint(len(reply), " bytes")
		}
		fn(&steps[i], reply, srv.blobReads.Load()-before)
	}
}

// Commands that need only a name, a type or a length read no separated value, on any read path.
// Their replies are those of a server that has all data in memory.
func TestMetadataReadsNoSeparatedValue(t *testing.T) {
	t.Parallel()
	script, files := newSeparatedScript(), vfs.NewCrashableMem()
	t.Run("files", func(t *testing.T) { startSeparated(t, setup{}, files, 1, 0).write(t, script.fill) })
	t.Run("memory", func(t *testing.T) {
		srv := startSeparated(t, setup{}, vfs.NewMem(), 128<<20, 0)
		srv.write(t, script.fill)
		srv.play(t, script.steps, func(step *separatedStep, reply string, _ int64) {
			if step.reply = reply; strings.HasPrefix(reply, "-ERR") {
				t.Errorf("%.60s: %s", step.request, reply)
			}
		})
	})
	for name, path := range map[string]struct {
		setup
		cacheBytes int64
		latency    time.Duration
	}{
		"table files":   {setup{}, 1, 0},
		"block cache":   {setup{}, 512 << 20, 0},
		"batched reads": {setup{args: []string{"--disk-reads", "threads"}}, 1, 150 * time.Microsecond},
		"workers":       {setup{portable: true}, 1, 150 * time.Microsecond},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			srv := startSeparated(t, path.setup, files.CrashClone(vfs.CrashCloneCfg{}), path.cacheBytes, path.latency)
			poll.Until(t, "the block indexes are loaded", func() bool {
				st := srv.Store().Stats()
				return st.IndexBytes > 0 && st.IndexMissing == 0 && st.CompactionsNow == 0
			})
			total := int64(0)
			srv.play(t, script.steps, func(step *separatedStep, reply string, reads int64) {
				if total += reads; reply != step.reply || reads > step.maxReads {
					t.Errorf("%.60s: got %.100s with %d reads from blob files, want %.100s", step.request, reply, reads, step.reply)
				}
			})
			if total == 0 {
				t.Error("no request has read a blob file")
			}
		})
	}
}
