package changes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	_ "github.com/cairndb/cairn/engine/types/bloom" // registers the type for rdb.Open
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/feedcheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// source is a node with a connection, and a consumer of its feed.
type source struct {
	*testnode.Node
	t        *testing.T
	conn     *wire.Conn
	consumer feedcheck.Consumer
}

func newSource(t *testing.T, args ...string) *source {
	testnode.Parallel(t)
	s := &source{Node: testnode.StartCairn(t, append([]string{"--appendfsync", "everysec"}, args...)...), t: t}
	var err error
	s.conn, err = s.Dial()
	check(t, err)
	t.Cleanup(func() { _ = s.conn.Close() })
	return s
}

func (s *source) do(lines ...string) (v wire.Value) {
	s.t.Helper()
	for _, line := range lines {
		var err error
		v, err = s.conn.Must(strings.Fields(line)...)
		check(s.t, err)
	}
	return v
}

// loop runs a script's command for i from 1 to n.
func (s *source) loop(n int, key, command string) {
	s.t.Helper()
	_, err := s.conn.Must("EVAL", fmt.Sprintf("for i = 1, %d do redis.call(%s) end", n, command), "1", key)
	check(s.t, err)
}

func (s *source) follow(ctx context.Context, o Options) error {
	o.From = s.consumer.From()
	return Follow(ctx, wire.Endpoint{Addr: s.Addr()}, o, func(e *Event) error {
		_, err := s.consumer.Write(append(e.AppendJSON(nil), '\n'))
		return err
	})
}

// catchUp brings the consumer up to date, and returns the lines other than checkpoints.
func (s *source) catchUp() (lines []*feedcheck.Line) {
	s.t.Helper()
	s.consumer.OnLine = func(l *feedcheck.Line) error {
		if l.Op != string(OpCheckpoint) {
			lines = append(lines, l)
		}
		return nil
	}
	check(s.t, s.follow(s.t.Context(), Options{Once: true}))
	return lines
}

func (s *source) difference() string {
	s.t.Helper()
	var want feedcheck.Consumer
	o := export.Options{Match: "*", Rate: -1, Losses: loss.NewPolicy(func(string) {}, map[loss.Option]bool{loss.NoSnapshot: true})}
	_, err := export.Live(s.t.Context(), wire.Endpoint{Addr: s.Addr()}, o, &want)
	check(s.t, err)
	return s.consumer.Difference(&want)
}

// randomCommands are templates. "@x" is one of two keys of a type, "@*" any key, "#n" a number below
// n, and "~n" a text of up to n bytes.
var randomCommands = strings.Split(`SET @t ~40000; SETRANGE @t #70000 ~20; APPEND @t ~9000; SETBIT @t #900000 1
HSET @h f#30 ~90 f#30 v f#30 v; HSET @h f#30 ~3000; HDEL @h f#30 f#30; HINCRBY @h n 1; HPEXPIREAT @h 4102444800#900 FIELDS 1 f#30; HPERSIST @h FIELDS 1 f#30
SADD @s #30 m#30 m#30; SREM @s #30 m#30; SPOP @s; SMOVE @s @s m#30; SPEXPIREAT @s 4102444800#900 MEMBERS 1 m#30; SUNIONSTORE @s @s @s
ZADD @z #9 m#30 -inf m#30 0.#9 m#30; ZINCRBY @z 1 m#30; ZREM @z m#30; ZPOPMIN @z; ZREMRANGEBYRANK @z 1 #3
LPUSH @l ~9 e#4 e#4; RPUSH @l ~9 e#4 e#4; LPOP @l; RPOP @l #4; LSET @l #9 x; LREM @l 1 e#4; LINSERT @l BEFORE e#4 y; LTRIM @l #3 -1#2; LMOVE @l @l LEFT RIGHT
XADD @x 1-* f ~9; XADD @x 1-* f v g v; XADD @x MAXLEN 1#9 1-* f v; XDEL @x 1-#40; XTRIM @x MINID 1-#30; XGROUP CREATE @x g#2 0 MKSTREAM; XGROUP CREATE @x g#2 0
XREADGROUP GROUP g#2 c#3 COUNT 2 STREAMS @x >; XREADGROUP GROUP g#2 c#3 NOACK COUNT 1 STREAMS @x >; XREADGROUP GROUP g#2 c#3 STREAMS @x 0; XGROUP SETID @x g#2 1-#20
XACK @x g#2 1-#20 1-#20; XAUTOCLAIM @x g#2 c#3 0 0 COUNT 2; XCLAIM @x g#2 c#3 0 1-#20; XGROUP DELCONSUMER @x g#2 c#3; XGROUP DESTROY @x g#9; XNACK @x g#2 FAIL IDS 1 1-#20
JSON.SET @j $ {"a":[]}; JSON.ARRAPPEND @j $.a "~3000"; TS.ADD @m #9000 1; BF.ADD @b #900; PFADD @p #900
PEXPIREAT @* 4102444800#900; PERSIST @*; RENAME @h @h; RENAME @l @l; RENAME @x @x; COPY @z @z REPLACE; DEL @*; MOVE @* 1`, "\n")

