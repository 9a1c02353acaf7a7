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
	"internal/double":        0,
	"internal/secret":        0,
	"internal/timescale":     0,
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
	"engine/internal/erase":         21,
	"engine/erasetest":              121, // shared by tests
	"engine/internal/lsm":           22,
	"engine/internal/arena":         10,
	"engine/internal/derived":       10,
	"engine/internal/draw":          20,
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
	"engine/internal/names":         22,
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
	"server/internal/feed":          52,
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
	"engine/types/typetest":         121, // shared by tests
	"engine/search/source":          46,
	"engine/search/plan":            25,
	"engine/search/index":           47,
	"engine/search":                 48,
	"engine/search/searchtest":      121, // shared by tests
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
	"cluster/internal/admission":          78,
	"cluster/internal/fixture":            76,
	"cluster":                             80,
	"server/internal/hotkeys":             20,
	"server/internal/stats":               40,
	"server/internal/audit":               40,
	"server/internal/clients":             85,
	"server/internal/purge":               85,
	"server/internal/heal":                85,
	"server/internal/keymigrate":          85,
	"server/internal/rollback":            85,
	"server/internal/spread":              84,
	"server/internal/settings":            85,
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

	"cmd/cairn":                                 120,
	"cmd/cairn/internal/console":                119,
	"cmd/cairn/internal/proxy":                  112,
	"cmd/cairn/compare":                         112,
	"cmd/cairn/internal/remote":                 111,
	"cmd/cairn/internal/node/service":           114,
	"cmd/cairn/internal/node/daemon":            113,
	"cmd/cairn/internal/node/datadir":           111,
	"cmd/cairn/internal/node/logging":           111,
	"cmd/cairn/internal/node/tuning":            111,
	"cmd/cairn/internal/operate/standby":        117,
	"cmd/cairn/internal/operate/reconciler":     115,
	"cmd/cairn/internal/operate/lifecycle":      114,
	"cmd/cairn/internal/operate/devcluster":     114,
	"cmd/cairn/internal/operate/statusmetrics":  114,
	"cmd/cairn/internal/operate/admin":          113,
	"cmd/cairn/internal/operate/layout":         112,
	"cmd/cairn/internal/operate/placement":      111,
	"cmd/cairn/internal/operate/kube":           111,
	"cmd/cairn/internal/transfer/demo":          117,
	"cmd/cairn/internal/transfer/changes":       115,
	"cmd/cairn/internal/transfer/load/bulk":     117,
	"cmd/cairn/internal/transfer/load":          116,
	"cmd/cairn/internal/transfer/export":        114,
	"cmd/cairn/internal/transfer/export/table":  113,
	"cmd/cairn/internal/transfer/keytool":       113,
	"cmd/cairn/internal/transfer/mapping":       113,
	"cmd/cairn/internal/transfer/dataset":       112,
	"cmd/cairn/internal/transfer/export/record": 112,
	"cmd/cairn/internal/transfer/indexdef":      112,
	"cmd/cairn/internal/transfer/datatype":      111,
	"cmd/cairn/internal/transfer/slotshare":     111,
	"cmd/cairn/internal/transfer/textfile":      111,
	"cmd/cairn/internal/backup/keyhistory":      118,
	"cmd/cairn/internal/backup/restore":         117,
	"cmd/cairn/internal/backup/namedbackup":     114,
	"cmd/cairn/internal/cli/client":             113,
	"cmd/cairn/internal/cli/progress":           112,
	"cmd/cairn/internal/cli/replyfmt":           112,
	"cmd/cairn/internal/cli/guide":              111,
	"cmd/cairn/internal/cli/human":              111,
	"cmd/cairn/internal/cli/loss":               110,
	"cmd/cairn/internal/cli/shell":              110,
	"cmd/cairn/internal/cli/timespec":           111,

	"cmd/cairn/internal/node/sim":   121, // used only by tests
	"tools/":                        121,
	"replication/backup/buckettest": 121, // shared by tests
	"bench":                         121,
	"bench/":                        121,
}

// toolRank is the rank of test support, tools and benchmarks, which may import each other.
const toolRank = 121

const programs = "cmd/cairn/internal/"

// forbiddenImports maps a directory to the ones that its packages must not import.
var forbiddenImports = map[string][]string{
	"engine":      {"replication", "cluster", "server"},
	"replication": {"server"},
	"cluster":     {"server"},

	programs + "cli":      {programs + "node", programs + "operate", programs + "transfer", programs + "backup"},
	programs + "node":     {programs + "remote", programs + "operate", programs + "transfer", programs + "backup"},
	programs + "transfer": {programs + "node", programs + "operate", programs + "backup"},
	programs + "operate":  {programs + "node", programs + "backup"},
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
			if r, _ := rankOf(dep); r >= rank && !(r == toolRank && rank == toolRank) {
				t.Errorf("%s (rank %d) imports %s (rank %d)", name, rank, dep, r)
			}
		}
	}
}

func TestForbiddenImports(t *testing.T) {
	t.Parallel()
	for _, p := range packages(t) {
		for dir, forbidden := range forbiddenImports {
			for _, imp := range p.Imports {
				if isUnder(p.ImportPath, dir) && slices.ContainsFunc(forbidden, func(other string) bool { return isUnder(imp, other) }) {
					t.Errorf("%s imports %s", p.ImportPath, imp)
				}
			}
		}
	}
}

func isUnder(importPath, dir string) bool { return strings.HasPrefix(importPath+"/", module+dir+"/") }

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
