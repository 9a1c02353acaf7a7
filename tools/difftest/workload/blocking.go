package workload

import (
	"slices"
	"strings"
)

// blockingKeys are the keys of Block steps. No other step uses them.
var blockingKeys = []string{"w0", "w1", "{t}w"}

// blockScenario holds blocking commands for one data type, and writes that make their keys ready.
// All use dedicated keys (the pool "awaited") so that no key changes type while a client is
// blocked. In that case Redis 7.0 differs from 7.2, which re-executes the whole command.
type blockScenario struct {
	begin       string // run for each key first
	wait, write []string
}

var blockScenarios = map[string]blockScenario{
	"lists": {
		wait: []string{
			"4 BLPOP <awaited>+ 0",
			"3 BRPOP <awaited>+ 0",
			"3 BLMOVE <awaited> <awaited> (LEFT|RIGHT) (LEFT|RIGHT) 0",
			"1 BRPOPLPUSH <awaited> <awaited> 0",
			"1 BLMPOP 0 1 <awaited> (LEFT|RIGHT) COUNT 2",
			"1 BLMPOP 0 2 <awaited> <awaited> (LEFT|RIGHT)",
		},
		write: []string{
			"5 RPUSH <awaited> <value>+",
			"3 LPUSH <awaited> <value>+",
			"1 RPOPLPUSH <awaited> <awaited>",
			"1 DEL <awaited>",
			"1 LPOP <awaited>",
			"1 RPUSHX <awaited> <value>",
			"1 RENAMENX <awaited> <awaited>",
			"1 RENAME <awaited> <awaited>",
			"1 COPY <awaited> <awaited> [REPLACE]",
			"1 LMOVE <awaited> <awaited> (LEFT|RIGHT) (LEFT|RIGHT)",
			"1 SORT <awaited> ALPHA STORE <awaited>",
			"1 BLPOP <awaited>+ 0.001",
		},
	},
	"zsets": {
		wait: []string{
			"4 BZPOPMIN <awaited>+ 0",
			"4 BZPOPMAX <awaited>+ 0",
			"1 BZMPOP 0 1 <awaited> (MIN|MAX) COUNT 2",
			"1 BZMPOP 0 2 <awaited> <awaited> (MIN|MAX)",
		},
		write: []string{
			"6 ZADD <awaited> 1 <word> 2 <word>",
			"3 ZADD <awaited> 3 <word>",
			"1 ZINCRBY <awaited> 2 <word>",
			"1 DEL <awaited>",
			"1 ZPOPMIN <awaited>",
			"1 RENAMENX <awaited> <awaited>",
			"1 RENAME <awaited> <awaited>",
			"1 COPY <awaited> <awaited> [REPLACE]",
			"1 ZUNIONSTORE <awaited> 2 <awaited> <awaited>",
			"1 ZRANGESTORE <awaited> <awaited> 0 1",
			"1 BZPOPMIN <awaited>+ 0.001",
		},
	},
	// No key is deleted, because the replies to blocked XREADGROUP calls would differ between
	// releases.
	"streams": {
		begin: "XGROUP CREATE <awaited> g $ MKSTREAM",
		wait: []string{
			"3 XREAD BLOCK 0 STREAMS <awaited> ($|0-0|3-0)",
			"2 XREAD COUNT 1 BLOCK 0 STREAMS w0 w1 $ 4-0",
			"3 XREADGROUP GROUP g (one|two) COUNT 1 BLOCK 0 STREAMS <awaited> >",
			"1 XREADGROUP GROUP g one NOACK BLOCK 0 STREAMS w1 w0 > >",
		},
		write: []string{
			"6 XADD <awaited> (1-1|2-1|3-1|4-1|5-1|6-1) f <word>",
			"2 XADD <awaited> MAXLEN 1 (4-2|5-2|6-2) f <word>",
			"1 XREADGROUP GROUP g three COUNT 1 STREAMS <awaited> >",
			"1 XREADGROUP GROUP g three BLOCK 1 STREAMS <awaited> >",
			"1 XTRIM <awaited> MAXLEN 1",
			"1 XACK <awaited> g 1-1",
		},
	},
}

// blocked generates a scenario: several commands that block in sequence, followed by several
// writes.
func (g *Generator) blocked() []Step {
	if len(g.scenarios) == 0 {
		return nil
	}
	scenario := blockScenarios[g.pick(g.scenarios)]
	s := Step{Kind: Block, Args: []string{"block"}, Begin: [][]string{append([]string{"DEL"}, blockingKeys...)}}
	for range 1 + g.rng.IntN(3) {
		s.Wait = append(s.Wait, g.expand(scenario.wait))
	}
	if slices.ContainsFunc(s.Wait, wakesAnotherKey) {
		// As below, a command that waits for several keys could find more than one of them ready.
		s.Wait = slices.DeleteFunc(s.Wait, severalAwaited)
	}
	for range 1 + g.rng.IntN(4) {
		s.Write = append(s.Write, g.expand(scenario.write))
	}
	// Redis 7.0 checks keys in the order in which they were written; 7.2 uses argument order.
	if g.rng.IntN(3) == 0 && !slices.ContainsFunc(s.Wait, severalAwaited) {
		s.Write = slices.Concat([][]string{{"MULTI"}}, s.Write, [][]string{{"EXEC"}})
	}
	for _, key := range blockingKeys {
		if scenario.begin != "" {
			s.Begin = append(s.Begin, strings.Fields(strings.ReplaceAll(scenario.begin, "<awaited>", key)))
		}
	}
	return []Step{g.inOneSlot(s)}
}

// wakesAnotherKey reports whether serving a command makes another key ready.
func wakesAnotherKey(args []string) bool {
	return strings.EqualFold(args[0], "BLMOVE") || strings.EqualFold(args[0], "BRPOPLPUSH")
}

// severalAwaited reports whether a command may be served by one of several keys.
func severalAwaited(args []string) bool {
	keys := make(map[string]bool)
	for _, a := range args[1:] {
		if slices.Contains(blockingKeys, a) {
			keys[a] = true
		}
	}
	return len(keys) > 1 && !wakesAnotherKey(args)
}
