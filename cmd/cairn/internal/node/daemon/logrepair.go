package daemon

import (
	"errors"
	"fmt"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
)

// openOrRepair opens the store. If records that it needs are corrupt and another node can supply
// them, it first cuts the log as "cairn repair-log" does.
func (d *Daemon) openOrRepair(o engine.Options) (*engine.Store, error) {
	store, cause := engine.Open(d.conf.Dir(), o)
	if !engine.NeedsLogRepair(cause) || !d.conf.AutoRepair() || !d.hasOtherCopy() {
		return store, cause
	}
	if err := d.repairLog(o); err != nil {
		return nil, fmt.Errorf("%w (an automatic repair failed: %w)", cause, err)
	}
	return engine.Open(d.conf.Dir(), o)
}

// hasOtherCopy reports whether this node will defer to another copy of its data after a repair. A
// standalone primary would serve what it has left.
func (d *Daemon) hasOtherCopy() bool {
	if d.conf.ClusterEnabled() {
		return cluster.HasShardPeers(d.env.FS, d.conf.ClusterConfigFile())
	}
	_, _, replica := d.conf.ReplicaOf()
	return replica
}

func (d *Daemon) repairLog(o engine.Options) error {
	plan, err := engine.PlanLogRepair(d.conf.Dir(), o)
	if err != nil {
		return err
	}
	kept, err := plan.ApplyUnattended()
	if err == nil {
		d.log.Error("the log is corrupt and was cut; this node needs the rest from another one. Check its disk",
			"offset", plan.Log.End, "lost_bytes", plan.Log.Lost.End-plan.Log.End, "saved_in", kept)
	}
	return errors.Join(err, plan.Close())
}
