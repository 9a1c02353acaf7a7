package workload

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// Steps draws a test case of about n steps. If restart is "TERM" or "KILL", a Restart step is in
// the middle.
func (g *Generator) Steps(n int, restart string) []Step {
	steps := []Step{{Conn: 1, Args: []string{"HELLO", "3"}}}
	g.restarts = restart != "" && !g.clustered() && !g.proxy
	for len(steps) < n {
		if restart != "" && len(steps) >= n/2 {
			steps = append(steps, Step{Kind: Restart, Args: []string{restart}}, Step{Conn: 1, Args: []string{"HELLO", "3"}})
			restart = ""
		}
		switch p := g.rng.IntN(1000); {
		case p < 20:
			steps = append(steps, g.transaction()...)
		case p < 24 && !g.direct():
			steps = append(steps, Step{Kind: Raw, Args: []string{g.pick(rawRequests)}})
		case p < 27 && !g.clustered() && !g.proxy: // a proxy rejects CLIENT REPLY
			steps = append(steps, Step{Kind: Silent, Conn: Connections - 1, Args: []string{g.pick(silentBursts)}})
		case p < 37:
			steps = append(steps, g.cross())
		case p < 41 && !g.direct():
			steps = append(steps, Step{Kind: Scan, Conn: Connections - 1, Args: g.scanOptions()})
		case p < 46 && !g.direct():
			steps = append(steps, g.blocked()...)
		case g.sets && p < 61:
			steps = append(steps, g.popped()...)
		case g.proxy && p >= 950:
			steps = append(steps, g.fanOut()...)
		case g.batches && p >= 800:
			steps = append(steps, g.batch()...)
		default:
			steps = g.burst(steps, g.rng.IntN(Connections), 1+g.rng.IntN(8))
		}
	}
	return steps
}

// CrossKey is the temporary key to which Cross steps restore values of any type.
const CrossKey = "crossed"

// cross returns a Cross step that either copies a string to another key or restores a value of any
// type as CrossKey.
func (g *Generator) cross() Step {
	g.changeTag()
	args := []string{g.draw("key"), g.draw("key")}
	if g.rng.IntN(4) != 0 {
		kinds := []string{"hash", "list", "set", "zset", "stream", "hll"}
		if g.oracle == oracle.Redis8 {
			kinds = append(kinds, "array", "ring")
		}
		args = []string{g.draw(g.pick(kinds)), g.tagged(CrossKey)}
	}
	return Step{Kind: Cross, Conn: Connections - 1, Args: args}
}

// burst appends commands for one connection, which may be pipelined. Redis's SORT rejects every
// weight if the last number that any command parsed was out of range, so each SORT is preceded by a
// command that makes Redis parse another number.
func (g *Generator) burst(steps []Step, conn, n int) []Step {
	reselect := false
	for range n {
		args := g.command()
		reselect = reselect || g.proxy && differences.Is(args, "select") && !IsDatabase(args[len(args)-1])
		if conn == Connections-1 && changesQueue(args[0]) {
			continue
		}
		if differences.Is(args, "sort") || differences.Is(args, "sort_ro") {
			steps = append(steps, Step{Conn: conn, Args: []string{"ZINCRBY", g.tagged("sz"), "none", "m"}})
		}
		steps = append(steps, Step{Conn: conn, Args: args})
	}
	if reselect { // otherwise a proxy would reject most of the connection's later commands
		steps = append(steps, Step{Conn: conn, Args: []string{"SELECT", "0"}})
	}
	return steps
}

func changesQueue(name string) bool { return strings.EqualFold(name, "MULTI") }

// transaction returns WATCH, MULTI and EXEC on one connection, interleaved with commands on
// another.
func (g *Generator) transaction() []Step {
	g.changeTag()
	g.noMutation = g.clustered() // otherwise its commands could span slots
	defer func() { g.noMutation = false }()
	a := g.rng.IntN(2)
	b := (a + 1 + g.rng.IntN(2)) % Connections
	var steps []Step
	add := func(conn int, args ...string) { steps = append(steps, Step{Conn: conn, Args: args}) }
	if g.rng.IntN(2) == 0 {
		add(a, "WATCH", g.draw("key"), g.draw("key"))
	}
	if g.rng.IntN(3) == 0 {
		steps = g.burst(steps, b, 1)
	}
	add(a, "MULTI")
	steps = g.burst(steps, a, g.rng.IntN(6))
	if g.rng.IntN(3) == 0 {
		steps = g.burst(steps, b, 1+g.rng.IntN(2))
	}
	end := "EXEC"
	if g.rng.IntN(6) == 0 {
		end = "DISCARD"
	}
	add(a, end)
	return steps
}

