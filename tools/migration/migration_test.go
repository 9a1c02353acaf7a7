// Package migration tests the guarantee of "cairn load": if it exits with 0, the target equals the
// source.
//
// Random writes with short, renewed TTLs run on Redis 7.0, Redis 8.8 and Valkey 9.1, as standalone
// servers, replicas and clusters. The data then moves into Cairn by every route, through proxies
// that stall and break the links. A run without a broken link must succeed, so that the guarantee
// cannot hold vacuously. Equality is decided by a dump that shares no code with "cairn compare",
// and the two must agree.
//
// CAIRN_SEED and the number in the test's name fix the commands and the faults, but not their
// timing. A soak run covers all combinations of source and target. To try more seeds:
//
//	CAIRN_REQUIRE_PEERS=1 CAIRN_MIGRATION_SEEDS=2-20 go test -tags soak -timeout 0 ./tools/migration
package migration

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/compare"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) { testnode.Main(m) }

func TestMigration(t *testing.T) {
	first, last := seedRange(t)
	for seed := first; seed <= last; seed++ {
		for _, c := range combinations() {
			t.Run(fmt.Sprintf("seed%d/%s/%s-to-%s", seed, c.product.name, c.source, c.target), func(t *testing.T) {
				testnode.Parallel(t)
				s := newScenario(t, c, rand.New(rand.NewPCG(seeds.Next(t), 0)))
				for _, r := range routes {
					s.testRoute(t, r)
				}
			})
		}
	}
}

// seedRange parses CAIRN_MIGRATION_SEEDS, which is N or FIRST-LAST.
func seedRange(t *testing.T) (first, last uint64) {
	text := cmp.Or(os.Getenv("CAIRN_MIGRATION_SEEDS"), "1")
	from, to, _ := strings.Cut(text, "-")
	first, errFirst := strconv.ParseUint(from, 10, 32)
	last, errLast := strconv.ParseUint(cmp.Or(to, from), 10, 32)
	if errFirst != nil || errLast != nil || first > last {
		t.Fatalf("CAIRN_MIGRATION_SEEDS=%s: use N or FIRST-LAST", text)
	}
	return first, last
}

type combination struct {
	product        product
	source, target shape
}

// combinations returns the combinations of product, source shape and target shape to test. A soak
// run has all of them. If peers are required, as in CI, other runs have each product and each shape
// at least once. Otherwise only the first combination runs.
func combinations() []combination {
	var all []combination
	for _, p := range products {
		for _, source := range []shape{standalone, replica, cluster} {
			all = append(all, combination{p, source, standalone}, combination{p, source, cluster})
		}
	}
	if !soak.Enabled && os.Getenv(testnode.RequirePeers) != "1" {
		return all[:1]
	}
	redis8, valkey := products[1], products[2]
	return soak.Size([]combination{all[0], {redis8, replica, cluster}, {valkey, cluster, cluster}}, all)
}

// scenario is a source and a target that are reused for all routes. The source's data accumulates.
type scenario struct {
	rng            *rand.Rand
	source, target *deployment
	writer         *writer
}

func newScenario(t *testing.T, c combination, rng *rand.Rand) *scenario {
	s := &scenario{rng: rng, source: startSource(t, c.product, c.source, rng), target: startTarget(t, c.target)}
	s.source.await(t)
	s.target.await(t)
	s.writer = newWriter(t, s.source, c.product.oracle, rng.Uint64(), c.target == cluster)
	s.writer.write(t, 2000)
	s.source.rewriteAOF(t)
	s.writer.write(t, 2000)
	requireVariety(t, dumpAll(t, s.source.nodes, false), c.product.oracle == oracle.Redis8)
	return s
}

// testRoute moves the data without a fault, and then with some of the route's faults. The first
// run measures the traffic, so that the faults can strike at any point of the transfer.
func (s *scenario) testRoute(t *testing.T, r route) {
	s.attempt(t, r, fault{name: "undisturbed", harmless: true}, 0)
	traffic := map[bool]int64{true: s.source.network.traffic(), false: s.target.network.traffic()}
	for _, i := range s.rng.Perm(len(r.faults))[:r.faultsPerSeed] {
		f := r.faults[i]
		s.attempt(t, r, f, int64(s.rng.Float64()*float64(traffic[f.atSource])))
	}
}

// attempt runs one migration, in which f strikes once offset bytes have passed its link.
func (s *scenario) attempt(t *testing.T, r route, f fault, offset int64) {
	// The seed is drawn outside the subtest, so that -run does not change later draws.
	rng := rand.New(rand.NewPCG(s.rng.Uint64(), 0))
	t.Run(r.name+"/"+f.name, func(t *testing.T) {
		s.source.network.reset()
		s.target.network.reset()
		s.target.clear(t)
		m := &move{T: t, scenario: s, rng: rng}
		f.arm(m, offset)
		err := r.move(m)
		s.source.network.disarm()
		s.target.network.disarm()
		switch {
		case err == nil:
			err = s.verify(t, r.replays)
		case !f.harmless:
			t.Logf("failed safely: %v", err)
			return
		default:
			err = fmt.Errorf("the migration must succeed: %w", err)
		}
		if err != nil {
			t.Errorf("%v\nfault at byte %d; output:\n%s", err, offset, m.output.String())
		}
	})
}

// verify checks the result of a migration that reported success.
func (s *scenario) verify(t *testing.T, replayed bool) error {
	differences := diffDumps(dumpAll(t, s.source.nodes, replayed), dumpAll(t, s.target.nodes, replayed))
	side := func(d *deployment) compare.Server {
		return compare.Server{Addr: d.nodes[0].Addr(), Dial: wire.Endpoint{}.Dial}
	}
	result, err := compare.Run(t.Context(), side(s.source), side(s.target), compare.Options{IgnoreUnreplicated: replayed})
	if err != nil || result.Equal() != (len(differences) == 0) {
		t.Errorf("compare disagrees with the dump: %s, error %v\n%v", result, err, result.Differences)
	}
	if len(differences) > 0 {
		return fmt.Errorf("exit code 0, but %d keys differ:\n%s", len(differences), strings.Join(differences[:min(len(differences), 5)], "\n"))
	}
	return nil
}
