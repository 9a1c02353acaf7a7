package server

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// slowDisk delays the point reads of table files, and can hold them.
type slowDisk struct {
	vfs.FS
	hold    sync.RWMutex
	reading atomic.Int64
}

type slowDiskFile struct {
	vfs.File
	disk *slowDisk
}

func (d *slowDisk) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.Open(name, opts...)
	if err != nil || len(opts) != 1 || opts[0] != vfs.RandomReadsOption {
		return f, err
	}
	return slowDiskFile{f, d}, nil
}

// Remove keeps the inputs of compactions. Otherwise, until the table reader has loaded the outputs,
// reads would fall back to Pebble and run one at a time.
func (d *slowDisk) Remove(name string) error {
	if strings.HasSuffix(name, ".sst") || strings.HasSuffix(name, ".blob") {
		return nil
	}
	return d.FS.Remove(name)
}

func (f slowDiskFile) ReadAt(p []byte, off int64) (int, error) {
	f.disk.reading.Add(1)
	defer f.disk.reading.Add(-1)
	f.disk.hold.RLock()
	defer f.disk.hold.RUnlock()
	time.Sleep(150 * time.Microsecond) // simulated latency: the store batches only reads that wait
	return f.File.ReadAt(p, off)
}

const coldKeys = 400

// padding returns an incompressible value, which keeps its neighbours from sharing a block.
func padding() (s string) {
	for range 15 {
		s += rand.Text()
	}
	return s
}

// startCold starts a server whose keys, and the fields of the hash h, are in table files only. So
// are the values that the requests create.
func startCold(t *testing.T, s setup, method string, requests ...string) (*testServer, *slowDisk) {
	disk := &slowDisk{FS: vfs.NewMem()}
	s.args = append(s.args, "--disk-reads", method)
	s.store = func(o *engine.Options) {
		o.FS, o.RecordCacheBytes, o.CacheBytes, o.DiskReads = disk, 1<<20, 1, method
	}
	srv := start(t, s)
	c := srv.dial()
	if s.cluster != nil {
		claimAllSlots(t, c)
	}
	var writes [][]string
	add := func(line string) { writes = append(writes, strings.Fields(line)) }
	for _, request := range requests {
		add(request)
	}
	for i := range 2 * coldKeys {
		add(fmt.Sprintf("HSET h f%d %01000d pad%d %s", i, i, i, padding()))
	}
	for i := range coldKeys {
		add(fmt.Sprintf("SET k%d %d", i, i))
		add(fmt.Sprintf("SET pad%d %s", i, padding()))
	}
	for i := range 4000 {
		if add(fmt.Sprintf("SET filler%d %0500d", i, i)); i%500 == 0 {
			add("SAVE")
		}
	}
	add("SAVE")
	submit(t, c, writes...)
	skip(t, c, len(writes))
	next := 0
	poll.Until(t, "reads go to the table files and wait", func() bool {
		next++
		do(t, c, fmt.Sprint("GET filler", next))
		st := srv.Store().Stats()
		return srv.Store().DiskBound() && st.BlockReads > 2 && st.CompactionsNow == 0
	})
	return srv, disk
}

func claimAllSlots(t *testing.T, c *wire.Conn) {
	t.Helper()
	expect(t, c, "CLUSTER ADDSLOTSRANGE 0 16383", "+OK")
	poll.Until(t, "the node accepts writes", func() bool { return do(t, c, "DEL absent") == ":0" })
}

// receiveAll returns the next n replies.
func receiveAll(t *testing.T, c *wire.Conn, n int) string {
	t.Helper()
	var replies []string
	for range n {
		v, err := c.Receive()
		if err != nil {
			t.Fatal(err)
		}
		replies = append(replies, v.String())
	}
	return strings.Join(replies, " ")
}

func sendLines(t *testing.T, c *wire.Conn, lines ...string) {
	t.Helper()
	for _, line := range lines {
		c.Send(strings.Fields(line)...)
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
}

// TestColdReadsOverlap holds the disk until several reads of one connection are in flight.
func TestColdReadsOverlap(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		srv, disk := startCold(t, s, "threads")
		c, other := srv.dial(), srv.dial()
		expect(t, other, "SET hot 1", "+OK")
		expect(t, other, "HLEN h", fmt.Sprint(":", 4*coldKeys))
		numbered := func(format string, from int) (words []string) {
			for i := range 20 {
				words = append(words, fmt.Sprintf(format, from+i))
			}
			return words
		}
		many := func(format string, from int) string { return strings.Join(numbered(format, from), " ") }
		for _, step := range []struct {
			requests []string
			want     string
		}{
			{numbered("GET k%d", 0), many(`$"%d"`, 0)},
			{numbered("INCR k%d", 20), many(":%d", 21)},
			{[]string{"EXISTS " + many("k%d", 40)}, ":20"},
			{[]string{"DEL " + many("k%d", 60)}, ":20"},
			{[]string{"MGET " + many("k%d", 80)}, `$"99"`},
			{numbered("HSTRLEN h f%d", 100), strings.TrimSpace(strings.Repeat(":1000 ", 20))},
			{numbered("HSET h f%d new", 120), strings.TrimSpace(strings.Repeat(":0 ", 20))},
			{[]string{"HMGET h " + many("f%d", 0)}, `019"`},
		} {
			if name, _, _ := strings.Cut(step.requests[0], " "); s.portable && (name == "HSTRLEN" || name == "HSET") {
				continue // only an event loop fetches the elements of a pipeline
			}
			disk.hold.Lock()
			sendLines(t, c, step.requests...)
			func() {
				defer disk.hold.Unlock()
				poll.Until(t, step.requests[0]+" has several reads in flight", func() bool { return disk.reading.Load() >= 5 })
				expect(t, other, "GET hot", `$"1"`)
			}()
			if got := receiveAll(t, c, len(step.requests)); !strings.Contains(got, step.want) {
				t.Errorf("%s: got %s, want %s", step.requests[0], got, step.want)
			}
		}
	})
}

