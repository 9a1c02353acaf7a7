package compare

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/faultproxy"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestModuleProperties(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	const (
		create    = "TS.CREATE @; TS.CREATE @1; TS.CREATE @2"
		low, high = ";TS.CREATERULE @ @1 AGGREGATION min 10", ";TS.CREATERULE @ @2 AGGREGATION max 10"
	)
	var want []string
	for _, p := range []keyCase{
		{name: "rule-order", both: create, source: low + high, target: high + low},
		{name: "rule-alignment", both: create, source: low, target: low + " 5", kind: Value},
		{name: "rule-duration", both: create, source: low, target: low + "0", kind: Value},
		{name: "label-order", source: "TS.CREATE @ LABELS a 1 b 2", target: "TS.CREATE @ LABELS b 2 a 1"},
		{name: "label", source: "TS.CREATE @ LABELS a 1", target: "TS.CREATE @ LABELS a 1.0", kind: Value},
		{name: "policy", both: "TS.CREATE @", target: "TS.ALTER @ DUPLICATE_POLICY sum", kind: Value},
		{name: "ignore", both: "TS.CREATE @", target: "TS.ALTER @ IGNORE 0 0.5", kind: Value},
		{name: "empty-cuckoo", both: "CF.RESERVE @ 2000000"},
		{name: "empty-cuckoo-stray", both: "CF.RESERVE @ 4", target: "CF.LOADCHUNK @ 5 abcd", kind: Value},
		{name: "cuckoo-item", source: "CF.ADD @ a", target: "CF.ADD @ b", kind: Value},
		{name: "iterations", source: "CF.RESERVE @ 8", target: "CF.RESERVE @ 8 MAXITERATIONS 3", kind: Value},
		{name: "bloom", both: "BF.ADD @ a"},
		{name: "error-rate", source: "BF.RESERVE @ 0.1 2", target: "BF.RESERVE @ 0.01 2", kind: Value},
		{name: "decay", source: "TOPK.RESERVE @ 1 8 7 0.9", target: "TOPK.RESERVE @ 1 8 7 0.8", kind: Value},
		{name: "equal-top", both: "TOPK.RESERVE @ 1 8 7 0.9; TOPK.ADD @ a"},
		{name: "buckets", both: "TOPK.RESERVE @ 1 5000 1 0.9; TOPK.INCRBY @ a 9", source: "TOPK.ADD @ b", target: "TOPK.ADD @ c", kind: Value},
		{name: "equal-counters", both: "CMS.INITBYDIM @ 1000000 1; CMS.INCRBY @ a 1"},
		{name: "counters", both: "CMS.INITBYDIM @ 1000000 1", source: "CMS.INCRBY @ a 1", target: "CMS.INCRBY @ b 1", kind: Value},
		{name: "empty-digest", both: "TDIGEST.CREATE @"},
	} {
		exec(t, source, strings.ReplaceAll(p.both+";"+p.source, "@", p.name))
		exec(t, target, strings.ReplaceAll(p.both+";"+p.target, "@", p.name))
		if p.kind != "" {
			want = append(want, string(p.kind)+" "+p.name)
		}
	}
	exec(t, source, "TS.ADD raw 1 5; TS.CREATE open; TS.CREATERULE raw open AGGREGATION sum 10; TS.ADD raw 2 1")
	exec(t, target, "TS.CREATE raw; TS.CREATE open; TS.CREATERULE raw open AGGREGATION sum 10; TS.MADD raw 1 5 raw 2 1")
	want = append(want, "value open")
	proxy := faultproxy.Start(t, source.Addr())
	proxy.Rewrite(func(args []string, reply *wire.Value) {
		switch {
		case args[0] == "CF.SCANDUMP" && strings.HasPrefix(args[1], "empty"):
			reply.Elems = []wire.Value{{Kind: ':', Text: "0"}, {Kind: '$', Null: true}}
		case args[0] == "TDIGEST.MIN":
			reply.Text = "-nan"
		}
	})
	redis := Server{proxy.Addr, wire.Endpoint{}.Dial}
	wantKeys(t, mustRun(t, redis, server(target), Options{Settle: quick}), want...)
	wantKeys(t, mustRun(t, server(target), redis, Options{Settle: quick}), want...)
}
