package load

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestRestrictedUsers loads as a user who has only the commands of the input.
func TestRestrictedUsers(t *testing.T) {
	testnode.Parallel(t)
	input := `{"key":"h","type":"hash","value":{"a":"1"}}` + "\n" +
		`{"key":"l","type":"list","value":["e"` + strings.Repeat(`,"e"`, 19_999) + "]}\n"
	check := func(t *testing.T, target *testnode.Node, renames bool) {
		loadAs := func(rules string) (failed int64, messages string) {
			run(t, target, "MSET h old l old", "ACL SETUSER u reset on >pw +cluster +del "+rules)
			records, err := openRecords("", strings.NewReader(input), new(LeftOut))
			if err != nil {
				t.Fatal(err)
			}
			l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr(), User: "u", Password: "pw"})
			if err == nil {
				_, failed, err = l.Load(records, func(int64) {})
			}
			if err != nil {
				t.Fatal(err)
			}
			expect(t, target, "DBSIZE", ":2")
			return failed, fmt.Sprint(l.Samples())
		}
		for _, rules := range []string{"~* +hset +rpush", "~* +hset +rpush +command", "~h ~l* +@all", "%W~* +@all", "~* +@all -persist", "~h ~l +@all -exec"} {
			warns := renames && (!strings.Contains(rules, "+@all") || strings.Contains(rules, "-exec"))
			if failed, messages := loadAs(rules); failed > 0 || strings.Contains(messages, "in place") != warns {
				t.Errorf("%s: %d failures: %s", rules, failed, messages)
			}
			expect(t, target, "HLEN h", ":1")
			expect(t, target, "LLEN l", ":20000")
		}
		if failed, messages := loadAs("~*"); failed != 2 || !strings.Contains(messages, "NOPERM") {
			t.Errorf("denied writes: %d failures: %s", failed, messages)
		}
		expect(t, target, "STRLEN h; STRLEN l", ":3")
	}
	t.Run("redis", func(t *testing.T) { check(t, startRedis(t), true) })
	node := testnode.StartCairn(t)
	check(t, node, false)

	const replace = "CAIRN.REPLACE k 0 0 3 SET k v"
	for _, c := range []struct {
		rules, command string
		allowed        bool
	}{
		{"~* +set +append", replace, true},
		{"~* +set", replace, false},
		{"~* +del -cairn.replace", replace, false},
		{"~k +hset (~other +del)", replace, false},
		{"~* +restore", "CAIRN.LOADCHUNK k t f", true},
		{"~* +del", "CAIRN.LOADCHUNK k t f", false},
		{"+restore-asking", "CAIRN.TRANSFER BEGIN 1", true},
		{"+@all -@dangerous", "CAIRN.TRANSFER BEGIN 1", false},
	} {
		if got := run(t, node, "ACL SETUSER u reset "+c.rules, "ACL DRYRUN u "+c.command).Text; (got == "OK") != c.allowed {
			t.Errorf("%s with %s: %s", c.command, c.rules, got)
		}
	}
}

// TestTransactionWithRejectedCommands replaces a value of several parts on Redis, as a user who may
// not write staging keys, whichever command fails.
func TestTransactionWithRejectedCommands(t *testing.T) {
	testnode.Parallel(t)
	target := startRedis(t)
	run(t, target, "ACL SETUSER u on >pw ~l +@all")
	proxy := faultproxy.Start(t, target.Addr())
	for _, fault := range soak.Size([]faultproxy.Fault{faultproxy.Reject}, []faultproxy.Fault{faultproxy.Reject, faultproxy.LoseReply}) {
		for n, command := 1, []string{}; command != nil; n++ {
			run(t, target, "SELECT 1", "DEL l", "RPUSH l old")
			var failed int64
			var err error
			command = proxy.FailNth(n, fault, nil, func() {
				var l *Loader
				if l, err = New(t.Context(), wire.Endpoint{Addr: proxy.Addr, User: "u", Password: "pw"}); err != nil {
					return
				}
				push := "RPUSH l " + strings.Repeat("e", partBytes/2) + "\n"
				records, _ := openRecords("", strings.NewReader("SELECT 1\nMULTI\nDEL l\n"+push+push+"EXEC\n"), new(LeftOut))
				_, failed, err = l.Load(records, func(int64) {})
			})
			got := run(t, target, "SELECT 1", "LLEN l").Int()
			if succeeded := err == nil && failed == 0; got != 2 && (succeeded || got != 1) || command == nil && !succeeded {
				t.Errorf("after a failure of %.20q: wrong length %d, with %d failures and the error %v", command[:min(len(command), 3)], got, failed, err)
			}
			expect(t, target, "DBSIZE", ":0")
		}
	}
}