// TestColdMembersAreReadWithoutLock lets many clients update one sorted set.
func TestColdMembersAreReadWithoutLock(t *testing.T) {
	mainDrivers(t, func(t *testing.T, s setup) {
		var requests []string
		for i := range 3000 {
			requests = append(requests, fmt.Sprintf("ZADD z %d m%d %d %s", i, i, i, padding()))
		}
		srv, disk := startCold(t, s, "threads", requests...)
		clients := make([]*wire.Conn, 12)
		for i := range clients {
			clients[i] = srv.dial()
		}
		expect(t, clients[0], "ZINCRBY z 1 m7", `$"8"`) // loads the order index
		func() {
			disk.hold.Lock()
			defer disk.hold.Unlock()
			for i, c := range clients {
				sendLines(t, c, fmt.Sprint("ZINCRBY z 1 m", 100+i))
			}
			poll.Until(t, "several reads are in flight", func() bool { return disk.reading.Load() >= 2 })
		}()
		for i, c := range clients {
			if got, want := receiveAll(t, c, 1), fmt.Sprintf(`$"%d"`, 101+i); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

// TestColdPipelines checks the order of replies and the effects of writes with each disk-reads
// method.
func TestColdPipelines(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"auto", "threads", "sync"} {
		t.Run(method, func(t *testing.T) {
			t.Parallel()
			srv, _ := startCold(t, setup{}, method)
			c := srv.dial()
			var requests, want []string
			for i := 0; i < coldKeys; i += 4 {
				requests = append(requests, fmt.Sprint("INCR k", i), fmt.Sprint("GET k", i), fmt.Sprint("GET none", i),
					fmt.Sprint("DEL k", i+1), fmt.Sprint("GET k", i+1), "MULTI", fmt.Sprint("STRLEN k", i+2), "DISCARD", fmt.Sprint("SETNX k", i+3, " x"))
				want = append(want, fmt.Sprintf(`:%d $"%d" $null :1 $null +OK +QUEUED +OK :0`, i+1, i+1))
			}
			sendLines(t, c, requests...)
			if got := receiveAll(t, c, len(requests)); got != strings.Join(want, " ") {
				t.Errorf("got %s", got)
			}
			expect(t, c, "DBSIZE", fmt.Sprint(":", 4001+coldKeys*7/4))
		})
	}
}

// TestClientDisconnectsDuringFetch closes one connection and kills another while their reads are
// held.
func TestClientDisconnectsDuringFetch(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only event loops park connections")
	}
	t.Parallel()
	srv, disk := startCold(t, setup{}, "threads")
	closed, killed, other := srv.dial(), srv.dial(), srv.dial()
	id := do(t, killed, "CLIENT ID")[1:]
	disk.hold.Lock()
	func() {
		defer disk.hold.Unlock()
		sendLines(t, closed, "GET k1")
		sendLines(t, killed, "INCR k2")
		poll.Until(t, "both reads are in flight", func() bool { return disk.reading.Load() >= 2 })
		_ = closed.Close()
		expect(t, other, "CLIENT KILL ID "+id, ":1")
	}()
	if v, err := killed.Receive(); err == nil {
		t.Errorf("the killed connection got %s", v)
	}
	expect(t, other, "GET k2", `$"2"`)
}

// TestColdWritesOfDisconnectedClientRun sends a pipeline and closes the socket without reading. The
// server must not send replies while it waits for the disk, because the peer would reset the
// connection and the remaining requests would be lost. On a slow machine, groupTime causes replies
// to be sent anyway, so the test passes if any one pipeline runs to completion.
func TestColdWritesOfDisconnectedClientRun(t *testing.T) {
	t.Parallel()
	srv, _ := startCold(t, setup{}, "threads")
	other := srv.dial()
	expect(t, other, "PING", "+PONG")
	clients := srv.node.Clients.Len()
	for i := range coldKeys / 4 {
		departed := srv.dial()
		expect(t, departed, "PING", "+PONG")
		last := fmt.Sprint("last", i)
		sendLines(t, departed, "PING", fmt.Sprint("INCR k", i), "SET "+last+" x")
		_ = departed.Close()
		poll.Until(t, "the connection has ended", func() bool { return srv.node.Clients.Len() == clients })
		if do(t, other, "EXISTS "+last) == ":1" {
			expect(t, other, fmt.Sprint("GET k", i), fmt.Sprintf(`$"%d"`, i+1))
			return
		}
	}
	t.Error("no pipeline ran to completion")
}

// TestColdElementInScript reads cold fields from scripts that do not declare the key.
func TestColdElementInScript(t *testing.T) {
	oneDriver(t, func(t *testing.T, s setup) {
		srv, _ := startCold(t, s, "threads")
		c := srv.dial()
		for i := range 20 {
			args := []string{"EVAL", fmt.Sprintf("return redis.call('hstrlen', 'h', 'f%d')", i), "0"}
			if i%2 == 1 {
				args = append(args[:2], "1", "other")
			}
			if v, err := c.Do(args...); err != nil || v.Int() != 1000 {
				t.Fatalf("%q: got %v, %v; want 1000", args, v, err)
			}
		}
	})
}