// popped returns steps that create a set, pop random members, check the cardinality and delete the
// set. The servers may pop different members.
func (g *Generator) popped() []Step {
	add := func(args ...string) Step { return Step{Conn: Connections - 1, Args: args} }
	g.changeTag()
	popped := g.tagged("popped")
	sadd := []string{"SADD", popped}
	for range 1 + g.rng.IntN(20) {
		sadd = append(sadd, g.draw("setmember"))
	}
	steps := []Step{add(sadd...)}
	for range 1 + g.rng.IntN(4) {
		switch g.rng.IntN(3) {
		case 0:
			steps = append(steps, add("SPOP", popped))
		case 1:
			steps = append(steps, add("SPOP", popped, g.draw("few")))
		case 2:
			steps = append(steps, add("SRANDMEMBER", popped, strconv.Itoa(g.rng.IntN(30)-10)))
		}
		steps = append(steps, add("SCARD", popped))
	}
	return append(steps, add("DEL", popped))
}

func (g *Generator) scanOptions() []string {
	var options []string
	if g.rng.IntN(2) == 0 {
		options = append(options, "COUNT", strconv.Itoa(1+g.rng.IntN(20)))
	}
	if g.rng.IntN(3) == 0 {
		if match := []string{"MATCH", g.glob()}; !g.namespace || !revealsPrefix(match) {
			options = append(options, match...)
		}
	}
	if g.rng.IntN(4) == 0 {
		options = append(options, "TYPE", "string")
	}
	return options
}

// command returns a random command, occasionally mutated.
func (g *Generator) command() []string {
	g.timed = false
	if !g.noMutation {
		g.changeTag()
	}
	args := g.family().pick(g.rng).expand(g, nil)
	g.distribute(args)
	original := slices.Clone(args)
	switch p := g.rng.IntN(100); {
	case g.noMutation:
	case p < 2:
		args = args[:1+g.rng.IntN(len(args))]
	case p < 4:
		args = append(args, g.draw("edge"))
	case p < 6 && len(args) > 1:
		args[1+g.rng.IntN(len(args)-1)] = g.draw("edge")
	case p < 7 && len(args) > 2 && !g.timed:
		i, j := 1+g.rng.IntN(len(args)-1), 1+g.rng.IntN(len(args)-1)
		args[i], args[j] = args[j], args[i]
	}
	if unsafeCommand(args) || hitsBug(g.oracle, args) || g.direct() && (isNodeLocal(args) || g.escapesSlotCheck(args)) ||
		g.proxy && g.needsStandalone(args) || leavesKeyPool(original, args) || g.namespace && (revealsPrefix(args) || removesLibrary(args)) ||
		g.noMutation && differences.Is(args, "config") || differences.Is(args, "config", "set") && (g.restarts && setsSize(args) || strings.Contains(strings.Join(args, ""), "\x00")) {
		return []string{"PING"}
	}
	return args
}

func removesLibrary(args []string) bool {
	return differences.Is(args, "function", "delete") || differences.Is(args, "function", "flush")
}

// StartSizes holds the startup values of the directives that size Redis's stream nodes. A case must
// start with them.
var StartSizes = []string{"stream-node-max-entries", "100", "stream-node-max-bytes", "4096"}

func setsSize(args []string) bool {
	return differences.Is(args, "config", "set") && slices.ContainsFunc(args, func(a string) bool { return slices.Contains(StartSizes, strings.ToLower(a)) })
}

func (g *Generator) clustered() bool { return len(g.tags) > 0 }

// changeTag chooses the slot for the next keys.
func (g *Generator) changeTag() {
	if g.clustered() {
		g.tag = g.pick(g.tags)
	}
}

// tagged prefixes key with the current hash tag.
func (g *Generator) tagged(key string) string {
	if !g.clustered() {
		return key
	}
	return "{" + g.tag + "}" + key
}

// Untagged returns a key without its leading hash tags.
func Untagged(key string) string {
	if _, rest, ok := strings.Cut(key, "}"); ok && strings.HasPrefix(key, "{") {
		return Untagged(rest)
	}
	return key
}