var placeholder = regexp.MustCompile(`@.|[#~]\d+`)

func randomCommand(rng *rand.Rand) []string {
	templates := strings.Split(strings.Join(randomCommands, "; "), "; ")
	if rng.IntN(400) == 0 {
		templates = []string{"SWAPDB 0 1", "FLUSHDB"}
	}
	return strings.Fields(placeholder.ReplaceAllStringFunc(templates[rng.IntN(len(templates))], func(p string) string {
		switch n, _ := strconv.Atoi(p[1:]); {
		case p == "@*":
			return fmt.Sprintf("{t}%c%d", "thszlxj"[rng.IntN(7)], rng.IntN(2))
		case p[0] == '@':
			return fmt.Sprint("{t}", p[1:], rng.IntN(2))
		case p[0] == '#':
			return fmt.Sprintf("%0*d", n/900%2*3, rng.IntN(n)) // the milliseconds of a time have three digits
		default:
			return strings.Repeat(string(rune('a'+rng.IntN(26))), 1+rng.IntN(n))
		}
	}))
}

// writeRandomly sends commands in one pipeline, so that they share log records. Some of them fail.
func writeRandomly(conn *wire.Conn, rng *rand.Rand, n int) (sent []string, err error) {
	for range n {
		args := randomCommand(rng)
		sent = append(sent, fmt.Sprintf("%.80s", strings.Join(args, " ")))
		conn.Send(args...)
	}
	for err = conn.Flush(); err == nil && n > 0; n-- {
		_, err = conn.Receive()
	}
	return sent, err
}

var smallPacking = []string{
	"--hash-max-listpack-entries", "4", "--set-max-listpack-entries", "4", "--set-max-intset-entries", "4",
	"--zset-max-listpack-entries", "4", "--list-max-listpack-size", "4",
}

// The copy is compared after every few commands, so that no later change hides a missed one.
func TestRandomCommands(t *testing.T) {
	s := newSource(t, smallPacking...)
	rng, updated := rand.New(rand.NewPCG(seeds.Next(t), 0)), map[string]bool{}
	for range soak.Size(250, 5000) {
		sent, err := writeRandomly(s.conn, rng, 1+rng.IntN(16))
		check(t, err)
		for _, l := range s.catchUp() {
			updated[l.Type] = updated[l.Type] || l.Op == string(OpUpdate)
		}
		if d := s.difference(); d != "" {
			t.Fatalf("after %q, %s", sent, d)
		}
	}
	for _, typ := range []string{"string", "hash", "set", "zset", "list", "stream"} {
		if !updated[typ] {
			t.Errorf("no %s has had an update", typ)
		}
	}
}

// The consumer crashes between any two lines while clients write, and while large values are read.
func TestCrashingConsumer(t *testing.T) {
	s := newSource(t, smallPacking...)
	seed := seeds.Next(t)
	s.do("SELECT 2") // which is never flushed
	s.loop(3000, "queue", `'rpush', KEYS[1], i .. ('x'):rep(500)`)
	s.loop(3000, "wide", `'hset', KEYS[1], i, ('x'):rep(500)`)
	var writer sync.WaitGroup
	writing, stop := context.WithCancel(t.Context())
	writer.Go(func() {
		defer stop()
		rng := rand.New(rand.NewPCG(seed, 1))
		for i := range soak.Size(400, 10_000) {
			n := strconv.Itoa(i)
			_, err := s.conn.Pipeline([]string{"SELECT", "2"}, []string{"LPOP", "queue"}, []string{"RPUSH", "queue", n},
				[]string{"HSET", "wide", n, n}, []string{"SELECT", "0"})
			if err == nil {
				_, err = writeRandomly(s.conn, rng, 10)
			}
			if err != nil {
				t.Error(err)
				return
			}
		}
	})
	rng, errCrash := rand.New(rand.NewPCG(seed, 2)), errors.New("crash")
	s.consumer.OnLine = func(*feedcheck.Line) error {
		if rng.IntN(50) == 0 {
			return errCrash
		}
		return nil
	}
	for writing.Err() == nil {
		if err := s.follow(writing, Options{}); !errors.Is(err, errCrash) && writing.Err() == nil {
			t.Error(err)
			break
		}
	}
	writer.Wait()
	if s.catchUp(); s.difference() != "" {
		t.Error(s.difference())
	}
}

