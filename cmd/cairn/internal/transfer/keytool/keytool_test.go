package keytool

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// standalone is a simulated node with a connection as the default user.
type standalone struct {
	t        *testing.T
	conn     *wire.Conn
	endpoint wire.Endpoint
}

func startStandalone(t *testing.T, s *sim.Sim) *standalone {
	t.Helper()
	node := s.StartNodes(1, "--cluster-enabled", "no")[0]
	conn, err := node.Dial()
	if err != nil {
		t.Fatal(err)
	}
	return &standalone{t, conn, wire.Endpoint{Addr: node.Addr(), Dialer: s.Dial}}
}

func (n *standalone) do(args ...string) wire.Value {
	n.t.Helper()
	v, err := n.conn.Must(args...)
	if err != nil {
		n.t.Fatalf("%.80q: %v", args, err)
	}
	return v
}

func (n *standalone) fill(format string, count, size int) {
	args, value := []string{"MSET"}, strings.Repeat("v", size)
	for i := range count {
		args = append(args, fmt.Sprintf(format, i), value)
	}
	n.do(args...)
}

// open connects as a new user with these ACL rules.
func (n *standalone) open(rules string) *Client {
	n.t.Helper()
	n.do(strings.Fields("ACL SETUSER u reset on >secret " + rules)...)
	e := n.endpoint
	e.User, e.Password = "u", "secret"
	c, err := Open(n.t.Context(), e)
	if err != nil {
		n.t.Fatal(err)
	}
	return c
}

func (n *standalone) usage(c *Client, o UsageOptions) *Usage {
	n.t.Helper()
	u, err := c.Usage(n.t.Context(), o)
	if err != nil {
		n.t.Fatal(err)
	}
	return u
}

func TestStandalone(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		n := startStandalone(t, s)
		n.fill("app:%d:name", 300, 10)
		n.fill("other:%d", 100, 10)
		n.do("SET", "app:session", "v", "EX", "1000")
		n.do("HSET", "app:\xff hash", "f", "v")
		n.do("SETRANGE", "app:large", "100000", "v")
		n.do("SELECT", "3")
		n.do("SET", "app:elsewhere", "v")
		n.do("SELECT", "0")

		c := n.open("+@all ~*")
		if dbs, _, err := c.Databases(t.Context()); err != nil || !slices.Equal(dbs, []int{0, 3}) {
			t.Errorf("Databases returned %v, %v", dbs, err)
		}
		u := n.usage(c, UsageOptions{})
		if app := find(u.Root, "app:"); !u.Exact || u.Root.Keys != 403 || app.Keys != 303 || app.KeysWithoutTTL != 302 ||
			find(app, "app:*:").Keys != 300 || len(u.Largest) != 1 || u.Largest[0].Name != "app:large" {
			t.Errorf("the usage is %+v, with app: %+v", u, app)
		}
		if counters, err := c.keyspaceStats(t.Context(), 0); err != nil || counters.within(slotsOf()).bytes != u.Root.Bytes {
			t.Errorf("%d bytes differ from the counters: %v", u.Root.Bytes, err)
		}
		if u := n.usage(c, UsageOptions{Prefix: "app:7", Separator: ":n"}); u.Root.Keys != 11 {
			t.Errorf("the usage of a prefix is %+v", u.Root)
		}

		c = n.open("+@all ~app:* %R~other:1*")
		found := 0
		denied, err := c.Scan(t.Context(), ScanOptions{Payloads: true}, func(b Batch) error {
			for _, k := range b.Keys {
				if found++; (k.Name == "app:large") != (k.Payload == "") || k.Payload != "" && k.Payload != n.do("DUMP", k.Name).Text {
					t.Errorf("wrong payload: %+v", k)
				}
			}
			return nil
		})
		if err != nil || found != 314 || denied != 89 {
			t.Errorf("Scan found %d keys and skipped %d: %v", found, denied, err)
		}
		if _, err := c.Delete(t.Context(), Selection{}); !errors.Is(err, ErrEmptyPattern) {
			t.Errorf("an empty pattern returned %v", err)
		}
		if _, err := n.open("+@all -@write ~*").Delete(t.Context(), Selection{Match: "*"}); !wire.IsReply(err, "NOPERM") {
			t.Errorf("a read-only user got %v", err)
		}
		if _, err := n.open("+@all -scan ~*").Usage(t.Context(), UsageOptions{}); !wire.IsReply(err, "NOPERM") {
			t.Errorf("a user without SCAN got %v", err)
		}
		deleted, err := n.open("+@all ~app:* %R~other:*").Delete(t.Context(), Selection{Match: "*"})
		if err != nil || deleted.Keys != 303 || deleted.Denied != 100 || deleted.Bytes != find(u.Root, "app:").Bytes {
			t.Errorf("Delete returned %+v, %v", deleted, err)
		}
		if info := n.do("INFO", "keyspace").Text; !strings.Contains(info, "db0:keys=100,") || !strings.Contains(info, "db3:keys=1,") {
			t.Errorf("after Delete: %s", info)
		}

		for _, request := range []string{
			"SCAN 5 5", "SCAN -1 5", "SCAN 0 2147483649", "SCAN 0 5 COUNT 0", "SCAN 0 5 MATCH", "SCAN 0 5 DEPTH 1", "USAGE 0 5 DEPTH 17",
		} {
			if v, err := n.conn.Do(strings.Fields("CAIRN.KEYS " + request)...); err != nil || v.Code() != "ERR" {
				t.Errorf("%s returned %v, %v", request, v, err)
			}
		}
	})
}

