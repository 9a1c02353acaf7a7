package workload

import (
	"slices"
	"strings"
)

// BlockingKeys are the keys of Block steps. No other step uses them.
var BlockingKeys = []string{"w0", "w1", "{t}w"}

// blockScene are commands of one type that wait for keys, and commands that make these keys ready.
// All work on keys of their own (pool "awaited"), so that no key gets another type meanwhile: then
// Redis 7.0 differs from 7.2, which runs the whole command again.
type blockScene struct {
	begin       string // is run for each key first
	wait, write []string
}

var blockScenes = map[string]blockScene{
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
	// Nothing is deleted: the replies to blocked readers of a group differ between the releases.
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

// blocked draws a scene: some commands that wait, one behind the other, and some that write.
func (g *Generator) blocked() []Step {
	if len(g.scenes) == 0 {
		return nil
	}
	scene := blockScenes[g.pick(g.scenes)]
	s := Step{Kind: Block, Args: []string{"block"}}
	for range 1 + g.rng.IntN(3) {
		s.Wait = append(s.Wait, g.expand(scene.wait))
	}
	if slices.ContainsFunc(s.Wait, passesOn) {
		// As below: the second key of such a command may be ready, too, when the command is looked
		// at.
		s.Wait = slices.DeleteFunc(s.Wait, severalAwaited)
	}
	for range 1 + g.rng.IntN(4) {
		s.Write = append(s.Write, g.expand(scene.write))
	}
	// 7.0 looks at the keys in the order in which they were written, 7.2 in that in which they were
	// named.
	if g.rng.IntN(3) == 0 && !slices.ContainsFunc(s.Wait, severalAwaited) {
		s.Write = slices.Concat([][]string{{"MULTI"}}, s.Write, [][]string{{"EXEC"}})
	}
	for _, key := range BlockingKeys {
		if scene.begin != "" {
			s.Begin = append(s.Begin, strings.Fields(strings.ReplaceAll(scene.begin, "<awaited>", key)))
		}
	}
	return []Step{s}
}

// passesOn reports whether a command makes another key ready when it is served.
func passesOn(args []string) bool {
	return strings.EqualFold(args[0], "BLMOVE") || strings.EqualFold(args[0], "BRPOPLPUSH")
}

// severalAwaited reports whether a command may be served by one of several keys.
func severalAwaited(args []string) bool {
	keys := make(map[string]bool)
	for _, a := range args[1:] {
		if slices.Contains(BlockingKeys, a) {
			keys[a] = true
		}
	}
	return len(keys) > 1 && !passesOn(args)
}
