package archtest

import (
	"go/parser"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// stablePackages lists the packages that are meant as API.
var stablePackages = []string{"engine", "engine/types", "engine/keys", "engine/log"}

// unstablePackages lists the other packages that were released as importable. It must not grow.
var unstablePackages = strings.Fields(`
	cluster cluster/certs cluster/epoch cluster/epoch/epochtest cluster/gate cluster/gossip
	cluster/migrate cluster/network cluster/network/simnet cluster/slotmap cmd/cairn/compare
	engine/codec engine/erasetest engine/fsutil engine/json engine/json/jsonpath engine/notice engine/rdb
	engine/search engine/search/aggregate engine/search/ann engine/search/expr engine/search/guard
	engine/search/index engine/search/plan engine/search/query engine/search/resident
	engine/search/schema engine/search/searchtest engine/search/segment engine/search/source
	engine/search/text engine/search/vector engine/types/array engine/types/bloom
	engine/types/countmin engine/types/cuckoo engine/types/document engine/types/example
	engine/types/series engine/types/series/chunk engine/types/suggest engine/types/tdigest
	engine/types/topk engine/types/typetest engine/types/vectorset engine/types/vectorset/filter
	engine/wake replication replication/backup replication/backup/bucket
	replication/backup/buckettest replication/backup/repo replication/throttle server server/acl
	server/auth server/command server/command/arg server/config server/glob server/handlers
	server/metrics server/node server/resp server/wire`)

// TestImportablePackages checks that new packages are internal, and that the comment of every other
// package states whether it is meant as API.
func TestImportablePackages(t *testing.T) {
	t.Parallel()
	exempt := regexp.MustCompile(`^(tools|bench)/|(^|/)internal/`)
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		if p.Name == "main" || len(p.GoFiles) == 0 || exempt.MatchString(name+"/") {
			continue
		}
		want := "is not a stable API"
		if slices.Contains(stablePackages, name) {
			want = "is a stable API"
		} else if !slices.Contains(unstablePackages, name) {
			t.Errorf("%s is a new importable package: move it into an internal directory", name)
			continue
		}
		var words []string
		for _, file := range p.GoFiles {
			f, err := parser.ParseFile(token.NewFileSet(), path.Join(p.Dir, file), nil, parser.PackageClauseOnly|parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			words = append(words, strings.Fields(f.Doc.Text())...)
		}
		if !strings.Contains(strings.Join(words, " "), want) {
			t.Errorf("the package comment of %s must state that it %s", name, want)
		}
	}
}
