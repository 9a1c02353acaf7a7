package scrub

import (
	"context"
	"fmt"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

// fullSync compares the duration of a full sync with that of another build, on the same files.
func (b *bench) fullSync(ctx context.Context) error {
	if b.baseline.Name == "" {
		reportMissing("full sync against another build of cairn")
		return nil
	}
	servers := []harness.CgroupServer{b.cairn, b.baseline}
	var primaries []*testnode.Node
	for _, s := range servers {
		n, stop, err := b.startLoaded(ctx, s)
		if err != nil {
			return err
		}
		defer stop()
		primaries = append(primaries, n)
	}
	seconds, ratios, err := paired(b.Rounds, func(side int) (float64, error) {
		primary := primaries[side]
		replica, stop, err := b.start(servers[side], "replica")
		if err != nil {
			return 0, err
		}
		defer stop()
		if err := harness.EvictPageCache(primary.Dir); err != nil {
			return 0, err
		}
		began := time.Now()
		err = attach(ctx, primary, replica)
		return time.Since(began).Seconds(), err
	})
	if err == nil {
		row(fmt.Sprintf("full sync of %d MB, seconds: Cairn / baseline", harness.StoreBytes(primaries[0].Dir)/1e6),
			"%.2f / %.2f, ratio %s", seconds[0], seconds[1], spread(ratios))
	}
	return err
}

func attach(ctx context.Context, primary, replica *testnode.Node) error {
	if err := harness.Follow(primary, replica); err != nil {
		return err
	}
	return harness.AwaitFullSync(ctx, primary, replica)
}
