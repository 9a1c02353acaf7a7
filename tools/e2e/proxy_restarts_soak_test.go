//go:build soak

package e2e

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

var primaryRestarts = flag.Int("restarts", 100, "number of restarts in TestRestartsThroughProxy")

// TestRestartsThroughProxy checks that SIGTERM of a primary is invisible to the proxy's clients.
// They never reconnect or retry, and each knows the only correct reply to its requests.
func TestRestartsThroughProxy(t *testing.T) {
	testnode.Parallel(t)
	c := startRedundantCluster(t, nil, nil)
	slots := []int{0, testnode.Slots / 2, testnode.Slots - 1}
	l := &restartLoad{t: t}
	for _, slot := range slots {
		l.tags = append(l.tags, tagIn(uint16(slot)))
	}
	defer l.abort()
	l.start(c.proxies)
	for i := range *primaryRestarts {
		primary := c.primaryOf(slots[i%len(slots)])
		c.restart(primary)
		if l.awaitProgress(); t.Failed() {
			t.Fatalf("clients failed during restart %d, of port %d", i+1, primary.Port)
		}
	}
	l.finish()
	for _, proxy := range c.proxies {
		proxy.wantNoFailures(t)
		batched := proxy.metric(t, "batched_requests_total")
		t.Logf("port %d: %d requests, %d of them batched", proxy.Port, proxy.metric(t, "requests_total"), batched)
		if batched == 0 {
			t.Error("the load was too light for batching")
		}
	}
}

const (
	pipelinersPerProxy = 16
	// Clients start their rounds at multiples of this interval, so that a light load is batched.
	restartLoadInterval = 40 * time.Millisecond
	// endOfStream follows the last number in a list or channel.
	endOfStream = "end"
)

// restartLoad is the set of clients of TestRestartsThroughProxy.
type restartLoad struct {
	t    *testing.T
	tags []string // one for each shard

	clients  []*strictClient
	rounds   []*atomic.Int64 // of each client that works continuously
	atEnd    []func()        // these run once the senders have stopped
	stopping atomic.Bool

	senders, receivers sync.WaitGroup
}

func (l *restartLoad) start(proxies []*meteredProxy) {
	var channels []string
	for i := range proxies {
		channels = append(channels, fmt.Sprint("channel:", i))
	}
	for _, proxy := range proxies {
		l.subscribe(proxy, "2", len(channels), "SUBSCRIBE", channels...)
		l.subscribe(proxy, "3", len(channels), "PSUBSCRIBE", "channel:*")
	}
	for i, proxy := range proxies {
		l.publish(proxy, channels[i])
		for range pipelinersPerProxy {
			l.repeat(l.connect(proxy, "pipeline"), l.incrementInPipeline)
		}
		l.repeat(l.connect(proxy, "transaction"), l.incrementInTransactions)
		l.repeat(l.connect(proxy, "script"), l.incrementInScripts)
		for _, tag := range l.tags {
			l.pushAndPop(proxy, proxies[(i+1)%len(proxies)], tag)
			l.stayIdle(proxy, tag)
		}
	}
}

// repeat calls round with 1, 2 and so on. It returns the number of completed rounds.
func (l *restartLoad) repeat(c *strictClient, round func(c *strictClient, n int)) *atomic.Int64 {
	rounds := new(atomic.Int64)
	l.rounds = append(l.rounds, rounds)
	l.senders.Go(func() {
		for n := 1; !l.stopping.Load() && !c.closed.Load(); n++ {
			time.Sleep(time.Until(time.Now().Truncate(restartLoadInterval).Add(restartLoadInterval)))
			round(c, n)
			rounds.Add(1)
		}
	})
	return rounds
}

// awaitProgress waits until each sender has started and completed a round, or a client has failed.
func (l *restartLoad) awaitProgress() {
	var before []int64
	for _, rounds := range l.rounds {
		before = append(before, rounds.Load())
	}
	for i, rounds := range l.rounds {
		poll.Within(l.t, "each client completes a round", 2*time.Minute, func() bool {
			return l.t.Failed() || rounds.Load() >= before[i]+2
		})
	}
}

func (l *restartLoad) finish() {
	l.stopping.Store(true)
	l.senders.Wait()
	for _, step := range l.atEnd {
		step()
	}
	l.receivers.Wait()
}

func (l *restartLoad) abort() {
	for _, c := range l.clients {
		c.close()
	}
	l.senders.Wait()
	l.receivers.Wait()
}

func (l *restartLoad) incrementInPipeline(c *strictClient, n int) {
	tags := slices.Repeat(l.tags, 2)
	for _, tag := range tags {
		c.send("INCR", tag+c.name)
	}
	for i := range tags {
		c.expect(2*n - 1 + i/len(l.tags))
	}
}

func (l *restartLoad) incrementInTransactions(c *strictClient, n int) {
	for _, tag := range l.tags {
		c.send("MULTI").send("INCR", tag+c.name).send("DECR", tag+c.name+":negated").send("EXEC")
		c.expect("OK", "QUEUED", "QUEUED", []int{n, -n})
	}
}

