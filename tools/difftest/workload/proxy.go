package workload

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/tools/difftest/differences"
)

// IsSplit reports whether "cairn proxy" splits the named command by slot.
func IsSplit(name string) bool {
	return slices.Contains([]string{"mget", "mset", "del", "unlink", "exists", "touch"}, strings.ToLower(name))
}

// direct reports whether commands go straight to the nodes of a cluster.
func (g *Generator) direct() bool { return g.clustered() && !g.proxy }

// distribute adapts a command to a proxy in front of several shards. Outside of transactions, each
// key of a split command gets its own hash tag or none.
func (g *Generator) distribute(args []string) {
	if !g.proxy || !g.clustered() {
		return
	}
	for i := 1; i < len(args); i++ {
		key, isKey := strings.CutPrefix(args[i], g.tagged(""))
		switch {
		case isKey && IsSplit(args[0]) && !g.noMutation:
			if args[i] = key; g.rng.IntN(5) != 0 {
				args[i] = "{" + g.pick(g.tags) + "}" + key
			}
		case isSortPattern(args, i):
			args[i] = g.tagged(args[i])
		}
	}
}

// fanOutLines mixes the commands that a proxy sends to several shards with writes whose order
// relative to them is visible.
var fanOutLines = []string{
	"4 MSET <key> <value> (<key> <value>){8}",
	"4 MGET <key> (<key>|<key>|<any>){12}",
	"2 (DEL|UNLINK) <key> <key>+",
	"2 (EXISTS|TOUCH) <key> (<key>|<any>){12}",
	"3 APPEND <key> <word>",
	"2 (DBSIZE|KEYS <glob>)",
}

// fanOut returns a pipeline of fanOutLines.
func (g *Generator) fanOut() (steps []Step) {
	conn := g.rng.IntN(Connections)
	for range 1 + g.rng.IntN(16) {
		g.changeTag()
		args := g.expand(fanOutLines)
		if g.namespace && revealsPrefix(args) {
			continue
		}
		g.distribute(args)
		steps = append(steps, Step{Conn: conn, Args: args})
	}
	return steps
}

// batch returns a transaction whose commands all have keys, in any slots.
func (g *Generator) batch() []Step {
	conn := g.rng.IntN(Connections - 1)
	steps := []Step{{Conn: conn, Args: []string{"MULTI"}}}
	for _, s := range slices.Concat(g.burst(nil, conn, g.rng.IntN(5)), g.fanOut(), g.burst(nil, conn, g.rng.IntN(5))) {
		if row := Lookup(s.Args); row != nil && len(row.Keys) > 0 {
			steps = append(steps, Step{Conn: conn, Args: s.Args})
		}
	}
	return append(withoutEarlyEvalSHA(steps), Step{Conn: conn, Args: []string{"EXEC"}})
}

// withoutEarlyEvalSHA removes each EVALSHA that precedes an EVAL, because all parts of a split
// transaction can use its scripts.
func withoutEarlyEvalSHA(steps []Step) []Step {
	evalFollows := false
	for i := len(steps) - 1; i >= 0; i-- {
		switch strings.ToLower(steps[i].Args[0]) {
		case "eval", "eval_ro":
			evalFollows = true
		case "evalsha", "evalsha_ro":
			if evalFollows {
				steps = slices.Delete(steps, i, i+1)
			}
		}
	}
	return steps
}

// Databases is the number of databases that the servers must have.
const Databases = 16

// IsDatabase reports whether SELECT accepts an index.
func IsDatabase(index string) bool {
	db, _ := strconv.Atoi(index)
	return strconv.Itoa(db) == index && 0 <= db && db < Databases
}

// glob returns a pattern for KEYS or SCAN. Behind a proxy, it may select one hash tag or all.
func (g *Generator) glob() string {
	if !g.proxy || !g.clustered() {
		return g.pick(globs)
	}
	return g.pick([]string{"", "{*}", "{*}", g.tagged("")}) + g.pick(globs)
}

func isSortPattern(args []string, i int) bool {
	return (differences.Is(args, "sort") || differences.Is(args, "sort_ro")) && i > 2 &&
		differences.Has(args[i-2:i], "by", "get") && strings.Contains(args[i], "*")
}

// needsStandalone reports whether the nodes behind a proxy reject a command because they are in a
// cluster: SWAPDB, or a SORT whose pattern a mutation has left in another slot than its key.
func (g *Generator) needsStandalone(args []string) bool {
	tag := g.tagged("")
	for i, a := range args {
		if isSortPattern(args, i) && !(strings.HasPrefix(a, tag) && strings.HasPrefix(args[1], tag)) {
			return true
		}
	}
	return differences.Is(args, "swapdb")
}

// revealsPrefix reports whether a command behaves differently in a namespace: scripts see the
// prefix, "**" matches the empty key, and a shard channel is not in the slot of the keys.
func revealsPrefix(args []string) bool {
	return slices.Contains(args, echoScript) || slices.Contains(args, "**") || differences.Is(args, "spublish")
}

// inOneSlot gives all keys of a Block step the same hash tag.
func (g *Generator) inOneSlot(s Step) Step {
	g.changeTag()
	for _, args := range slices.Concat(s.Begin, s.Wait, s.Write) {
		for i, a := range args {
			if slices.Contains(blockingKeys, strings.ToLower(a)) { // literals have random case
				args[i] = g.tagged(a)
			}
		}
	}
	return s
}