// TestRenameOfExpiredFields checks that fields that have expired are not mistaken for an eviction.
func TestRenameOfExpiredFields(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	run(t, node, "SET k old")
	l, err := New(t.Context(), wire.Endpoint{Addr: node.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	l.probeReplace.Do(func() {})
	records, err := openRecords("", strings.NewReader("CAIRN.BEGIN k\nDEL k\nHSET k a 1 b 2\n"+
		"HPEXPIREAT k 1 FIELDS 1 a\nHPEXPIREAT k 2 FIELDS 1 b\nCAIRN.COMMIT\n"), new(LeftOut))
	if err != nil {
		t.Fatal(err)
	}
	if _, failed, err := l.Load(records, func(int64) {}); err != nil || failed > 0 {
		t.Error(err, l.Samples())
	}
	expect(t, node, "DBSIZE", ":0")
}

// TestMigrationWithRejectedCommands rejects the nth command to the target, for every n.
func TestMigrationWithRejectedCommands(t *testing.T) {
	testnode.Parallel(t)
	source, target := startRedis(t), testnode.StartCairn(t)
	run(t, source, "RPUSH list a b", "SET text new", "CONFIG SET repl-diskless-sync no hz 100")
	proxy := faultproxy.Start(t, target.Addr())
	for mode, migrate := range map[string]func(*testMigration) error{
		"scan": func(m *testMigration) error { return m.scan(t) },
		"follow": func(m *testMigration) error {
			s, err := m.Follow(t.Context())
			if err != nil {
				return err
			}
			awaitLive(t, s)
			return s.Cutover()
		},
	} {
		for n, failed := 1, []string{}; failed != nil; n++ {
			run(t, target, "MSET list older text older extra older")
			m := migration(t, source.Addr(), target)
			m.Target.Addr = proxy.Addr
			var err error
			failed = proxy.FailNth(n, faultproxy.Reject, nil, func() { err = migrate(m) })
			if err == nil {
				expect(t, target, "DBSIZE", ":2")
				expect(t, target, "LLEN list", ":2")
				expect(t, target, "STRLEN text", ":3")
			} else if !strings.Contains(err.Error()+m.log(), faultproxy.Rejection) {
				t.Errorf("%s with %q rejected: got %v, which lacks the cause", mode, failed, err)
			}
		}
	}
}

// stagingCluster has two shards with one replica each. The key "b" belongs to primary.
type stagingCluster struct {
	*testing.T
	client                  *admin.Client
	primary, replica, other *sim.Node
}

func newStagingCluster(t *testing.T, s *sim.Sim) *stagingCluster {
	nodes := s.StartNodes(4)
	c := &stagingCluster{t, &admin.Client{Access: wire.Access{Dialer: s.Dial}, Timeout: time.Minute}, nodes[0], nodes[2], nodes[1]}
	plan, err := c.client.PlanCreation(t.Context(), []string{nodes[0].Addr(), nodes[1].Addr(), nodes[2].Addr(), nodes[3].Addr()}, 1)
	if err == nil {
		err = plan.Form(t.Context(), c.client)
	}
	if err != nil {
		t.Fatal(err)
	}
	if c.do(c.replica, "ROLE").Elems[1].Text != c.primary.IP.String() {
		c.replica = nodes[3]
	}
	poll.Within(t, "the quorum survives a node", time.Minute, func() bool {
		return strings.Contains(c.do(c.other, "CLUSTER", "INFO").Text, "cluster_group_voters:3")
	})
	c.do(c.primary, "RPUSH", "b", "old")
	c.do(c.primary, "WAIT", "1", "0")
	return c
}

// do repeats a command until the node accepts it.
func (c *stagingCluster) do(n *sim.Node, args ...string) (v wire.Value) {
	c.Helper()
	poll.Succeeds(c.T, time.Minute, func() (err error) {
		v, err = c.client.Call(c.Context(), n.Addr(), args...)
		return err
	})
	return v
}

// change moves the key "b" to another node, and returns that node.
func (c *stagingCluster) change(how string) *sim.Node {
	slot, id := strconv.Itoa(slotOf("b")), c.do(c.other, "CLUSTER", "MYID").Text
	switch how {
	case "failover":
		c.do(c.replica, "CLUSTER", "FAILOVER")
		return c.replica
	case "lossy failover":
		c.primary.Pause()
		c.replica.Start()
		poll.Within(c.T, "the replica is promoted", time.Minute, func() bool {
			_, _ = c.replica.Do("CLUSTER", "FAILOVER", "FORCE") // the automatic failover may be faster
			return c.do(c.replica, "ROLE").Elems[0].Text == "master"
		})
		c.do(c.replica, "LLEN", "b")
		c.primary.Resume()
		return c.replica
	case "crash", "lossy crash":
		c.primary.Kill()
		if !c.replica.Running() {
			c.replica.Start()
		}
		return c.replica
	case "slot migration":
		c.do(c.primary, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", slot, slot, "NODE", id)
	case "key-by-key migration":
		c.do(c.other, "CLUSTER", "SETSLOT", slot, "IMPORTING", c.do(c.primary, "CLUSTER", "MYID").Text)
		c.do(c.primary, "CLUSTER", "SETSLOT", slot, "MIGRATING", id)
		for _, key := range c.do(c.primary, "KEYS", "*").Strings() {
			c.do(c.primary, "MIGRATE", c.other.IP.String(), strconv.Itoa(sim.Port), key, "0", "10000")
		}
		c.do(c.other, "CLUSTER", "SETSLOT", slot, "NODE", id)
	}
	return c.other
}

// TestOwnerChangesWithinAValue moves a key after three of its five parts. In the lossy cases, the
// new primary has only the first part. After a crash, the load continues before the failover.
func TestOwnerChangesWithinAValue(t *testing.T) {
	t.Parallel()
	for _, how := range []string{"failover", "lossy failover", "crash", "lossy crash", "slot migration", "key-by-key migration"} {
		for _, renames := range []bool{false, true} {
			t.Run(fmt.Sprint(how, ",rename=", renames), func(t *testing.T) {
				sim.Run(t, func(t *testing.T, s *sim.Sim) { newStagingCluster(t, s).loadDuring(how, renames) })
			})
		}
	}
}

func (c *stagingCluster) loadDuring(how string, renames bool) {
	const parts, elements = 5, 5000
	l, err := New(c.Context(), c.client.Access.Endpoint(c.primary.Addr()))
	if err != nil {
		c.Fatal(err)
	}
	l.probeReplace.Do(func() { l.replaces = !renames })
	var owner *sim.Node
	_, failed, err := l.Load(func(yield func([]string) error) error {
		return replaceKey("b", yield, func() error {
			for sent := range parts { // a part is sent when the next one starts
				if err := cmp.Or(yield(append([]string{"RPUSH", "b"}, slices.Repeat([]string{"e"}, elements)...)), l.awaitReplies()); err != nil {
					return err
				}
				if sent == 1 && strings.HasPrefix(how, "lossy") {
					c.do(c.primary, "WAITAOF", "1", "1", "0")
					c.replica.Kill()
				} else if sent == 3 {
					if owner = c.change(how); c.primary.Running() {
						c.do(owner, "LLEN", "b")
					}
				}
			}
			return nil
		})
	}, func(int64) {})
	// Any failover may have lost other keys. With RENAME, it may also have lost part of this one.
	length, fails := int64(parts*elements), !strings.HasSuffix(how, "migration")
	if fails && (how != "failover" || renames) {
		length = 1
	}
	if owner == nil || (err != nil || failed > 0) != fails {
		c.Fatalf("got %v and %q, want failure: %v", err, l.Samples(), fails)
	}
	if got, ttl := c.do(owner, "LLEN", "b").Int(), c.do(owner, "TTL", "b").Int(); got != length || ttl != -1 {
		c.Errorf("got %d elements with the TTL %d, want %d without one", got, ttl, length)
	}
	if names := c.do(owner, "KEYS", "*").Strings(); len(names) != 1 {
		c.Errorf("got the keys %q, want no staging key; messages: %q", names, l.Samples())
	}
}
