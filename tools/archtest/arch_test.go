// Package archtest guards the architecture: imports point only to packages of a lower rank.
package archtest

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/cairndb/cairn/"

// ranks defines the layering: a package may import only packages of a lower rank. A name that ends
// in "/" matches all packages below it.
var ranks = map[string]int{
	"engine/fsutil":          0,
	"engine/json":            0,
	"engine/json/jsonpath":   5,
	"engine/wake":            0,
	"engine/codec":           0,
	"internal/syntax":        20,
	"internal/secret":        0,
	"cluster/network":        0,
	"cluster/network/simnet": 5,

	"engine/keys":                   1,
	"engine/internal/btree":         10,
	"engine/log":                    10,
	"engine/notice":                 10,
	"cluster/slotmap":               10,
	"cluster/gate":                  10,
	"cluster/certs":                 10,
	"server/resp":                   10,
	"server/glob":                   10,
	"server/internal/budget":        10,
	"server/internal/lua":           10,
	"server/wire":                   10,
	"engine/internal/diskio":        10,
	"engine/internal/diskwatch":     5,
	"engine/internal/tables":        20,
	"engine/internal/storeerr":      10,
	"engine/internal/timeslice":     10,
	"engine/internal/datadir":       10,
	"engine/internal/storefs":       20,
	"engine/internal/compaction":    20,
	"engine/internal/lsm":           22,
	"engine/internal/arena":         10,
	"engine/internal/derived":       10,
	"engine/internal/counters":      20,
	"engine/internal/writeset":      22,
	"engine/search/vector":          0,
	"engine/search/internal/shape":  0,
	"engine/search/guard":           0,
	"engine/search/resident":        0,
	"engine/search/ann":             2,
	"engine/internal/odds":          0,
	"engine/search/text":            0,
	"engine/search/schema":          6,
	"engine/search/query":           7,
	"engine/search/segment":         23,
	"engine/internal/subtree":       24,
	"engine/internal/recordcache":   26,
	"engine/internal/evict":         10,
	"engine/internal/blocksum":      10,
	"engine/internal/damage":        24,
	"engine/internal/sweep":         24,
	"engine/internal/dbtable":       20,
	"engine/internal/logrecord":     23,
	"engine/internal/delta":         10,
	"engine/internal/stale":         23,
	"engine/internal/slotbatch":     24,
	"engine/internal/offline":       26,
	"engine/internal/idle":          10,
	"engine/internal/diskspace":     20,
	"engine/internal/fieldkeys":     22,
	"engine/internal/integrity":     28,
	"engine/internal/tablebuild":    24,
	"server/config":                 30,
	"server/acl":                    30,
	"server/internal/script":        31,
	"server/internal/pubsub":        30,
	"server/internal/pubsub/relay":  40,
	"engine":                        30,
	"engine/types":                  40,
	"engine/types/":                 45, // the registered data types
	"engine/types/vectorset/filter": 44,
	"engine/types/internal/murmur":  0,
	"engine/types/internal/grid":    43,
	"engine/types/internal/paged":   42,
	"engine/types/series/chunk":     0,
	"engine/types/typetest":         120, // shared by tests
	"engine/search/source":          46,
	"engine/search/plan":            25,
	"engine/search/index":           47,
	"engine/search":                 48,
	"engine/search/searchtest":      120, // shared by tests
	"engine/search/expr":            1,
	"engine/search/aggregate":       7,
	"engine/rdb":                    50,
	"replication":                   50,

	"replication/throttle":      10,
	"replication/backup/bucket": 10,
	"replication/backup/repo":   30,
	"replication/backup":        60,

	"cluster/internal/policy":             10,
	"cluster/epoch":                       60,
	"cluster/gossip":                      60,
	"cluster/epoch/epochtest":             70,
	"cluster/migrate":                     70,
	"cluster/internal/topology":           70,
	"cluster/internal/nodesconf":          72,
	"cluster/internal/shared":             74,
	"cluster/internal/peers":              76,
	"cluster/internal/role":               76,
	"cluster/internal/fixture":            76,
	"cluster":                             80,
	"server/internal/hotkeys":             20,
	"server/internal/stats":               40,
	"server/internal/audit":               40,
	"server/internal/clients":             85,
	"server/internal/heal":                85,
	"server/internal/keymigrate":          85,
	"server/internal/rollback":            85,
	"server/auth":                         85,
	"server/internal/searchnet":           86,
	"server/node":                         90,
	"server/command/arg":                  10,
	"server/command":                      100,
	"server/internal/commandtest":         101,
	"server/internal/handlers/collection": 101,
	"server/internal/handlers/expiry":     101,
	"server/internal/handlers/modules":    101,
	"server/internal/handlers/":           102, // the command families
	"server/internal/handlers/clustercmd": 103,
	"server/internal/handlers/geocmd":     103,
	"server/internal/handlers/infocmd":    104,
	"server/handlers":                     105,
	"server":                              110,
	"server/metrics":                      110,
	"cmd/":                                120,
	"tools/":                              120,
	"replication/backup/buckettest":       120, // shared by tests
	"bench":                               120,
	"bench/":                              120,
}

