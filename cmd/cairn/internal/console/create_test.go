package console

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestCreateAndRename creates a binary key of each type in a cluster, and renames it within its
// slot and to another shard.
func TestCreateAndRename(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, startCluster(t, 2)[0].Addr())
	const name = `"{a}\xff"`
	v.expect("SET {a}taken 1", "OK")
	v.expect("SET {b}taken 1", "OK")
	for kind, read := range map[string]string{
		"string": "GET b", "hash": "HGET b 7", "list": "LINDEX b 0", "set": "SMEMBERS b", "zset": "ZSCORE b 7",
		"stream": "XRANGE b - +", jsonType: "JSON.GET b", seriesType: "TS.GET b",
	} {
		req := createRequest{Name: name, Type: kind, Rows: []newElement{{"7", "7"}}, Seconds: 1000}
		ref := elementRef{Key: mustPost[foundKey](v, "create", req).Key, Type: kind}
		v.rejects("create", req, "already exists")
		expiry := strings.TrimSpace(v.run("PEXPIRETIME " + name))
		v.rejects("rename", renameRequest{ref, "{a}taken", false}, "already exists")
		ref.Key = mustPost[foundKey](v, "rename", renameRequest{ref, "a", false}).Key
		v.rejects("rename", renameRequest{ref, "b", false}, "another hash slot")
		v.rejects("rename", renameRequest{ref, "{b}taken", true}, "already exists")
		mustPost[foundKey](v, "rename", renameRequest{ref, "b", true})
		if got := v.run(read); !strings.Contains(got, "7") || strings.Contains(got, "error") || strings.Contains(expiry, "-") {
			t.Errorf("%s: got %s with the expiry time %s", read, got, expiry)
		}
		v.expect("PEXPIRETIME b", expiry)
		v.expect("EXISTS a "+name, "(integer) 0")
		v.expect("DEL b", "(integer) 1")
	}
	for want, req := range map[string]createRequest{
		"name is empty":     {Type: "string"},
		"needs a value":     {Name: "k", Type: "list"},
		"out of range":      {Name: "k", Type: "string", Seconds: -1},
		"listed twice":      {Name: "k", Type: "hash", Rows: []newElement{{"NOAUTH", "1"}, {"NOAUTH", "2"}}},
		"not a valid float": {Name: "k", Type: "zset", Rows: []newElement{{"a", "1"}, {"b", "x"}}},
		"invalid JSON":      {Name: "k", Type: jsonType, Rows: []newElement{{"", "{"}}},
		"invalid value":     {Name: "k", Type: seriesType, Rows: []newElement{{"", "x"}}},
	} {
		v.rejects("create", req, want)
		v.expect("EXISTS k", "(integer) 0")
	}
	for _, line := range []string{"TS.CREATE a", "TS.CREATE {a}sum", "TS.CREATERULE a {a}sum AGGREGATION sum 10"} {
		v.expect(line, "OK")
	}
	v.rejects("rename", renameRequest{elementRef{Key: []byte("a"), Type: seriesType}, "b", true}, "compaction rules")
}
