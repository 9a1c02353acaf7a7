package client

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/replyfmt"
	"github.com/cairndb/cairn/tools/testnode"
)

// In a cluster of two, the first node has key b, and the second has key a.
func TestCommandsCoverAllShards(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-databases", "2")
	for _, n := range nodes {
		open(t, n.Addr()).play("ACL SETUSER ada on >pw ~* +@all -flushdb", "ACL SETUSER bob on >pw ~* +@all -cluster")
	}
	s, local := open(t, nodes[0].Addr()), open(t, nodes[0].Addr())
	local.opts.Scope = ThisNode
	s.play("SET a 1", "SET b 2", "DBSIZE => (integer) 2", `KEYS * => 1) "b"`+"\n"+`2) "a"`, `SCAN 0 => 2) "a"`, "KEYS => wrong number")
	local.play("DBSIZE => (integer) 1")
	s.play("READONLY", "HELLO 3 AUTH ada pw => proto", "SELECT 1", "DBSIZE => (integer) 0", "SET a 1", "GET b => nil", `RANDOMKEY => "a"`, "SELECT 0")
	s.play("MULTI", "DBSIZE => only this node", "EXEC => EXECABORT")
	open(t, nodes[0].Addr()).play("AUTH bob pw", "DBSIZE => --this-node")

	const sha = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
	s.play("SCRIPT LOAD 'return 1' => "+sha, "EVALSHA "+sha+" 1 a => (integer) 1", "EVALSHA "+sha+" 1 b => (integer) 1",
		`FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() return 7 end)" => "l"`, "FCALL f 1 a => 7", "FCALL f 1 b => 7")

	s.play("FLUSHALL => --all-shards", "DBSIZE => (integer) 2")
	s.opts.Scope = AllShards
	s.play("FLUSHDB => NOPERM", "FLUSHALL", "DBSIZE => (integer) 0")

	var want []string
	for _, tag := range []string{"a", "b"} {
		s.play("EVAL \"for i = 1, 1500 do redis.call('SET', KEYS[1] .. i, i) end\" 1 {" + tag + "} => nil")
		for i := 100; i <= 199; i++ {
			want = append(want, fmt.Sprintf("{%s}%d", tag, i))
		}
	}
	s.out.Reset()
	s.opts.Format = replyfmt.Raw
	if err := s.Scan(t.Context(), "{?}1??"); err != nil || !slices.Equal(slices.Sorted(strings.FieldsSeq(s.out.String())), want) {
		t.Errorf("Scan: %v; got %.200q", err, &s.out)
	}

	nodes[1].Kill()
	s = open(t, nodes[0].Addr())
	s.opts.Timeout = 2 * time.Second
	for _, line := range []string{"DBSIZE", "KEYS *", "SCAN 0 COUNT 10000", "SCRIPT LOAD return"} {
		if err := s.runLine(t.Context(), line); err == nil {
			t.Errorf("%s succeeded without a shard: %.200s", line, &s.out)
		}
	}
	if err := s.Scan(t.Context(), "*"); err == nil {
		t.Error("Scan succeeded without a shard")
	}
}

func TestWaitCoversAllNodes(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--cluster-databases", "2")
	s, second := open(t, nodes[0].Addr()), open(t, nodes[1].Addr())
	s.play("SET a 1", "SET b 1", "WAITAOF 1 0 0 => 1) (integer) 1\n2) (integer) 0")
	second.play("INFO commandstats => cmdstat_waitaof:calls=1")
	s.play("SET a 2", "SET b 2", "SELECT 1", "CLIENT SETNAME other", "GET a => nil", "SET b 3", "AUTH default any", "WAIT 0 0 => (integer) 0")
	second.play("INFO commandstats => cmdstat_wait:calls=1")
	s.play("SET a 2", "SET b 2", "RESET => RESET", "WAIT 0 0 => cannot be confirmed", "WAIT 0 0 => (integer) 0")

	for _, write := range []string{"FLUSHALL", `FUNCTION LOAD "#!lua name=l\nredis.register_function('f', function() end)" => "l"`} {
		second.play("CONFIG RESETSTAT")
		s = open(t, nodes[0].Addr())
		s.opts.Scope = AllShards
		s.play(write, "SELECT 1", "DBSIZE => (integer) 0", "WAITAOF 1 0 0 => 1) (integer) 1")
		second.play("INFO commandstats => cmdstat_waitaof:calls=1")
	}
}
