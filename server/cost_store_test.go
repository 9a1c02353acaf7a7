package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/handlers"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
)

// otherKeys is Lua that creates keys that no measured request concerns. Half of them share a slot
// with the requests' keys, and some have a TTL, are indexed, or are time series.
const otherKeys = `for i = 1, #size do
	local name = (i % 2 == 0 and k or '')..'other:'..i
	if i % 50 == 0 then r('ts.add', name, 1, 1, 'labels', 'id', i)
	elseif i % 10 == 1 then r('hset', 'doc:'..i, 'tag', 't'..i, 'text', 'w'..i, 'vector', ('%08d'):format(i))
	elseif i % 5 == 0 then r('set', name, e(i), 'ex', 99999)
	else r('set', name, e(i)) end
end`

// storeCostKey is the value of @ in the requests of a storeProbe.
var storeCostKey = costCase{name: "k", size: 400}

// storeProbe is the request that represents a command, and its cost beside few and many other keys.
type storeProbe struct {
	cmd   *command.Command
	value *costCase // nil if the steps create their own keys
	steps []string  // only the last one is measured
	costs [2]cost
}

// storeProbes returns a probe for each row of the command table. Its request comes from
// storeCostRequests or costCases, or is generated from the row if the command takes no keys.
func storeProbes(t *testing.T) (probes []*storeProbe) {
	table, known := handlers.NewTable(), map[string]*storeProbe{}
	add := func(value *costCase, steps ...string) {
		words := append(strings.Fields(steps[len(steps)-1]), "")
		cmd, _ := table.Lookup([][]byte{[]byte(words[0]), []byte(words[1])})
		if cmd == nil {
			t.Fatalf("unknown command: %s", steps)
		}
		known[cmd.Name] = cmp.Or(known[cmd.Name], &storeProbe{cmd: cmd, value: value, steps: steps})
	}
	for line := range strings.Lines(storeCostRequests) {
		setup, requests, hasSetup := strings.Cut(strings.TrimSpace(line), " => ")
		if !hasSetup {
			setup, requests = "PING", setup
		}
		for request := range strings.SplitSeq(requests, "; ") {
			add(nil, append(strings.Split(setup, "; "), request)...)
		}
	}
	for _, value := range costCases {
		for _, request := range value.allRequests() {
			add(value, request)
		}
	}
	exempt := map[string]bool{}
	for names := range maps.Values(storeCostExemptions) {
		for name := range strings.FieldsSeq(names) {
			exempt[name] = true
		}
	}
	table.EachRow(func(cmd *command.Command) {
		switch {
		case exempt[cmd.Name]:
			delete(exempt, cmd.Name)
		case known[cmd.Name] != nil:
			probes = append(probes, known[cmd.Name])
		case touchesData(cmd):
			t.Errorf("add %s to costCases, storeCostRequests or storeCostExemptions", cmd.Name)
		case cmd.Run != nil:
			request := appendRequired(strings.Split(cmd.Name, "|"), cmd.Args)
			probes = append(probes, &storeProbe{cmd: cmd, steps: []string{strings.Join(request, " ")}})
		}
	})
	for name := range exempt {
		t.Errorf("unknown command: %s", name)
	}
	return probes
}

// touchesData reports whether a command's cost shows only if its request is valid.
func touchesData(cmd *command.Command) bool {
	return cmd.Run != nil && !strings.HasSuffix(cmd.Name, "|help") &&
		(len(cmd.Keys) > 0 || cmd.GetKeys != nil || cmd.Flags&(command.Write|command.ReadOnly) != 0)
}

// appendRequired appends a value for each argument that is not optional.
func appendRequired(request []string, docs []arg.Doc) []string {
	for _, a := range docs {
		if a.Optional {
			continue
		}
		if a.Token != "" {
			request = append(request, a.Token)
		}
		switch a.Type {
		case "pure-token":
		case "block":
			request = appendRequired(request, a.Args)
		case "oneof":
			request = appendRequired(request, a.Args[:1])
		default:
			request = append(request, "1")
		}
	}
	return request
}