// TestSampleOfSkewedData uses data in which a uniform sample would miss the giant keys, and
// misjudge the slot with a hash tag.
func TestUnconfirmedDeletionFails(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		n := startStandalone(t, s)
		n.fill("key:%d", 10, 1)
		_, err := n.open("~* +@all -cairn.waitsync").Delete(t.Context(), Selection{Match: "key:*"})
		if err == nil || !strings.Contains(err.Error(), "could undo the deletes") {
			t.Errorf("got %v, want an error about the unconfirmed deletes", err)
		}
	})
}

func TestSampleOfSkewedData(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		n := startStandalone(t, s)
		n.fill("small:%d", 12_000, 10)
		n.fill("medium:%d", 4000, 200)
		n.fill("tagged:{a}:%d", 8000, 30)
		for _, key := range []string{"giant:1", "giant:2", "giant:{a}"} {
			n.do("SETRANGE", key, "1000000", "v")
		}
		c := n.open("+@all ~*")
		exact := n.usage(c, UsageOptions{Exact: true})
		c.exactKeys = 0
		sampled := n.usage(c, UsageOptions{})
		if sampled.Exact || sampled.Examined >= exact.Examined {
			t.Errorf("the sample has %d keys", sampled.Examined)
		}
		for _, prefix := range []string{"", "small:", "medium:", "tagged:", "giant:"} {
			got, want := find(sampled.Root, prefix), find(exact.Root, prefix)
			// The chance of an error above four times the margin is less than one in a million.
			near := func(got, margin, want int64) bool { return max(got-want, want-got) <= 4*margin && margin <= want/2+100 }
			if want.Keys == 0 || !near(got.Keys, got.KeysMargin, want.Keys) || !near(got.Bytes, got.BytesMargin, want.Bytes) {
				t.Errorf("the estimate is %+v, want %+v", got, want)
			}
		}
	})
}

func TestUsageOfAPrefixIsExactInALargeDatabase(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		n := startStandalone(t, s)
		n.fill("other:%d", 9000, 10)
		n.fill("tenant:%d", 30, 10)
		n.fill("{tag}other:%d", 5000, 10)
		n.fill("{tag}tenant:%d", 30, 10)
		c := n.open("+@all ~*")
		c.exactKeys = 0
		for _, o := range []UsageOptions{{Prefix: "tenant:"}, {Match: "tenant:*"}, {Prefix: "t", Match: "tenant:*"}, {Prefix: "{tag}tenant:"}} {
			poll.Until(t, "the node uses its index", func() bool {
				u := n.usage(c, o)
				if !u.Exact || u.Root.Keys != 30 || len(u.Examples) != maxExamples {
					t.Fatalf("got %+v, with the root %+v", u, u.Root)
				}
				return u.Examined == 30
			})
		}
	})
}

// TestFailuresThatAreNotRetried covers the exceptions to the rules for idempotent requests.
func TestFailuresThatAreNotRetried(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		n := startStandalone(t, s)
		n.do("SET", "k", "v")
		c := n.open("~* +@all")
		defer c.Close()
		c.Logf = t.Errorf // reports retries
		reads := 0
		err := c.Stream(t.Context(), 0, "k", func(io.Reader) error {
			reads++
			return io.ErrUnexpectedEOF
		}, "GET", "k")
		if reads != 1 || !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("got %v after %d reads, want the error of the only read", err, reads)
		}
		if _, err := c.Do(t.Context(), 0, "k", "EVAL", "return {err='READONLY replica'}", "0"); !wire.IsReply(err, "READONLY") {
			t.Errorf("got %v, want READONLY", err)
		}
	})
}