func TestSmallChangesOfLargeValues(t *testing.T) {
	s := newSource(t)
	const n, text = 18_000, `i .. ('x'):rep(500)` // more than one DUMP reads
	s.loop(n, "hash", `'hset', KEYS[1], i, `+text)
	s.loop(n, "list", `'rpush', KEYS[1], `+text)
	s.loop(n/6, "set", `'sadd', KEYS[1], `+text)
	s.loop(n/6, "zset", `'zadd', KEYS[1], i, `+text)
	s.loop(n/6, "stream", `'xadd', KEYS[1], i, 'f', `+text)
	s.do("SETRANGE string 2000000 x", "XGROUP CREATE stream g 0", "XREADGROUP GROUP g c COUNT 2 STREAMS stream >")
	s.catchUp()
	for _, command := range []string{
		"HSET hash 7 changed", "HDEL hash 9", "PEXPIREAT hash 4102444800000", "LPUSH list first", "LTRIM list 1000 -1000", "SADD set new",
		"ZREMRANGEBYRANK zset 0 1", "XADD stream * f v", "XTRIM stream MAXLEN 2200", "XGROUP SETID stream g 2000",
		"XCLAIM stream g c 0 2 JUSTID", "XGROUP DELCONSUMER stream g c", "APPEND string y",
	} {
		s.do(command)
		if lines := s.catchUp(); len(lines) != 1 || lines[0].Op != string(OpUpdate) || lines[0].Size > 2000 && lines[0].Type != "string" {
			t.Errorf("%s is not one small update, but %d lines", command, len(lines))
		}
	}
	if d := s.difference(); d != "" {
		t.Error(d)
	}
}

// A value above 8 MiB is read with several commands, or as one streamed reply.
func TestInterruptedLargeValues(t *testing.T) {
	s := newSource(t)
	afterFirstPart := func(key string, fn func()) {
		s.consumer.OnLine = func(l *feedcheck.Line) error {
			if string(l.Key) == key && l.Part == 1 && fn != nil {
				fn()
				fn = nil
			}
			return nil
		}
		check(t, s.follow(t.Context(), Options{Once: true}))
		if d := s.difference(); d != "" || fn != nil {
			t.Fatalf("%s has no parts, or %s", key, d)
		}
	}
	s.loop(90, "hash", `'hset', KEYS[1], i, ('x'):rep(100000)`)
	afterFirstPart("hash", func() { s.do("SET hash replaced") })
	s.loop(90, "list", `'rpush', KEYS[1], i .. ('x'):rep(100000)`)
	afterFirstPart("list", func() { s.do("LTRIM list 50 -1") })

	s.loop(90, "stream", `'xadd', KEYS[1], i, 'f', ('x'):rep(100000)`)
	s.loop(90, "first", `'hset', KEYS[1], i, ('x'):rep(20000)`)
	s.loop(90, "second", `'xadd', KEYS[1], i, 'f', ('x'):rep(100000)`)
	afterFirstPart("first", func() { s.do("DEL stream second") })

	s.do("JSON.SET json $ []")
	s.loop(90, "json", `'json.arrappend', KEYS[1], '$', '"' .. ('x'):rep(100000) .. '"'`)
	afterFirstPart("json", func() { check(t, s.Restart(true)) })
}

// changes runs the command for the consumer, and returns its exit code and standard error.
func (s *source) changes(args ...string) (code int, stderr string) {
	s.t.Helper()
	var errOut bytes.Buffer
	cmd := exec.CommandContext(s.t.Context(), testnode.Binary(s.t), append([]string{"changes", s.Addr(), "--once", "--from", s.consumer.From()}, args...)...)
	cmd.Stdout, cmd.Stderr = &s.consumer, &errOut
	if err := cmd.Run(); !errors.As(err, new(*exec.ExitError)) {
		check(s.t, err)
	}
	return cmd.ProcessState.ExitCode(), errOut.String()
}

func (s *source) expectExit(want int, message string, args ...string) {
	s.t.Helper()
	if code, stderr := s.changes(args...); code != want || !strings.Contains(stderr, message) {
		s.t.Fatalf("with %q, the exit code is %d instead of %d, or the error lacks %q: %s", args, code, want, message, stderr)
	}
}

func (s *source) engineStat(name string) int64 {
	s.t.Helper()
	info, err := s.Info("engine")
	check(s.t, err)
	n, err := strconv.ParseInt(info[name], 10, 64)
	check(s.t, err)
	return n
}

// fill logs about this many megabytes, and flushes the store so that recovery needs none of them.
func (s *source) fill(megabytes int) {
	for i := range megabytes * 10 {
		s.do(fmt.Sprint("SET filler ", strings.Repeat(strconv.Itoa(i%10), 100_000)))
	}
	s.do("DEL filler", "SAVE")
}

