package e2e

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestEndlessScript checks that an infinite script does not block a planned failover or, in a soak
// run, REPLICAOF or shutdown. The script is killed after a few seconds and rolled back.
func TestEndlessScript(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartClusterNodes(t, 3)
	create := exec.Command(testnode.Binary(t), "cluster", "create", "--replicas", "2", "--yes", nodes[0].Addr(), nodes[1].Addr(), nodes[2].Addr())
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	do(t, nodes[0], "SET", "k", "before")
	hang := func(n *testnode.Node, script string) *wire.Conn {
		t.Helper()
		c, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		if err := c.Send("EVAL", script, "1", "k"); err != nil {
			t.Fatal(err)
		}
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		poll.Until(t, "the script runs", func() bool {
			v, err := n.Do("CLIENT", "LIST")
			return err == nil && strings.Contains(v.Text, "cmd=eval")
		})
		return c
	}
	// A script that the event loop has only just passed to a worker may restart after the node has
	// become a replica. It then fails with the error code given in the parameter restarted.
	wantEnded := func(c *wire.Conn, restarted string) {
		t.Helper()
		v, err := c.Receive()
		if err != nil || !strings.Contains(v.Text, "Script killed: the server is changing its role") && v.Code() != restarted {
			t.Errorf("%v, %v", v, err)
		}
	}

	writes := hang(nodes[0], "redis.call('SET', KEYS[1], 'during') while true do end")
	testnode.Promote(t, nodes[1])
	wantEnded(writes, "MOVED")
	poll.Within(t, "the replica is primary", 30*time.Second, func() bool {
		v, err := nodes[1].Do("GET", "k")
		return err == nil && v.Text == "before"
	})
	if !soak.Enabled { // each script occupies a processor for five seconds
		return
	}

	hang(nodes[1], "while true do redis.call('GET', KEYS[1]) end")
	if err := nodes[1].Stop(time.Minute); err != nil {
		t.Errorf("the node does not stop: %v", err)
	}
	poll.Within(t, "another node is primary", time.Minute, func() bool {
		return replicationField(t, nodes[0], "role") == "master" || replicationField(t, nodes[2], "role") == "master"
	})

	alone, primary := testnode.StartCairn(t), testnode.StartCairn(t)
	writes = hang(alone, "redis.call('SET', KEYS[1], 'during') while true do end")
	do(t, alone, "REPLICAOF", "127.0.0.1", primary.Addr()[strings.LastIndexByte(primary.Addr(), ':')+1:])
	wantEnded(writes, "READONLY")
}