// run prepares the request on a new connection, and returns its cost.
func (p *storeProbe) run(t *testing.T, srv *testServer, b *costBench) cost {
	c, value := srv.dial(), storeCostKey
	defer c.Close()
	value.do(t, c, 1, "DEL", "@", "@few", "@new", "@sum", "@max")
	if p.value != nil {
		value.size = p.value.size
		value.eval(t, c, 1, p.value.fill)
	}
	last := len(p.steps) - 1
	for _, step := range p.steps[:last] {
		value.do(t, c, 1, storeCostArgs(t, c, step)...)
	}
	args := storeCostArgs(t, c, p.steps[last])
	return b.costOf(srv, func() {
		if touchesData(p.cmd) {
			value.do(t, c, 1, args...)
		} else if _, err := c.Do(args...); err != nil {
			t.Errorf("%s: %v", args, err)
		}
	})
}

// storeCostArgs splits a step into arguments, in which ~ stands for a space, | for a line break, and
// #payload for the DUMP of a string.
func storeCostArgs(t *testing.T, c *wire.Conn, step string) []string {
	args := strings.Fields(step)
	for i := range args {
		if args[i] = strings.NewReplacer("~", " ", "|", "\n").Replace(args[i]); args[i] == "#payload" {
			expect(t, c, "SET {k001}dumped v", "+OK")
			v, _ := c.Do("DUMP", "{k001}dumped") // the request that uses it fails too
			args[i] = v.Text
		}
	}
	return args
}

// Every command costs about the same beside a hundred times as many other keys. A command that
// touches no data may reject its generated request. The test is not parallel, because it counts the
// allocations of the process.
func TestCostIsIndependentOfOtherKeys(t *testing.T) {
	seeds.SkipSequential(t)
	var benches [2]*costBench
	for i, scale := range costScales {
		benches[i] = &costBench{fs: vfs.NewCrashableMem()}
		filled := t.Run("fill", func(t *testing.T) {
			c := benches[i].start(t, benches[i].fs, setup{}).dial()
			expect(t, c, "CONFIG SET maxmemory-clients 0", "+OK")
			expect(t, c, "FT.CREATE idx PREFIX 2 doc: {k001}new SCHEMA tag TAG text TEXT vector VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2", "+OK")
			others := costCase{name: storeCostKey.name, size: storeCostKey.size * scale}
			others.eval(t, c, 1, otherKeys)
		})
		if !filled {
			return
		}
	}
	control := &storeProbe{cmd: &command.Command{}, steps: []string{"KEYS *missing"}}
	probes := append(storeProbes(t), control)
	// Background work can add to a measurement, so an excess must be reproducible.
	for range 5 {
		for i, b := range benches {
			b.measureAll(t, probes, i)
		}
		if t.Failed() {
			return
		}
		probes = slices.DeleteFunc(probes, func(p *storeProbe) bool { return p.costs[1].exceeded(p.costs[0]) == nil })
		if len(probes) == 1 && probes[0] == control {
			return
		}
	}
	for _, p := range probes {
		if p != control {
			t.Errorf("%s: too many bytes %v: %+v", p.steps, p.costs[1].exceeded(p.costs[0]), p.costs)
		}
	}
	if !slices.Contains(probes, control) {
		t.Errorf("the store is too small to expose a scan of all keys: %+v", control.costs)
	}
}

// measureAll sets costs[i] of the probes, on cold copies of the store. Only the commands of the
// cluster group run in cluster mode.
func (b *costBench) measureAll(t *testing.T, probes []*storeProbe, i int) {
	for _, inCluster := range []bool{false, true} {
		t.Run(fmt.Sprint("cluster=", inCluster), func(t *testing.T) {
			var s setup
			if inCluster {
				s = withCluster(t, s)
			}
			srv := b.startCold(t, s)
			c := srv.dial()
			if inCluster {
				expect(t, c, "CLUSTER ADDSLOTSRANGE 0 16383", "+OK")
				poll.Until(t, "the node accepts writes", func() bool { return do(t, c, "SET k v") == "+OK" })
			}
			for _, query := range []string{"FT.SEARCH idx w1", "TS.QUERYINDEX id=50"} { // they wait for their indexes
				poll.Until(t, query+" succeeds", func() bool { return !strings.HasPrefix(do(t, c, query), "-") })
			}
			for _, p := range probes {
				if (p.cmd.Group == "cluster") == inCluster {
					p.costs[i] = p.run(t, srv, b)
				}
			}
		})
	}
}
