package load

import (
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestNondeterministicWritesAreReread(t *testing.T) {
	testnode.Parallel(t)
	source, target := testnode.StartCairn(t), testnode.StartCairn(t)
	// After "|" come the arguments that stand for the source's clock and random numbers.
	stream := []string{
		"TS.CREATE hits", "TS.CREATE sums", "TS.CREATERULE hits sums AGGREGATION sum 10", "TS.CREATE plain",
		"TS.INCRBY hits 1 | TIMESTAMP 1", "TS.INCRBY hits 2 TIMESTAMP 2", "TS.MADD hits 11 5 plain 1 1",
		"TS.DECRBY hits 1 | TIMESTAMP 21", "RENAME hits renamed", "PEXPIREAT renamed 4102444800000",
		"TS.CREATE gone", "TS.CREATE left", "TS.CREATERULE gone left AGGREGATION max 10", "SET text v",
		"TS.INCRBY gone 1 | TIMESTAMP 1", "TS.INCRBY gone 1 | TIMESTAMP 11", "DEL gone text",
		"TOPK.RESERVE added 2", "topk.add added a | b", "TOPK.RESERVE raised 2", "TOPK.INCRBY raised a 1 | b 5",
	}
	for _, line := range stream { // the source is ahead by the entire stream
		run(t, source, strings.Replace(line, "| ", "", 1))
	}
	for i, interval := range []int{1, len(stream), len(stream)} {
		namespace := []remote.Namespace{2: "{app}"}[i]
		run(t, target, "FLUSHALL")
		l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
		if err != nil {
			t.Fatal(err)
		}
		l.Scope.Namespace = namespace
		a := &applier{l: l, live: true, rereader: newRereader(wire.Endpoint{}, source.Addr)}
		for i := 0; i < len(stream) && err == nil; i++ {
			replicated, _, _ := strings.Cut(stream[i], "|")
			if err = a.apply(strings.Fields(replicated)); err == nil && (i+1)%interval == 0 {
				a.rereader.due = time.Time{}
				err = a.rereader.refresh(a)
			}
		}
		a.rereader.pool.Close()
		if err := l.Close(err); err != nil || len(l.Samples()) > 0 || a.rereader.ahead["plain"] {
			t.Fatalf("got %v and the problems %q after rereading %v", err, l.Samples(), a.rereader.ahead)
		}
		for _, read := range []string{
			"DBSIZE", "TS.RANGE renamed - +", "TS.RANGE sums - + LATEST", "TS.RANGE plain - +", "TS.RANGE left - +", "PEXPIRETIME renamed",
			"TOPK.LIST added WITHCOUNT", "TOPK.LIST raised WITHCOUNT",
		} {
			expect(t, target, strings.Replace(read, " ", " "+string(namespace), 1), run(t, source, read).String())
		}
	}
}

func TestUsesClock(t *testing.T) {
	testnode.Parallel(t)
	for line, want := range map[string]bool{
		"ts.incrby timestamp 1": true, "TS.DECRBY k 1 TIMESTAMP *": true, "TS.INCRBY k 1 LABELS timestamp 5": true,
		"TS.ADD k * 1": true, "TS.MADD k 1 1 k * 1": true,
		"TS.INCRBY k 1 RETENTION 5 timestamp 5": false, "TS.MADD * 1 1": false, "SET k *": false,
	} {
		if got := usesClock(strings.Fields(line)); got != want {
			t.Errorf("%s: got %t", line, got)
		}
	}
}
