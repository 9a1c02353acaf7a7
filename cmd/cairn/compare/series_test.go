package compare

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestRoundingOfCompactionRules(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	var want []string
	for _, c := range []struct {
		name, aggregator, stored string
		differs                  bool
	}{
		{"twa", "twa", "1000.0000000000001", false},
		{"variance", "var.p", "1e-10", false},
		{"negative-variance", "std.s", "nan", false},
		{"other-deviation", "std.p", "0.01", true},
		{"other-max", "max", "1000.0000000000001", true},
		{"other-twa", "twa", "1000.0001", true},
	} {
		script := "TS.CREATE @; TS.CREATE @:s; TS.CREATERULE @:s @ AGGREGATION " + c.aggregator + " 10; TS.MADD @:s 1 1000 @:s 2 1000 @:s 10 1000"
		exec(t, target, strings.ReplaceAll(script, "@", c.name))
		exec(t, source, strings.ReplaceAll(script+"; TS.DEL @ 0 0; TS.ADD @ 0 "+c.stored, "@", c.name))
		if c.differs {
			want = append(want, string(Value)+" "+c.name)
		}
	}
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), want...)
}

func TestOpenBucketOfLargeCounter(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	const create = "TS.CREATE sum; TS.CREATE s RETENTION 1; TS.CREATERULE s sum AGGREGATION sum 100;"
	exec(t, source, create+"TS.MADD s 1 100 s 9 500000000000")
	exec(t, target, create+"TS.MADD s 9 500000000000")
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), string(Value)+" sum")
}
