package main

import (
	"fmt"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const addLibrary = "#!lua name=sums\nredis.register_function{function_name='add', callback=function(_, a) return a[1] + a[2] end, flags={'no-writes'}}"

// TestFunctionsAreData checks that functions survive a crash, replicate, and are exported to and
// imported from Redis.
func TestFunctionsAreData(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCairn(t)
	mustReply(t, dial(t, n), "FUNCTION", "LOAD", addLibrary)
	if err := n.Restart(true); err != nil {
		t.Fatal(err)
	}
	adds := func(of *testnode.Node) {
		t.Helper()
		poll.Succeeds(t, waitTimeout, func() error {
			v, err := of.Do("FCALL_RO", "add", "0", "1", "2")
			if err != nil || v.Int() != 3 {
				return fmt.Errorf("%v, %w", v, err)
			}
			return nil
		})
	}
	adds(n)
	replica := testnode.StartCairn(t, "--replicaof", "127.0.0.1 "+strconv.Itoa(n.Port))
	adds(replica)
	mustReply(t, dial(t, n), "FUNCTION", "LOAD", "#!lua name=later\nredis.register_function('later', function() return 1 end)")
	poll.Until(t, "a function is replicated by the log stream", func() bool {
		v, err := replica.Do("FUNCTION", "LIST", "LIBRARYNAME", "later")
		return err == nil && len(v.Elems) == 1
	})

	redis := testnode.StartRedis(t)
	mustReply(t, dial(t, redis), "FUNCTION", "RESTORE", mustReply(t, dial(t, n), "FUNCTION", "DUMP").Text)
	adds(redis)
	mustReply(t, dial(t, redis), "SAVE")
	target := testnode.StartCairn(t)
	cairn(t, exitOK, "load", filepath.Join(redis.Dir, "dump.rdb"), "--addr", target.Addr())
	adds(target)
}
