package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestClientsThroughProxy checks that standalone clients, with their retries disabled, see no error
// during a planned failover and a rebalance. The soak variant adds RedisVL and LangGraph.js, whose
// keys move only if a large share of the slots does.
func TestClientsThroughProxy(t *testing.T) {
	testnode.Parallel(t)
	node := nodeWith(t, "ioredis")
	// Debian's redis-py predates RESP3.
	pythons := map[int]string{2: testnode.Python(t, "redis", "python3-redis"), 3: testnode.RedisVL(t)}
	p := startProxiedCluster(t)
	port := strconv.Itoa(p.proxy.Port)

	// The first shard owns all but the last two of these slots.
	var tags, blocked []string
	for _, slot := range []int{0, movedSlots / 3, 2 * movedSlots / 3, movedSlots - 1, movedSlots, testnode.Slots - 1} {
		tags = append(tags, tagIn(uint16(slot)))
	}
	for protocol, python := range pythons {
		for library, command := range map[string][]string{"redis-py": {python, "proxy.py"}, "ioredis": {node, filepath.Join("node", "proxy.cjs")}} {
			name := fmt.Sprint(library, "-resp", protocol)
			p.startScript(name, append(append(command, port, strconv.Itoa(protocol), name), tags...)...)
		}
		name := fmt.Sprint("go-redis-resp", protocol)
		p.clients = append(p.clients, startPlainGoRedis(t, p.proxy.Addr(), protocol, name, tags))
	}
	for _, c := range p.clients {
		blocked = append(blocked, tags[0]+c.name+":blocked")
	}
	p.awaitRounds()
	awaitBlocked(t, p.primary, len(blocked))

	testnode.Promote(t, p.replica)
	p.awaitRounds()
	awaitBlocked(t, p.replica, len(blocked))

	if soak.Enabled {
		node = nodeWith(t, "@langchain/langgraph-checkpoint-redis/package.json")
		p.startScript("langgraph", node, filepath.Join("node", "search.cjs"), "proxy", port)
		p.startScript("redisvl", testnode.RedisVL(t), "search_redisvl.py", "proxy", port)
		p.awaitRounds()
	}
	before := p.rounds()
	startRebalance(t, p.replica.Addr(), "--yes", "--by", "slots", "--drain", p.replica.Addr()).end()
	t.Logf("rounds before the rebalance: %v\nand after it: %v", before, p.rounds())
	poll.Within(t, "the drained shard has no slots", time.Minute, func() bool { return slotsOf(t, p.replica) == 0 })
	p.awaitRounds()

	for _, key := range blocked {
		do(t, p.proxy.Node, "RPUSH", key, "released")
	}
	for _, c := range p.clients {
		c.stopAndVerify()
	}
	p.proxy.wantNoFailures(t)
}

// proxiedCluster is a cluster of three shards with a proxy and its clients.
type proxiedCluster struct {
	proxyClients
	primary, replica *testnode.Node // the first shard, by initial role
}

func startProxiedCluster(t *testing.T) *proxiedCluster {
	t.Helper()
	nodes := startUnevenCluster(t, append(smallFirstNode, 0))
	p := &proxiedCluster{primary: nodes[0], replica: nodes[3]}
	poll.Succeeds(t, time.Minute, func() error {
		v, err := p.replica.Do("CLUSTER", "REPLICATE", idOf(t, p.primary))
		return errors.Join(err, v.Err())
	})
	poll.Within(t, "the replica is up", time.Minute, func() bool { return replicationField(t, p.replica, "master_link_status") == "up" })
	p.proxyClients = proxyClients{t: t, proxy: startMeteredProxy(t, p.primary)}
	return p
}

// proxyClients are programs that work continuously, and increment the key "rounds:NAME" after each
// round.
type proxyClients struct {
	t       *testing.T
	proxy   *meteredProxy
	clients []*application
}

func (p *proxyClients) startScript(name string, command ...string) {
	a := startApplication(p.t, os.Environ(), command[0], command[1:]...)
	a.name = name
	p.clients = append(p.clients, a)
}

// rounds returns the number of rounds that each client has completed. It fails the test if a client
// has exited.
func (p *proxyClients) rounds() map[string]int {
	p.t.Helper()
	counts := make(map[string]int)
	for _, c := range p.clients {
		select {
		case <-c.lines:
			c.finish()
			for range c.lines { // the log is complete once the client exits
			}
			p.t.Fatalf("%s has failed:\n%s", c.name, c.log.String())
		default:
			counts[c.name], _ = strconv.Atoi(do(p.t, p.proxy.Node, "GET", c.keyPrefix+"rounds:"+c.name))
		}
	}
	return counts
}

// awaitRounds waits until each client has started and completed a round.
func (p *proxyClients) awaitRounds() {
	p.t.Helper()
	before := p.rounds()
	poll.Succeeds(p.t, 2*time.Minute, func() error {
		for name, n := range p.rounds() {
			if n < before[name]+2 {
				return fmt.Errorf("%s is stuck after %d rounds", name, n)
			}
		}
		return nil
	})
}

// meteredProxy is a proxy that serves metrics.
type meteredProxy struct {
	*testnode.Node
	metricsAddr string
}

func startMeteredProxy(t *testing.T, seed *testnode.Node, flags ...string) *meteredProxy {
	t.Helper()
	port, err := testnode.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	addr := fmt.Sprint("127.0.0.1:", port)
	flags = append([]string{"--metrics-address", addr, "--retry-for", "1m"}, flags...)
	return &meteredProxy{testnode.StartProxy(t, seed, flags...), addr}
}

func (p *meteredProxy) metric(t *testing.T, name string) int {
	t.Helper()
	response, err := http.Get("http://" + p.metricsAddr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\ncairn_proxy_"+name+" ")
	var value float64
	if _, err := fmt.Sscan(rest, &value); err != nil {
		t.Fatalf("%s: %v\n%s", name, err, text)
	}
	return int(value)
}

// wantNoFailures detects the failures that libraries hide by reconnecting or retrying.
func (p *meteredProxy) wantNoFailures(t *testing.T) {
	t.Helper()
	for _, name := range []string{"dropped_connections_total", "unavailable_errors_total", "order_errors_total", "cross_slot_errors_total"} {
		if n := p.metric(t, name); n != 0 {
			t.Errorf("port %d: %s is %d", p.Port, name, n)
		}
	}
}
