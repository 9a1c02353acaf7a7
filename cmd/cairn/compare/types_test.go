package compare

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestArrays(t *testing.T) {
	testnode.Parallel(t)
	source, target := startPeer(t, testnode.Redis8(t)), startPeer(t, testnode.Redis8(t))
	long := "ARMSET @ 18446744073709551614 last" + series(" 1%[1]d0 v%[1]d", 2100)
	var want []string
	for _, p := range []keyCase{
		{name: "equal", both: long},
		{name: "element", both: long, target: "ARSET @ 120000 other", kind: Value},
		{name: "index", source: "ARSET @ 1 a", target: "ARSET @ 2 a", kind: Value},
		{name: "length", both: "ARSET @ 1 a", target: "ARSET @ 2 b", kind: Value},
		{name: "next-index", source: "ARINSERT @ a", target: "ARSET @ 0 a", kind: Value},
	} {
		exec(t, source, strings.ReplaceAll(p.both+";"+p.source, "@", p.name))
		exec(t, target, strings.ReplaceAll(p.both+";"+p.target, "@", p.name))
		if p.kind != "" {
			want = append(want, string(p.kind)+" "+p.name)
		}
	}
	wantKeys(t, mustRun(t, server(source), server(target), Options{Settle: quick}), want...)
}

func TestJSONDifference(t *testing.T) {
	testnode.Parallel(t)
	for _, test := range []struct {
		a, b string
		same bool
	}{
		{`{"a":[1e2,"\u00e4"]}`, `{"a": [100.0,"ä"]}`, true},
		{`[1]`, `[1.0]`, false},
		{`[1]`, `["1"]`, false},
		{`[1]`, `[1,2]`, false},
		{`[18446744073709551614]`, `[18446744073709551615]`, false},
		{`{"a":1,"b":2}`, `{"b":2,"a":1}`, false},
		{`[1]`, ``, false},
	} {
		if _, _, same := jsonDifference(test.a, test.b); same != test.same {
			t.Errorf("%s and %s: got %t", test.a, test.b, same)
		}
	}
}
