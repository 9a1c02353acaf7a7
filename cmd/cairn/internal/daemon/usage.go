package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/config"
)

// usageInterval is the time between two measurements of the disk and the data.
const usageInterval = time.Minute

// followUsage keeps the defaults that depend on the disk and the data up to date.
func (d *Daemon) followUsage() {
	d.deriveDefaults()
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() {
		for wake.Sleep(ctx, usageInterval) == nil {
			d.deriveDefaults()
		}
	})
	d.onClose(func() {
		cancel()
		wg.Wait()
	})
}

func (d *Daemon) deriveDefaults() {
	n := d.srv.Node()
	n.PinStore() // see followSettings
	defer n.UnpinStore()
	if n.Loading() {
		return
	}
	st := n.Store.Stats()
	u := config.Usage{
		Disk: int64(st.DiskTotal), Free: int64(st.DiskAvailable + st.Retention.Bytes), Data: int64(st.StoreBytes + st.SearchBytes),
	}
	for db := range d.conf.Databases() {
		u.Keys += n.Store.DBCounts(n.Store.DB(db)).Keys
	}
	if err := d.conf.Derive(u); err != nil {
		d.log.Warn("failed to adapt the defaults to the disk and the data; retrying", "err", err)
	}
}