// incrementInScripts loads its script only once, although a restarted node has forgotten it.
func (l *restartLoad) incrementInScripts(c *strictClient, n int) {
	const script, sha = "return redis.call('INCR', KEYS[1])", "61636018f4e6b5817b89791bbed242f93fa089e3"
	if n == 1 {
		c.send("SCRIPT", "LOAD", script).expect(sha)
	}
	for _, tag := range l.tags {
		c.send("EVALSHA", sha, "1", tag+c.name).expect(2*n - 1)
		c.send("EVAL", script, "1", tag+c.name).expect(2 * n)
	}
}

// pushAndPop passes consecutive numbers through a list, to a client that is usually blocked.
func (l *restartLoad) pushAndPop(from, to *meteredProxy, tag string) {
	producer, consumer := l.connect(from, "producer"), l.connect(to, "consumer")
	key := tag + producer.name
	rounds := l.repeat(producer, func(c *strictClient, n int) { c.send("RPUSH", key, strconv.Itoa(n)).receive() })
	l.atEnd = append(l.atEnd, func() { producer.send("RPUSH", key, fmt.Sprint(rounds.Load()+1, endOfStream)).receive() })
	l.receivers.Go(func() {
		consumer.expectStreams(1, func() wire.Value { return consumer.send("BLPOP", key, "0").receive() })
	})
}

// publish sends consecutive numbers to a channel, two in each pipeline.
func (l *restartLoad) publish(proxy *meteredProxy, channel string) {
	c := l.connect(proxy, "publisher")
	rounds := l.repeat(c, func(c *strictClient, n int) {
		c.send("PUBLISH", channel, strconv.Itoa(2*n-1)).send("PUBLISH", channel, strconv.Itoa(2*n))
		c.receive()
		c.receive()
	})
	l.atEnd = append(l.atEnd, func() { c.send("PUBLISH", channel, fmt.Sprint(2*rounds.Load()+1, endOfStream)).receive() })
}

func (l *restartLoad) subscribe(proxy *meteredProxy, protocol string, channels int, command string, names ...string) {
	c := l.connect(proxy, "subscriber")
	c.send("HELLO", protocol).receive()
	for i, name := range names {
		c.send(command, name).expect([]any{strings.ToLower(command), name, i + 1})
	}
	l.receivers.Go(func() { c.expectStreams(channels, c.receive) })
}

// stayIdle adds a client that sends nothing during the restarts, and one that stays blocked.
func (l *restartLoad) stayIdle(proxy *meteredProxy, tag string) {
	idle, blocked := l.connect(proxy, "idle"), l.connect(proxy, "blocked")
	counter, list := tag+idle.name, tag+blocked.name
	idle.send("INCR", counter).expect(1)
	blocked.send("BLPOP", list, "0").flush()
	l.atEnd = append(l.atEnd, func() {
		idle.send("INCR", counter).send("RPUSH", list, "released").expect(2, 1)
		blocked.expect([]string{list, "released"})
	})
}

func (l *restartLoad) connect(proxy *meteredProxy, kind string) *strictClient {
	conn, err := proxy.Dial()
	if err != nil {
		l.t.Fatal(err)
	}
	conn.Timeout = 90 * time.Second
	c := &strictClient{t: l.t, conn: conn, name: fmt.Sprintf("%s:%d:%d", kind, proxy.Port, len(l.clients))}
	l.clients = append(l.clients, c)
	return c
}

// strictClient fails the test at its first error or unexpected reply, and then closes.
type strictClient struct {
	t      *testing.T
	name   string
	conn   *wire.Conn
	closed atomic.Bool
}

func (c *strictClient) close() {
	c.closed.Store(true)
	c.conn.Close()
}

func (c *strictClient) check(err error) {
	if err != nil && !c.closed.Load() {
		c.t.Errorf("%s at %s: %v", c.name, time.Now().Format("15:04:05.000"), err)
		c.close()
	}
}

func (c *strictClient) send(args ...string) *strictClient {
	c.conn.Send(args...)
	return c
}

func (c *strictClient) flush() { c.check(c.conn.Flush()) }

func (c *strictClient) receive() wire.Value {
	c.flush()
	v, err := c.conn.Receive()
	c.check(err)
	c.check(v.Err())
	return v
}

// expect compares the next replies with values that print the same.
func (c *strictClient) expect(replies ...any) {
	for _, want := range replies {
		v := c.receive()
		if text := fmt.Sprint(want); v.Text != text && fmt.Sprint(v.Strings()) != text {
			c.check(fmt.Errorf("got %v, want %v", v, want))
		}
	}
}

// expectStreams reads replies that end with the name of a list or channel and a number, until the
// given number of streams have ended. The numbers of each must be consecutive.
func (c *strictClient) expectStreams(streams int, next func() wire.Value) {
	counts := make(map[string]int)
	for streams > 0 && !c.closed.Load() {
		v := next()
		if len(v.Elems) < 2 {
			c.check(fmt.Errorf("unexpected reply %v", v))
			return
		}
		name := v.Elems[len(v.Elems)-2].Text
		number, last := strings.CutSuffix(v.Elems[len(v.Elems)-1].Text, endOfStream)
		if counts[name]++; number != strconv.Itoa(counts[name]) {
			c.check(fmt.Errorf("got %v, want number %d", v, counts[name]))
		}
		if last {
			streams--
		}
	}
}
