package proxy

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

func testMemory(t *testing.T, f fixture) {
	c := connect(t, f.addr)
	large := strings.Repeat("v", 5<<20)
	for _, key := range []string{"a", "b"} {
		_, err := c.Must("SET", key, large)
		check(t, err)
	}
	var readers []testClient
	for range 8 { // their replies exceed the budget
		reader := connect(t, f.addr)
		reader.send("GET a")
		readers = append(readers, reader)
	}
	c.Send("SET", "c", strings.Repeat(large, 6))
	c.send("MGET a b a b a b", "MULTI")
	c.expect("-OOM ...--memory", "-OOM ...--memory", "OK")
	for reply := "QUEUED"; !strings.HasPrefix(reply, "-OOM"); reply = c.receive() {
		if reply != "QUEUED" {
			t.Fatal(reply)
		}
		c.Send("SET", "c", large[:100_000])
		c.Flush()
	}
	c.play("EXEC => -EXECABORT ...; GET c => nil")
	for _, reader := range readers {
		reader.expect(large)
	}
	poll.Until(t, "idle clients hold little memory", func() bool { return f.budget.used.Load() < 2<<20 })
}

// testLongPipeline sends more than the sockets and the proxy's memory can hold before it reads.
func testLongPipeline(t *testing.T, f fixture) {
	c, text := connect(t, f.addr), strings.Repeat("x", 20_000)
	const requests = 3000
	for i := range requests {
		c.Send("ECHO", strconv.Itoa(i)+text)
	}
	check(t, c.Flush())
	for i := 0; i < requests && !t.Failed(); i++ {
		c.expect(strconv.Itoa(i) + text)
	}
}

// testConcurrentRequests needs about three times the proxy's memory for each kind of request.
func testConcurrentRequests(t *testing.T, f fixture) {
	const size, values, clients = 100_000, 40, 20
	text, setup := strings.Repeat("v", size), connect(t, f.addr)
	get := []string{"MGET"}
	for i := range values {
		get = append(get, fmt.Sprint("k", i))
		setup.play("SET " + get[i+1] + " " + text + " => OK")
	}
	var wg sync.WaitGroup
	for range clients {
		c := connect(t, f.addr)
		wg.Go(func() {
			if v, err := c.Must(get...); err != nil || len(v.Elems) != values || v.Elems[values-1].Text != text {
				t.Errorf("MGET returned %d values: %v", len(v.Elems), err)
			}
			c.play("MULTI => OK;" + strings.Repeat("ECHO "+text+" => QUEUED;", values) + "DISCARD => OK")
		})
	}
	wg.Wait()
}

func testStalls(t *testing.T, f fixture) {
	large := strings.Repeat("v", 4<<20)
	_, err := connect(t, f.addr).Must("MSET", "a", large, "b", large, "c", large)
	check(t, err)
	p := startProxy(t, f.nodes[0].Addr(), smallMemory, func(o *Options) { o.stallTimeout = 100 * time.Millisecond })
	idle := connect(t, p.addr)
	for i, input := range []string{"MGET a b c\r\n", "*2\r\n$4\r\nECHO\r\n$10000000\r\nx"} {
		c := connect(t, p.addr)
		check(t, c.Conn.Conn.(*net.TCPConn).SetReadBuffer(64<<10))
		_, err := c.Write([]byte(input))
		check(t, err)
		poll.Until(t, "the stalled client is disconnected", func() bool {
			return p.stats.droppedClients.Load() > int64(i) && p.stats.clients.Load() == 1
		})
	}
	idle.play("PING => PONG")
}

func testMaxClients(t *testing.T, f fixture) {
	p := startProxy(t, f.nodes[0].Addr(), func(o *Options) { o.MaxClients = 1 })
	first := connect(t, p.addr)
	first.play("PING => PONG")
	connect(t, p.addr).expect("-ERR max number of clients reached", closed)
	first.Close()
	poll.Until(t, "the client has left", func() bool { return p.stats.clients.Load() == 0 })
	connect(t, p.addr).play("PING => PONG")
}

// testBatches checks that concurrent clients get their own replies, databases and permissions.
func testBatches(t *testing.T, f fixture) {
	f.onNodes(t, "ACL SETUSER limited on nopass ~own* +@all => OK")
	large := strings.Repeat("v", 3*maxShareReplies)
	connect(t, f.addr).play("MSET secret db0 own " + large + " => OK; SELECT 1 => OK; MSET secret db1 own x => OK")
	deadline := time.Now().Add(time.Minute)
	var wg sync.WaitGroup
	for id := range 24 {
		c := connect(t, f.addr)
		c.play([]string{"PING", "SELECT 1", "AUTH limited x"}[id%3] + " => ...")
		secret, own := []string{"db0", "db1", "-NOPERM ..."}[id%3], []string{large, "x", large}[id%3]
		wg.Go(func() {
			for i := 1; (i < 60 || f.stats.batched.Load() < 200) && !t.Failed(); i++ {
				key, n := fmt.Sprint("own", id), strconv.Itoa(i)
				c.play("INCR " + key + " => " + n)
				c.play("GET secret => " + secret + "; MGET own- " + key + " => [nil " + n + "]")
				if (i+id)%20 == 0 {
					c.play("GET own => " + own + "; GET " + key + " => " + n)
				}
				if time.Now().After(deadline) {
					t.Error("too few requests were batched")
				}
			}
		})
	}
	wg.Wait()
}

// testMixedBatches includes large replies with and without a later write in their slot.
func testMixedBatches(t *testing.T, f fixture) {
	large := strings.Repeat("v", 3*maxShareReplies)
	deadline := time.Now().Add(time.Minute)
	var wg sync.WaitGroup
	for id := range 16 {
		c, key := connect(t, f.addr), fmt.Sprint("{a}", id)
		c.play("MSET " + key + " 0 a " + large + " => OK")
		wg.Go(func() {
			for i := 1; (i < 100 || f.stats.batched.Load() < 1000) && !t.Failed(); i++ {
				step := fmt.Sprintf("GET %s => %d; INCR %[1]s => %[3]d; GET %[1]s => %[3]d", key, i-1, i)
				if (i+id)%20 == 0 {
					step = "GET a => " + large + ";" + step + "; GET a => " + large
				}
				if c.play(step); time.Now().After(deadline) {
					t.Error("too few requests were batched")
				}
			}
		})
	}
	wg.Wait()
}
