// Package workload generates seeded random commands for Redis, Valkey and Cairn.
//
// [Generator.Steps] returns test cases for the differential tester, whose replies are
// deterministic, and [Generator.Boundaries] runs cases at the storage thresholds of each type.
// [Generator.Write] returns writes for tests that only need changing data.
package workload

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// Options configure a Generator.
type Options struct {
	Seed uint64
	// Oracle is the server whose commands and options are generated. It is required.
	Oracle oracle.Oracle
	// Families restricts the commands to some of [Families]. The default is all of them.
	Families []string
	// Tags are hash tags for a cluster. If there are any, each key gets one of them, the keys of a
	// command share a slot, and writes stay in database 0.
	Tags []string
	// Proxy generates steps for "cairn proxy". Despite Tags, they include blocking scenarios and
	// commands for the entire keyspace, and the commands of [IsSplit] span slots.
	Proxy bool
	// Namespace omits the few commands whose replies depend on the prefix of a proxy's namespace,
	// and those that remove function libraries, which it rejects.
	Namespace bool
	// SplitTransactions adds transactions that span the slots of Tags.
	SplitTransactions bool
	// MaxTTL, if positive, makes about half of all expiries at most this long. Replies then depend
	// on timing. The other expiries are more than a day ahead, in the past, or invalid.
	MaxTTL time.Duration
}

// Generator draws commands from its seed and, for absolute expiry times, from the clock. It is not
// safe for concurrent use.
type Generator struct {
	rng      *rand.Rand
	oracle   oracle.Oracle
	families []*weighted
	// main is the family of most commands of a case. If commands were spread evenly over all
	// families, few would find data that others have written.
	main      *weighted
	sets      bool     // families includes "sets"
	scenarios []string // keys of blockScenarios
	tags      []string
	proxy     bool
	namespace bool
	batches   bool // see Options.SplitTransactions
	maxTTL    time.Duration
	now       time.Time

	tag        string // of the command being drawn
	timed      bool   // the command being drawn has an expiry, so its arguments must not be swapped
	noMutation bool   // commands are not mutated
	// restarts is set if the servers restart in this case. Redis then encodes its data again,
	// with the size limits that it starts with.
	restarts bool

	// local, if set, defines placeholders that take precedence over the pools.
	local func(name string) (value string, ok bool)

	writes *weighted // the lines that only Write uses, parsed on first use
}

// New returns a generator. It panics if a family does not exist, or if [Supports] is false.
func New(o Options) *Generator {
	g := &Generator{rng: rand.New(rand.NewPCG(o.Seed, 0)), oracle: o.Oracle, tags: o.Tags, proxy: o.Proxy, maxTTL: o.MaxTTL, now: time.Now().Truncate(time.Hour)}
	g.namespace, g.batches = o.Namespace, o.SplitTransactions
	if len(o.Families) == 0 {
		o.Families = Families()
	}
	var data []*weighted
	for _, name := range o.Families {
		if families[name] == nil {
			panic("workload: no family named " + name)
		}
		family := parseFamily(families[name], o.Oracle)
		if family.total == 0 {
			continue // the oracle has none of its commands
		}
		g.families = append(g.families, family)
		if !slices.Contains(keyless, name) {
			data = append(data, family)
		}
		// A scenario needs one address for all of its connections.
		if _, blocks := blockScenarios[name]; blocks && !g.direct() {
			g.scenarios = append(g.scenarios, name)
		}
		g.sets = g.sets || name == "sets"
	}
	if len(data) == 0 {
		data = g.families
	}
	g.main = data[g.rng.IntN(len(data))]
	return g
}

// keyless lists the families that concern connections and servers.
var keyless = []string{"connection", "server", "introspection", "transactions"}

// Families returns the names of all command families.
func Families() []string { return slices.Sorted(maps.Keys(families)) }

// Supports reports whether an oracle has commands of at least one of the named families.
func Supports(o oracle.Oracle, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return parseFamily(families[name], o).total > 0 })
}

// DataFamilies returns the names of the families whose commands have keys.
func DataFamilies() []string {
	return slices.DeleteFunc(Families(), func(name string) bool { return slices.Contains(keyless, name) })
}

// Samples returns many expansions of every template of an oracle, for checking their coverage.
func Samples(o oracle.Oracle) (commands [][]string) {
	g := New(Options{Oracle: o})
	for _, family := range g.families {
		for _, t := range family.templates {
			for range 300 {
				commands = append(commands, t.expand(g, nil))
			}
		}
	}
	return commands
}

// family picks the family of the next command.
func (g *Generator) family() *weighted {
	if g.rng.IntN(4) == 0 {
		return g.families[g.rng.IntN(len(g.families))]
	}
	return g.main
}

// expand draws a command from the given template lines.
func (g *Generator) expand(lines []string) []string {
	return parseFamily(lines, g.oracle).pick(g.rng).expand(g, nil)
}
