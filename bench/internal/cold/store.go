package cold

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// store is a server's data directory directly after a load. Rounds run on copies of it, so that
// each starts from the same state.
type store struct {
	server harness.CgroupServer
	data   string // dataSet.name
	dir    string

	// The results of the load, unless the directory was kept from an earlier run.
	loadRow   string
	load      checked.Result
	unitBytes float64
}

// setResult has one server's results for a data set.
type setResult struct {
	rows      map[string][]checked.Result // by the row's name; one for each round
	unitBytes float64                     // in the store's files after the load, per key or element
	peakRSS   int64
}

// loadStores returns a store with the data of a set for each server.
func loadStores(ctx context.Context, o harness.Options, servers []harness.CgroupServer, set *dataSet) (stores []*store, err error) {
	for _, server := range servers {
		name := fmt.Sprintf("%s-%s-%d", strings.ToLower(strings.Fields(server.Name)[0]), set.name, o.Records)
		s := &store{server: server, data: set.name, dir: filepath.Join(cmp.Or(o.Keep, o.Dir), name)}
		stores = append(stores, s)
		if _, err := os.Stat(s.dir); err == nil {
			continue
		}
		if err := s.fill(ctx, o, &set.load); err != nil {
			_ = os.RemoveAll(s.dir) // a later run would treat it as complete
			return stores, fmt.Errorf("%s: %w", server.Name, err)
		}
	}
	return stores, nil
}

func discard(o harness.Options, stores []*store) {
	for _, s := range stores {
		if o.Keep == "" {
			_ = os.RemoveAll(s.dir)
		}
	}
}

func (s *store) fill(ctx context.Context, o harness.Options, load *checked.Row) error {
	n, stop, err := s.server.Start(o, s.dir)
	if err != nil {
		return err
	}
	defer stop()
	if s.load, err = s.measure(ctx, n, load); err != nil {
		return err
	}
	bytes, err := s.server.Settle(ctx, n)
	o.Record("files", s.server.Name, harness.Sample{Value: float64(bytes) / (1 << 20)})
	s.loadRow, s.unitBytes = load.Name, float64(bytes)/float64(s.load.Units)
	return err
}

// round runs the rows in order, without a pause, and adds their results to r.
func (s *store) round(ctx context.Context, o harness.Options, rows []checked.Row, r *setResult) error {
	if r.rows == nil {
		r.rows, r.unitBytes = map[string][]checked.Result{}, s.unitBytes
		if s.loadRow != "" {
			r.rows[s.loadRow] = []checked.Result{s.load}
		}
	}
	dir := s.dir + "-round"
	defer os.RemoveAll(dir)
	if err := cmp.Or(os.RemoveAll(dir), harness.CloneData(s.dir, dir)); err != nil {
		return err
	}
	n, stop, err := s.server.Start(o, dir)
	if err != nil {
		return err
	}
	defer stop()
	if err := harness.AwaitIdle(ctx, n); err != nil {
		return err
	}
	for i := range rows {
		result, err := s.measure(ctx, n, &rows[i])
		if err != nil {
			return err
		}
		o.Record(rows[i].Name, s.server.Name, result.Sample())
		r.rows[rows[i].Name] = append(r.rows[rows[i].Name], result)
	}
	usage, err := n.Usage()
	r.peakRSS = max(r.peakRSS, usage.PeakRSS)
	return err
}

func (s *store) measure(ctx context.Context, n *testnode.Node, row *checked.Row) (checked.Result, error) {
	result, err := row.Measure(ctx, n, rand.Uint64())
	if err != nil {
		return result, fmt.Errorf("%w\n%s", err, n.LogTail(1000))
	}
	harness.Progress("%s: %s: %.0f/s, %.1f µs of CPU, %.0f bytes read, %.0f written, median %v, p99 %v",
		s.server.Name, row.Name, result.Rate, result.CPU, result.Read, result.Written, result.P50, result.P99)
	return result, nil
}
