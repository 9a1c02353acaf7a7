package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestLoadFilesWithRulesAndFullFilters(t *testing.T) {
	testnode.Parallel(t)
	write := func(name, content string) string {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const overfill = "BF.RESERVE f 0.001 1 NONSCALING\nBF.MADD f 1 2\nBF.ADD f 3\n"
	log := write("log.aof", overfill)
	cairn(t, exitOK, "load", testnode.StartCairn(t).Addr(), log)
	mentions(t, cairn(t, exitFailure, "load", "--dir", t.TempDir(), write("typed.txt", overfill)), "is full")

	rule := write("keys.jsonl", `{"key":"b","type":"TSDB-TYPE","value":[],"series":{"source":"a"}}
{"key":"a","type":"TSDB-TYPE","value":[[1,2]],"series":{"rules":[{"destination":"b","aggregator":"sum","bucket":10}]}}
`)
	cairn(t, exitOK, "load", "--dir", t.TempDir(), rule, log)
	mentions(t, cairn(t, exitFailure, "load", "--dir", t.TempDir(), "--node", "1/2", rule), `rule from "a" to "b"`)
	mentions(t, cairn(t, exitFailure, "load", "--dir", t.TempDir(), rule, write("add.aof", "TS.ADD a 20 1\n")), "cairn load --addr")
}
