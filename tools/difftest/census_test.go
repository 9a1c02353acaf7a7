package main

import (
	"slices"
	"strings"
	"testing"

	table "github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// notSent are commands and options that are not compared: what Redis 7.0 does not have, ids from a
// clock, and functions, which the tests of the server compare.
var notSent = []string{"hscan NOVALUES", "script|show", "zinter COUNT", "zinterstore COUNT", "zscan NOSCORES", "zunion COUNT", "zunionstore COUNT",
	"set IFEQ", "set IFNE", "set IFDEQ", "set IFDNE", "zrank WITHSCORE", "zrevrank WITHSCORE", "xadd *", "migrate", "wait",
	"waitaof", "restore-asking", "fcall", "fcall_ro", "bitop ONE", "bitop DIFF", "bitop DIFF1", "bitop ANDOR",
	"geosearch BYPOLYGON", "geosearchstore BYPOLYGON", "xadd KEEPREF", "xadd DELREF", "xadd ACKED", "xadd IDMP", "xadd IDMPAUTO", "xtrim KEEPREF", "xtrim DELREF", "xtrim ACKED",
	"xread MAXCOUNT", "xread MAXSIZE", "xreadgroup CLAIM", "xreadgroup MAXCOUNT", "xreadgroup MAXSIZE"}

// TestGeneratorKnowsTheTable: the cases have every command on data that Redis has, too, with each
// of its options.
func TestGeneratorKnowsTheTable(t *testing.T) {
	t.Parallel()
	sent := newCensus()
	for seed := range uint64(60) {
		for _, s := range workload.New(workload.Options{Seed: seed, Oracle: oracle.Redis7, Families: workload.DataFamilies()}).Steps(2000, "") {
			if s.Kind == workload.Command {
				sent.add(s.Args, wire.Value{})
			}
		}
	}
	table.All(func(row *table.Command) {
		if slices.Contains([]string{"connection", "server", "cluster", "transactions", "pubsub", "sentinel"}, row.Group) || row.Since > "7.2" || row.Since < "1" || row.Name == "function" {
			return
		}
		for name, tally := range sent {
			command, _, _ := strings.Cut(name, " ")
			container, _, _ := strings.Cut(command, "|")
			if container == row.Name && tally.sent == 0 && !slices.Contains(notSent, name) && !slices.Contains(notSent, command) {
				t.Errorf("%s is never sent", name)
			}
		}
	})
}
