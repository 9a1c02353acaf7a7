package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// failed returns a failure of the named test with the given errors.
func failed(name string, errors ...string) *failure {
	pkg, test, _ := strings.Cut(name, ".")
	f := &failure{pkg: module + pkg, test: test}
	for _, text := range errors {
		f.output += "    some_test.go:1: " + strings.ReplaceAll(text, "\n", "\n        ") + "\n"
	}
	return f
}

func TestPolicy(t *testing.T) {
	t.Parallel()
	p, err := newPolicy("../../docs/reference/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	const (
		ordinary, guarantee = "server.TestSomething", "engine/log.TestCrash"
		timeout             = "timed out after 30s: the replica is up"
		broken              = "lost write, wrong value or consistency violation"
	)
	for _, c := range []struct {
		*failure
		want string
	}{
		{failed(ordinary, timeout), ""},
		{failed(ordinary, "2 memtables are retained"), ""},
		{failed(ordinary, "SET k w: got -READONLY You can't write against a read only replica., want +OK"), ""},
		{failed(ordinary, "the failover took 1.2s, want less than 1s"), ""},
		{failed(guarantee, "dial tcp 127.0.0.1:7000: connect: connection refused"), ""},
		{failed(guarantee, "SET: CLUSTERDOWN The cluster is down"), ""},
		{failed("engine.TestReopen", timeout), ""},
		{failed(guarantee, "timed out after 1m0s: GET k: got -LOADING Cairn is loading, want 1"), ""},

		{failed(ordinary, `timed out after 30s: GET k: got $"old", want $"new"`), "wrong value"},
		{failed(ordinary, "timed out after 30s: the replica has its primary's data"), "wrong value"},
		{failed(ordinary, "timed out after 1m0s: the index is complete"), "wrong value"},
		{failed(ordinary, timeout, virtualTime), "failure in virtual time"},
		{failed(ordinary), "no error message"},
		{failed(ordinary, timeout, "race detected during execution of test"), "data race"},
		{failed(ordinary, timeout, "log of port 7000:\npanic: nil map"), "panic"},
		{failed(ordinary, "[rapid] failed after 3 tests: timed out"), "counterexample"},
		{failed(ordinary, "1 of 9 acknowledged writes lost; errors [i/o timeout]"), broken},
		{failed(ordinary, "2 histories are not linearizable, such as that of k"), broken},
		{failed(ordinary, "timed out\nVIOLATION: k was unreadable"), broken},
		{failed(ordinary, timeout, `GET k: got $"old", want $"new"`), "wrong value"},
		{failed(ordinary, `GET k after 2s: $"old"`), "wrong value"},
		{failed(ordinary, "SET k v: got +OK, want -READONLY You can't write"), "wrong value"},
		{failed(ordinary, "\ntestdata/sets:3:\nexpected:\n:1\nfound:\n:2"), "wrong value"},
		{failed(guarantee, "the sum is 99\nthe client timed out"), "test of a guarantee"},
		{failed("engine/log.TestSomething", "9 records"), "test of durability or concurrency"},
		{failed("server.TestSomeConcurrentWriters", "the sum is 99"), "test of durability or concurrency"},
	} {
		if got := p.forbidsRetry(c.failure); got != c.want {
			t.Errorf("%s:\n%sgot %q, want %q", c.name(), c.output, got, c.want)
		}
	}
}

// failingTest is a test that has failed, and records its log.
type failingTest struct {
	testing.TB
	log *strings.Builder
}

func (t failingTest) Failed() bool { return true }

func (t failingTest) Logf(format string, args ...any) { fmt.Fprintf(t.log, format+"\n", args...) }

// TestRandomizedTestsAreRecognized ties the policy to the message of package seeds.
func TestRandomizedTestsAreRecognized(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	t.Run("randomized", func(t *testing.T) { seeds.Next(failingTest{t, &log}) })
	f := failed("server.TestSomething", "the sum is 99")
	f.output += log.String()
	if got := (policy{}).forbidsRetry(f); got != "counterexample" {
		t.Errorf("got %q after the output:\n%s", got, f.output)
	}
}
