// Package suggestcmd implements the commands of suggestion dictionaries. As in Redis, they emit no
// keyspace notifications.
package suggestcmd

import (
	"errors"
	"fmt"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/suggest"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
)

// Commands returns the rows of the family. The caller must not modify them.
func Commands() []*command.Command { return rows }

const (
	group      = "suggestion"
	defaultMax = 5
)

var (
	categories = []string{"search"}
	readsKey   = []command.KeySpec{{Flags: []string{"RO", "access"}, BeginIndex: 1, Step: 1}}
	updatesKey = []command.KeySpec{{Flags: []string{"RW", "access", "update"}, BeginIndex: 1, Step: 1}}
)

var rows = []*command.Command{
	{
		Name: "ft.sugadd", Arity: -4, Flags: command.Write | command.DenyOOM, Run: add, Long: oneStringLong,
		Group: group, Since: "1.0.0", Complexity: "O(1)", Categories: categories, Keys: updatesKey,
		Summary: "Adds a string to a suggestion dictionary, or changes its score.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.String("string"), arg.Double("score"),
			arg.Token("incr", "INCR").Opt(), arg.String("payload").After("PAYLOAD").Opt(),
		},
	},
	{
		Name: "ft.sugget", Arity: -3, Flags: command.ReadOnly, Run: get,
		Group: group, Since: "1.0.0", Complexity: "O(N) for N strings with the prefix", Categories: categories, Keys: readsKey,
		Summary: "Returns the best completions of a prefix from a suggestion dictionary.",
		Args: []arg.Doc{
			arg.Key("key", 0), arg.String("prefix"), arg.Token("fuzzy", "FUZZY").Opt(), arg.Token("withscores", "WITHSCORES").Opt(),
			arg.Token("withpayloads", "WITHPAYLOADS").Opt(), arg.Integer("max").After("MAX").Opt(),
		},
	},
	{
		Name: "ft.sugdel", Arity: 3, Flags: command.Write, Run: del, Long: oneStringLong,
		Group: group, Since: "1.0.0", Complexity: "O(1)", Categories: categories, Keys: updatesKey,
		Summary: "Removes a string from a suggestion dictionary. Deletes the dictionary if the last string was removed.",
		Args:    []arg.Doc{arg.Key("key", 0), arg.String("string")},
	},
	{
		Name: "ft.suglen", Arity: 2, Flags: command.ReadOnly | command.Quick, Run: length,
		Group: group, Since: "1.0.0", Complexity: "O(1)", Categories: categories, Keys: readsKey,
		Summary: "Returns the number of strings in a suggestion dictionary.",
		Args:    []arg.Doc{arg.Key("key", 0)},
	},
}

// oneStringLong reports whether the entries are large on average, for example because of their
// payloads.
func oneStringLong(_ [][]byte, rec engine.Record) bool { return collection.ElementsLong(0, 1, rec) }

func fail(c *command.Ctx, err error) {
	for _, known := range []error{suggest.ErrLongString, suggest.ErrScore, suggest.ErrLongPrefix, suggest.ErrLargeResult} {
		if errors.Is(err, known) {
			c.Out.Error("ERR " + err.Error())
			return
		}
	}
	c.Fail(err)
}

func add(c *command.Ctx) {
	s, increment := suggest.Suggestion{String: c.Args[2]}, false
	for i := 4; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "incr"):
			increment = true
		case c.ArgIs(i, "payload") && i+1 < len(c.Args):
			i++
			s.Payload = c.Args[i]
		default:
			c.Out.Error(fmt.Sprintf("ERR Unknown argument `%.128s`", c.Args[i]))
			return
		}
	}
	score, ok := types.ParseDouble(c.Args[3])
	if !ok {
		fail(c, suggest.ErrScore)
		return
	}
	s.Score = float32(score)
	d, err := suggest.Open(c.Txn, c.Key(1))
	if err == nil {
		_, err = d.Add(s, increment)
	}
	if err != nil {
		fail(c, err)
		return
	}
	c.Out.Int(d.Len())
}

func del(c *command.Ctx) {
	d, err := suggest.Open(c.Txn, c.Key(1))
	found := false
	if err == nil {
		found, err = d.Delete(c.Args[2])
	}
	if err != nil {
		c.Fail(err)
		return
	}
	c.ReplyBool(found)
}

func length(c *command.Ctx) {
	d, err := suggest.Open(c.Txn, c.Key(1))
	c.ReplyInt(d.Len(), err)
}

func parseQuery(c *command.Ctx) (q suggest.Query, withScores, ok bool) {
	q, ok = suggest.Query{Prefix: c.Args[2], Max: defaultMax}, true
	for i := 3; i < len(c.Args) && ok; i++ {
		switch {
		case c.ArgIs(i, "fuzzy"):
			q.Fuzzy = true
		case c.ArgIs(i, "withscores"):
			withScores = true
		case c.ArgIs(i, "withpayloads"):
			q.WithPayloads = true
		case c.ArgIs(i, "max") && i+1 < len(c.Args):
			i++
			q.Max, ok = c.IntArgAtLeast(i, 1, "ERR MAX must be a positive integer")
		default:
			c.Out.Error(fmt.Sprintf("ERR Unrecognized argument: %.128s", c.Args[i]))
			ok = false
		}
	}
	return q, withScores, ok
}

func get(c *command.Ctx) {
	q, withScores, ok := parseQuery(c)
	if !ok {
		return
	}
	d, err := suggest.Open(c.Txn, c.Key(1))
	var results []suggest.Suggestion
	if err == nil {
		results, err = d.Complete(q)
	}
	if err != nil {
		fail(c, err)
		return
	}
	width := 1
	if withScores {
		width++
	}
	if q.WithPayloads {
		width++
	}
	c.Out.Array(width * len(results))
	for _, s := range results {
		c.Out.Bulk(s.String)
		if withScores {
			c.Out.Double(float64(s.Score))
		}
		if len(s.Payload) > 0 {
			c.Out.Bulk(s.Payload)
		} else if q.WithPayloads {
			c.Out.Null()
		}
	}
}
