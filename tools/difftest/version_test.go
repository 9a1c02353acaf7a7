package main

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// redis8Conflicts has a case for each behavior that redis-version selects. Commas separate the
// arguments.
const redis8Conflicts = `CONFIG,SET,notify-keyspace-events,EAn
HSCAN,h,;HSCAN,h,-1;HSCAN,h, 0;HSCAN,h,-0;HSCAN,h, ;SCAN,-1;NOSUCH;NOSUCH,a
RPUSH,l,,1;SORT,l;SORT,l,ALPHA;SET,l,v,PXAT,1;SET,l,v,PXAT,1,GET;MSETEX,2,a,1,b,2,EX,1000
SET,k,5;OBJECT,REFCOUNT,k;SET,k,6,IFEQ,5,XX;SET,k,7,IFEQ,6,NX;SET,k,8,IFEQ,0,IFEQ,6;SET,k,9,IFEQ,8,IFNE,0;GET,k
SET,k,1234567890123456789012345678901234567890;OBJECT,ENCODING,k
SET,kk,1234567890123456789012345678901234567890;OBJECT,ENCODING,kk
GEOADD,g,0,0,a,13.361389,38.115556,b;GEOPOS,g,a,b;GEOSEARCH,g,FROMMEMBER,b,BYRADIUS,1,m,WITHCOORD
EVAL,return redis.acl_check_cmd('get'),0
XGROUP,CREATE,x,g,0,MKSTREAM;XINFO,STREAM,x;XINFO,STREAM,x,FULL
XADD,x,2,f,v;XADD,x,3,f,v;XREADGROUP,GROUP,g,c,STREAMS,x,>;XDEL,x,2;XACK,x,g,3;XDELEX,x,ACKED,IDS,5,1,2,3,3,4
SET,end,v`

// TestRedisVersion8 compares replies and notifications exactly, without the listed differences.
func TestRedisVersion8(t *testing.T) {
	testnode.Parallel(t)
	nodes := [2]*testnode.Node{startOracle(t, testnode.Redis8(t)), testnode.StartCairn(t, "--redis-version", "8.8.0")}
	var subs [2]*wire.Conn
	for i, n := range nodes {
		sub, err := n.Dial()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = sub.Close() })
		if _, err := sub.Must("PSUBSCRIBE", "*"); err != nil {
			t.Fatal(err)
		}
		subs[i] = sub
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(redis8Conflicts, "\n", ";"), ";") {
		args := strings.Split(line, ",")
		if want, got := ask(t, nodes[0], args), ask(t, nodes[1], args); !got.Equal(want) {
			t.Errorf("%q: got %v, want %v", args, got, want)
		}
	}
	for last := ""; last != "end"; {
		want, err1 := subs[0].Receive()
		got, err2 := subs[1].Receive()
		if err1 != nil || err2 != nil || !got.Equal(want) {
			t.Fatalf("got the message %v (%v), want %v (%v)", got, err2, want, err1)
		}
		last = want.Elems[3].Text
	}
}