func TestHeldLogIsBounded(t *testing.T) {
	s := newSource(t, "--log-segment-size", "1mb", "--log-retention", "0", "--replication-max-held", "8mb")
	s.do("MSET a old b old")
	s.expectExit(0, "")
	hung, err := s.Dial()
	check(t, err)
	defer hung.Close()
	position := s.do("CAIRN.CHANGES $").Field("position").Text
	_, err = hung.Must("CAIRN.CHANGES", position)
	check(t, err)
	s.do("DEL a", "SET b new")
	gap := s.engineStat("log_end_offset")

	s.fill(5)
	poll.Until(t, "the connection holds log", func() bool { s.do("SAVE"); return s.engineStat("log_held_changes_bytes") > 2<<20 })
	s.fill(5)
	poll.Until(t, "the log is dropped", func() bool { s.do("SAVE"); return s.engineStat("log_start_offset") > gap })
	if _, err := hung.Must("CAIRN.CHANGES", position); !wire.IsReply(err, "TOOOLD") {
		t.Errorf("got %v, want TOOOLD", err)
	}
	s.expectExit(1, "the cursor is too old")
	if s.expectExit(0, "", "--resync"); s.difference() != "" {
		t.Error(s.difference())
	}
}

func TestCursorIsTiedToItsFeed(t *testing.T) {
	s := newSource(t)
	s.do("SET a 1")
	s.expectExit(0, "", "--match", "a*", "--match", "b*")
	s.expectExit(0, "", "--match", "b*", "--match", "a*")
	s.expectExit(2, "another selection", "--match", "a*")
	s.Node = testnode.StartCairn(t)
	if s.expectExit(2, "another cluster or server", "--match", "a*", "--match", "b*"); s.consumer.Len() != 1 {
		t.Error("an empty server has erased the consumer's copy")
	}
	truncated := s.consumer.From()
	err := Follow(t.Context(), wire.Endpoint{Addr: s.Addr()}, Options{From: truncated[:len(truncated)-4]}, nil)
	if !errors.Is(err, ErrInvalidCursor) {
		t.Errorf("a truncated cursor gives %v", err)
	}
}

func TestPermissions(t *testing.T) {
	s := newSource(t)
	s.do("ACL SETUSER acme on >pw ~{acme}* ~*:public ~exact %W~log:* +@read +@connection +time +cluster|slots",
		"ACL SETUSER lister on >pw ~* +@read +@connection -dump", "ACL SETUSER one on >pw ~* +@read +@connection db=0",
		"MSET {acme}own 1 {zeta}secret 2")
	s.expectExit(1, "--match", "--user", "acme", "--password", "pw")
	var names []string
	s.consumer.OnLine = func(l *feedcheck.Line) error {
		if l.Key != "" {
			names = append(names, l.Op+" "+string(l.Key))
		}
		return nil
	}
	for range 2 {
		s.expectExit(0, "", "--user", "acme", "--password", "pw", "--namespace", "acme", "--keys-only")
		s.do("DEL {acme}own {zeta}secret")
	}
	if got := strings.Join(names, ", "); got != "changed own, delete own" {
		t.Errorf("the tenant has received %q", got)
	}
	for _, c := range []struct {
		user, options string
		allowed       bool
	}{
		{"acme", "MATCH {acme}a?b* MATCH *:public MATCH exact", true}, {"acme", "MATCH {acme}* MATCH {zeta}*", false},
		{"acme", "MATCH {[az]*", false}, {"acme", "MATCH exact*", false}, {"acme", "MATCH log:*", false},
		{"acme", "MATCH {acme}* DB 0 LIST {zeta}secret 0", false},
		{"lister", "", false}, {"one", "DB 0", true}, {"one", "DB 1", false}, {"one", "", false},
	} {
		s.do("AUTH " + c.user + " pw")
		if _, err := s.conn.Must(strings.Fields("CAIRN.CHANGES $ " + c.options)...); (err == nil) != c.allowed {
			t.Errorf("%s with %q: %v", c.user, c.options, err)
		}
	}
}

func TestBlock(t *testing.T) {
	s := newSource(t)
	block := func() *wire.Conn {
		conn, err := s.Dial()
		check(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		conn.Send("CAIRN.CHANGES", s.do("CAIRN.CHANGES $").Field("position").Text, "MATCH", "wanted", "BLOCK", "0")
		check(t, conn.Flush())
		return conn
	}
	waiting := func(n int) func() bool {
		return func() bool { return strings.Count(s.do("CLIENT LIST").Text, "flags=b") == n }
	}
	leaving, staying := block(), block()
	poll.Until(t, "both requests wait", waiting(2))
	check(t, leaving.Close())
	poll.Until(t, "the request of the closed connection ends", waiting(1))
	s.do("SET other 1", "SET wanted 1")
	v, err := staying.Receive()
	if found := v.Field("keys").Elems; err != nil || len(found) != 1 || found[0].Elems[1].Text != "wanted" {
		t.Errorf("got %v, %v", v, err)
	}
}
