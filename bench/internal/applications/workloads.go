package applications

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/cairndb/cairn/bench/internal/checked"
	"github.com/cairndb/cairn/bench/internal/harness"
)

// workload is one row of the table.
type workload struct {
	name    string
	data    *dataSet
	measure measureFunc
	// The summary omits rows in which the servers' algorithms differ in complexity.
	notInMean, notSlowest bool
}

// measureFunc runs a workload on a node with n freshly loaded items.
type measureFunc func(ctx context.Context, target node, n int, d time.Duration) (checked.Result, error)

// operation sends one operation and checks its replies. All clients call it concurrently.
type operation func(c *client)

var workloads = []workload{
	{name: "prefix", data: &sessionData, measure: timed(prefix), notInMean: true, notSlowest: true},
	{name: "features", data: &featureData, measure: timed(features)},
	{name: "intersections", data: &setData, measure: timed(intersections)},
	{name: "bitmaps", data: &bitmapData, measure: timed(bitmaps)},
	{name: "scores", data: &leaderboardData, measure: timed(scores)},
	{name: "values", data: &valueData, measure: timed(values)},
	{name: "timelines", data: &timelineData, measure: timed(timelines)},
	{name: "stream", data: &streamData, measure: timed(stream)},
	{name: "expiry", data: &expiryData, measure: expiry},
	{name: "files", data: &fileData, measure: timed(files)},
	{name: "queue", data: &queueData, measure: timed(queue)},
	{name: "sessions", data: &sessionData, measure: timed(sessions)},
	{name: "profiles", data: &profileData, measure: timed(profiles)},
	{name: "limiter", data: &fileData, measure: timed(limiter)},
	{name: "ranks", data: &leaderboardData, measure: timed(ranks), notInMean: true},
}

// TestNames returns the names of the workloads that run by default.
func TestNames() []string { return namesOf(workloads) }

// HeldOutNames returns the other names that -tests accepts.
func HeldOutNames() []string { return namesOf(heldOutWorkloads) }

func namesOf(list []workload) []string {
	return harness.NamesOf(list, func(w workload) string { return w.name })
}

// TestsByData groups the workloads that share a data set, which one run loads only once.
func TestsByData() (groups [][]string) {
	index := map[*dataSet]int{}
	for _, w := range workloads {
		if i, ok := index[w.data]; ok {
			groups[i] = append(groups[i], w.name)
		} else {
			index[w.data], groups = len(groups), append(groups, []string{w.name})
		}
	}
	return groups
}

// InMean reports whether a workload counts towards the geometric mean.
func InMean(name string) bool {
	return slices.ContainsFunc(workloads, func(w workload) bool { return w.name == name && !w.notInMean })
}

// timed repeats an operation on all clients. newOperation sets up the expected state of n items.
func timed(newOperation func(n int) operation) measureFunc {
	return func(ctx context.Context, target node, n int, d time.Duration) (checked.Result, error) {
		op := newOperation(n)
		row := newRow("client", clients, d, func(c *client, _ int) int { op(c); return 1 })
		return row.Measure(ctx, target.Node, rand.Uint64())
	}
}
