package handlers

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/commandtest"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

// ownDocs are the command groups whose arguments are documented as in Redis 7.2, and so differ from
// 7.0.
var ownDocs = []string{"connection", "server", "cluster", "transactions"}

// laterDocs are the commands whose arguments are documented as in Redis 7.2 or later.
var laterDocs = []string{"hscan", "set", "sort", "sort_ro", "zinter", "zinterstore", "zscan", "zunion", "zunionstore",
	"bitcount", "bitop", "geosearch", "geosearchstore", "xadd", "xread", "xreadgroup", "xtrim"}

// laterRows are the commands that Redis 7.2 describes differently from 7.0.
var laterRows = []string{"command|getkeys", "command|getkeysandflags", "zrank", "zrevrank"}

// laterInScripts are the commands that scripts may call since Redis 7.2.
var laterInScripts = []string{"blmove", "blpop", "brpop", "brpoplpush", "bzpopmax", "bzpopmin", "wait"}

// TestCommandTableMatchesRedis compares COMMAND INFO and COMMAND DOCS for every command with Redis.
// It skips summaries and complexities, which are Cairn's own, and anything that Redis 7.0 does not
// have.
func TestCommandTableMatchesRedis(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	redis := testnode.StartRedis(t)
	theirs, err := redis.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	ours := commandtest.Connect(t, commandtest.StartNode(t, commands))
	for _, hello := range []string{"2", "3"} {
		ours.Do("HELLO", hello)
		if _, err := theirs.Must("HELLO", hello); err != nil {
			t.Fatal(err)
		}
		compare := func(cmd *command.Command) {
			for _, sub := range []string{"INFO", "DOCS"} {
				if sub == "DOCS" && (slices.Contains(ownDocs, cmd.Group) || slices.Contains(laterDocs, cmd.Name)) || slices.Contains(laterRows, cmd.Name) {
					continue
				}
				want, err := theirs.Must("COMMAND", sub, cmd.Name)
				if err != nil {
					t.Fatal(err)
				}
				got := normalRow(sub, ours.Do("COMMAND", sub, cmd.Name)).String()
				if want := normalRow(sub, want).String(); got != want && isKnown(want) {
					t.Errorf("COMMAND %s %s:\n got %s\nwant %s", sub, cmd.Name, got, want)
				}
			}
		}
		commands.Each(func(cmd *command.Command) {
			compare(cmd)
			for _, sub := range cmd.Sub {
				compare(sub)
			}
		})
	}
}

// isKnown reports whether Redis has the command.
func isKnown(reply string) bool {
	return reply != "*[$null]" && reply != "*[_null]" && reply != "*[]" && reply != "%[]"
}

// normalRow removes the parts of a reply that may differ: subcommands, which are compared
// separately, the order of unordered items, and Cairn's own texts.
func normalRow(sub string, v wire.Value) wire.Value {
	if sub == "INFO" && len(v.Elems) == 1 && len(v.Elems[0].Elems) == 10 {
		row := v.Elems[0].Elems
		if len(row[9].Elems) > 0 {
			row = row[:9]
		}
		for _, i := range []int{2, 6} { // flags and ACL categories
			row[i] = row[i].Sorted()
		}
		if slices.Contains(laterInScripts, row[0].Text) {
			row[2].Elems = slices.DeleteFunc(row[2].Elems, func(flag wire.Value) bool { return flag.Text == "noscript" })
		}
		v.Elems[0].Elems = row
	}
	if sub == "DOCS" && len(v.Elems) == 2 {
		v.Elems[1] = withoutKeys(v.Elems[1], "summary", "complexity", "subcommands")
	}
	return v
}

// withoutKeys removes entries from a map, or from an array that represents one.
func withoutKeys(v wire.Value, names ...string) wire.Value {
	var kept []wire.Value
	for i := 0; i+1 < len(v.Elems); i += 2 {
		if !strings.Contains(" "+strings.Join(names, " ")+" ", " "+v.Elems[i].Text+" ") {
			kept = append(kept, v.Elems[i], v.Elems[i+1])
		}
	}
	v.Elems = kept
	return v
}