// programRank is the rank of programs and their shared helpers, which may import each other.
const programRank = 120

// forbiddenImports maps a top-level directory to the ones that its packages must not import.
var forbiddenImports = map[string][]string{
	"engine":      {"replication", "cluster", "server"},
	"replication": {"server"},
	"cluster":     {"server"},
}

// stdlibOnly lists the packages that may import only the standard library.
var stdlibOnly = []string{"engine/keys", "cluster/slotmap", "cluster/internal/policy", "server/glob", "server/internal/lua"}

type pkg struct {
	ImportPath string
	Name, Dir  string
	GoFiles    []string
	Imports    []string
}

func TestImportLayering(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		rank, ok := rankOf(name)
		if !ok {
			t.Errorf("%s has no rank: add it to ranks and to docs/internals/packages.md", name)
			continue
		}
		for _, imp := range p.Imports {
			dep, ours := strings.CutPrefix(imp, module)
			if !ours {
				continue
			}
			if r, _ := rankOf(dep); r >= rank && !(r == programRank && rank == programRank) {
				t.Errorf("%s (rank %d) imports %s (rank %d)", name, rank, dep, r)
			}
		}
	}
}

func TestForbiddenImports(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		part, _, _ := strings.Cut(strings.TrimPrefix(p.ImportPath, module), "/")
		for _, imp := range p.Imports {
			dep, ours := strings.CutPrefix(imp, module)
			if other, _, _ := strings.Cut(dep, "/"); ours && slices.Contains(forbiddenImports[part], other) {
				t.Errorf("%s imports %s", strings.TrimPrefix(p.ImportPath, module), dep)
			}
		}
	}
}

func TestStdlibOnlyPackages(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		for _, b := range stdlibOnly {
			if p.ImportPath != module+b {
				continue
			}
			for _, imp := range p.Imports {
				if first, _, _ := strings.Cut(imp, "/"); strings.Contains(first, ".") {
					t.Errorf("%s imports %s", b, imp)
				}
			}
		}
	}
}

func rankOf(name string) (int, bool) {
	if r, ok := ranks[name]; ok {
		return r, true
	}
	for prefix, r := range ranks {
		if strings.HasSuffix(prefix, "/") && strings.HasPrefix(name, prefix) {
			return r, true
		}
	}
	return 0, false
}

// packages returns the module's packages and their imports, excluding tests.
func packages(t *testing.T) []pkg {
	t.Helper()
	// With a profile, the imports of cmd/cairn would be listed as variants with other names.
	out, err := exec.Command("go", "list", "-pgo=off", "-json=ImportPath,Name,Dir,GoFiles,Imports", module+"...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	var all []pkg
	dec := json.NewDecoder(bytes.NewReader(out))
	for {
		var p pkg
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatal(err)
		}
		all = append(all, p)
	}
}
