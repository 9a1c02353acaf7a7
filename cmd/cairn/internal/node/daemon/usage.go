package daemon

import (
	"time"

	"github.com/cairndb/cairn/server/config"
)

// usageInterval is the time between two measurements of the disk and the data.
const usageInterval = time.Minute

// deriveDefaults updates the defaults that depend on the disk and the data.
func (d *Daemon) deriveDefaults() {
	n := d.srv.Node()
	n.PinStore() // see followSettings
	defer n.UnpinStore()
	if n.Loading() {
		return
	}
	st := n.Store.Stats()
	u := config.Usage{
		Disk: int64(st.DiskTotal), Free: int64(st.DiskAvailable + st.Retention.Bytes), Data: int64(st.StoreBytes + st.SearchBytes + st.NameIndexBytes),
	}
	for db := range d.conf.Databases() {
		u.Keys += n.Store.DBCounts(n.Store.DB(db)).Keys
	}
	if err := d.conf.Derive(u); err != nil {
		d.log.Warn("failed to adapt the defaults to the disk and the data; retrying", "err", err)
	}
}
