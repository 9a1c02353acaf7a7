package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

const productsTable = "\uFEFFPrice list;;;\r\n;;;\r\nid;name;weight;Unit price\r\n1;Oak table;12;199.50\r\n2;Oak chair;4;\r\n3;Lamp;1;25\r\n"

func saveData(t *testing.T, name, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestLoadAndSearchTable(t *testing.T) {
	testnode.Parallel(t)
	nodes := createCluster(t, 3, 0)
	addr, path, client := nodes[0].Addr(), saveData(t, "products.csv", productsTable), clusterClient(t, nodes[0].Addr())
	load := func(code int, want string, args ...string) {
		t.Helper()
		if out := cairn(t, code, append([]string{"load", addr}, args...)...); !strings.Contains(out, want) {
			t.Errorf("%q: %q is missing from:\n%s", args, want, out)
		}
	}
	load(exitFailure, "--key 'product:#{id}'", path)
	load(exitFailure, "the columns are: id, name", path, "--key", "p:#{sku}", "--index", "hash")
	load(exitFailure, "line 7", saveData(t, "a.csv", productsTable+"4;a;1;2;3\n"), "--key", "p:#{id}")
	polish := saveData(t, "keys.csv", "key,value\na,1\nb,Wroc\xb3aw\n")
	load(exitFailure, "line 3: \"Wroc\\xb3aw\" is not UTF-8", polish)
	load(exitOK, "2 keys would be loaded", polish, "--encoding", "windows-1250", "--dry-run")
	load(exitFailure, "pass --partial", path, path, "--key", "p:#{id}", "--index", "hash")
	load(exitFailure, "database 0 only", saveData(t, "b.csv", "key,value,db\na,1,3\n"), "--dry-run")
	load(exitUsage, "--ttl", path, "--key", "p:#{id}", "--ttl", "0")
	load(exitOK, `HSET p:1 id 1 name "Oak table"`, path, "--key", "p:#{id}", "--index", "hash", "--dry-run")
	node := dial(t, nodes[0])
	if keys, indexes := client.DBSize(t.Context()).Val(), mustReply(t, node, "FT._LIST").Elems; keys != 0 || len(indexes) != 0 {
		t.Fatalf("failed loads and dry runs left %d keys and the indexes %v", keys, indexes)
	}
	for _, as := range []string{"hash", "hash", "json"} { // each load replaces the previous keys
		load(exitOK, "3 keys loaded", path, "--key", "p:#{id}", "--as", as, "--index", as, "--ttl", "2d")
		for query, want := range map[string]int64{"oak": 2, "@Unit_price:[0 100]": 1, "@weight:[1 12]": 3} {
			if got := mustReply(t, node, "FT.SEARCH", as, query).Elems[0].Int(); got != want {
				t.Errorf("%s, %s: got %d results, want %d", as, query, got, want)
			}
		}
		if ttl := client.TTL(t.Context(), "p:3").Val(); ttl < 47*time.Hour || ttl > 48*time.Hour {
			t.Errorf("%s: got a TTL of %v", as, ttl)
		}
	}
	load(exitFailure, "exists with another definition", path, "--key", "p:#{id}", "--index", "json")
	load(exitOK, "empty cells are omitted", path, "--key", "p:#{id}")
	if got := mustReply(t, node, "FT.SEARCH", "hash", "oak").Elems[0].Int(); got != 2 {
		t.Errorf("got %d results after a load without --index, want 2", got)
	}
	load(exitFailure, `c.csv, --key: there is no column "id"`, path, saveData(t, "c.csv", "sku,n\na,1\n"), "--key", "p:#{id}")
	load(exitFailure, "records with a repeated key", path, path, "--key", "p:#{id}")
	load(exitOK, "(3 nodes): 0 new, 3 replaced", path, path, "--key", "p:#{id}", "--partial")
}

func TestLoadTableOffline(t *testing.T) {
	testnode.Parallel(t)
	dir, path := filepath.Join(t.TempDir(), "data"), saveData(t, "products.csv", productsTable)
	cairn(t, exitOK, "import", "--dir", dir, "--memory", "64mb", path, path, "--key", "p:#{#}", "--as", "json", "--index", "products")
	node := dial(t, serveChecked(t, dir))
	if got, want := mustReply(t, node, "JSON.GET", "p:5").Text, `{"id":2,"name":"Oak chair","weight":4,"Unit price":null}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	poll.Until(t, "the index is built", func() bool { return mustReply(t, node, "FT.SEARCH", "products", "oak").Elems[0].Int() == 4 })
}

func TestLoadBesideDirectoryNamedAfterPort(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Mkdir("7001", 0o700), os.WriteFile("7002", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{"7001 a.csv": "7001", "7001": "7001", "7002 a.csv": "7002", "7002": ""} {
		c := loadCmd{File: strings.Fields(args)}
		if err := c.takeAddress(); err != nil || c.Addr != want {
			t.Errorf("%s: got the address %q, %v", args, c.Addr, err)
		}
	}
}
