package admin

import (
	"context"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// SlotCounts returns a per-slot metric from the primaries: keys, bytes or, for ByLoad, the command
// time in µs since the node started.
func (a *Client) SlotCounts(ctx context.Context, primaries []string, by string) (*[keys.Slots]int64, error) {
	counts := new([keys.Slots]int64)
	replies := make([]wire.Value, len(primaries))
	var g errgroup.Group
	for i, addr := range primaries {
		g.Go(func() error {
			return a.Session(ctx, addr, func(conn *wire.Conn) (err error) {
				replies[i], err = conn.Must("CLUSTER", "SLOT-STATS", "SLOTSRANGE", "0", strconv.Itoa(keys.Slots-1))
				return err
			})
		})
	}
	err := g.Wait()
	for _, stats := range replies {
		if parseErr := readLoads(counts, stats, slotMetrics[by]); parseErr != nil {
			return nil, parseErr
		}
	}
	return counts, err
}
