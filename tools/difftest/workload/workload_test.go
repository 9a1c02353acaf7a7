package workload

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

func TestSeedDeterminesSteps(t *testing.T) {
	t.Parallel()
	render := func() string {
		g := New(Options{Seed: 7, Oracle: oracle.Redis8})
		g.now = time.Unix(2e9, 0)
		return fmt.Sprint(g.Steps(5000, "KILL"))
	}
	first := render()
	if first != render() {
		t.Error("the same seed produced two different cases")
	}
	for _, want := range []string{"restart", "cross", "scan", "raw"} {
		if !strings.Contains(first, "> "+want) {
			t.Errorf("no %s step in 5000", want)
		}
	}
}

func TestWithoutEarlyEvalSHA(t *testing.T) {
	t.Parallel()
	var steps []Step
	for name := range strings.FieldsSeq("EVALSHA GET eval evalsha_ro EVALSHA EVAL_RO EVALSHA GET") {
		steps = append(steps, Step{Args: []string{name}})
	}
	var names []string
	for _, s := range withoutEarlyEvalSHA(steps) {
		names = append(names, s.Args...)
	}
	if got, want := strings.Join(names, " "), "GET eval EVAL_RO EVALSHA GET"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTemplate(t *testing.T) {
	t.Parallel()
	const line = "A (B C|D|@8 E)+ [@8v F] #G{1}"
	for o, pattern := range map[oracle.Oracle]string{
		oracle.Redis7: `^A( B C| D){1,3} \S* G$`,
		oracle.Redis8: `^A( B C| D| E){1,3}( F)? \S* G$`,
		oracle.Valkey: `^A( B C| D){1,3}( F)? \S* G$`,
	} {
		g, want := New(Options{Oracle: o}), regexp.MustCompile(pattern)
		for range 200 {
			if got := strings.ToUpper(strings.Join(g.expand([]string{line}), " ")); !want.MatchString(got) {
				t.Fatalf("%v: expanded to %q", o, got)
			}
		}
	}
	if parseTemplate("@8 A", oracle.Valkey) != nil {
		t.Error("a line for Redis 8 was kept for Valkey")
	}
}

func TestWrite(t *testing.T) {
	t.Parallel()
	g := New(Options{Oracle: oracle.Valkey, Tags: []string{"a", "b"}, MaxTTL: time.Second})
	sent, short := map[string]bool{}, 0
	for range 10_000 {
		args := g.Write()
		sent[strings.ToLower(args[0])] = true
		if request := strings.Join(args, " "); strings.Contains(request, "{a}") && strings.Contains(request, "{b}") {
			t.Fatalf("%q uses two slots", args)
		}
		if differences.Is(args, "psetex") {
			if ms, err := strconv.Atoi(args[2]); err == nil && ms > 0 && ms <= 1000 {
				short++
			}
		}
	}
	if short == 0 {
		t.Error("no expiry within MaxTTL")
	}
	for name, want := range map[string]bool{"hexpire": true, "delifeq": true, "eval": true, "delex": false, "get": false, "blpop": false, "move": false, "flushall": false} {
		if sent[name] != want {
			t.Errorf("%s generated: %v, want %v", name, sent[name], want)
		}
	}
}
