package durability

import (
	"context"
	"errors"
	iofs "io/fs"
	"slices"
	"time"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// claimDisk makes a machine's disk the one that the round destroys, if the cluster can do without
// it.
func (r *round) claimDisk(m int) bool {
	if r.destroyed != none || len(r.flips) > 0 || r.recovered || slices.Contains(r.reserved, m) || r.resharding && !r.isReplicated(m) {
		return false
	}
	id, err := r.Cluster.Query(r.addr(m), "CLUSTER", "MYID")
	if err == nil {
		r.destroyed, r.destroyedID = m, id.Text
	}
	return err == nil
}

// isReplicated reports whether a node is a replica, or a primary whose replicas have all of its log.
// During a key-by-key migration, any other primary has the only record of which keys have moved.
func (r *round) isReplicated(m int) bool {
	self, _ := r.ownedTags(m)
	return self.Primary != "" || confirm(r.ledger.senderTo(r.addr(m))) == nil
}

// wipe empties a node's data directory. The node returns with a new ID.
func (r *round) wipe(m int) error {
	if !r.claimDisk(m) {
		return errSkipped
	}
	return r.erase(m)
}

// wipeData restarts a node with nothing but its identity.
func (r *round) wipeData(m int) error {
	if !r.claimDisk(m) {
		return errSkipped
	}
	return errors.Join(r.erase(m, "nodes.conf"), r.start(m))
}

// erase kills a node and deletes its files.
func (r *round) erase(m int, except ...string) error {
	r.halt(m)
	r.Logf("erasing the files of node%d, except %v", m, except)
	fs, dir := r.Testbed.DataDir(m)
	names, err := fs.List(dir)
	for _, name := range names {
		if !slices.Contains(except, name) {
			err = errors.Join(err, fs.RemoveAll(fs.PathJoin(dir, name)))
		}
	}
	return errors.Join(err, fsutil.SyncDir(fs, dir))
}

// flush makes a node write its data to the store's files and drop old log, unless a fault prevents
// that.
func (r *round) flush(m int) {
	if _, err := r.Cluster.Query(r.addr(m), "SAVE"); err != nil {
		r.Logf("SAVE on node%d: %v", m, err)
	}
}

// flip corrupts a node's store, either while it runs or during a restart.
func (r *round) flip(m int) error {
	if !r.claimDisk(m) {
		return errSkipped
	}
	r.flush(m)
	r.corrupt = true
	if r.scripted || r.rng.IntN(2) == 0 {
		r.halt(m)
	}
	_, err := r.flipFiles(m)
	return errors.Join(err, r.start(m))
}

// flipFiles flips one bit in each of a node's SSTables, or in each blob file. A single bit would
// often hit obsolete data.
func (r *round) flipFiles(m int) (flips []Flip, err error) {
	fs, dir := r.Testbed.DataDir(m)
	files, err := listFiles(fs, dir, pick(r.rng, []Part{Data, Blob}))
	if err != nil && !errors.Is(err, iofs.ErrNotExist) { // a full sync may be replacing the store
		return nil, err
	}
	position := r.rng.Float64()
	for _, file := range files {
		f, err := flipIn(fs, dir, file, func(content []byte) (uint64, error) { return uint64(position * float64(8*len(content))), nil })
		if errors.Is(err, iofs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		r.Logf("flipped %v on node%d", f, m)
		flips = append(flips, f)
	}
	return flips, nil
}

// flipAll corrupts every member of a shard until the faults end. The bits are then restored, so a
// key is lost only if a node has discarded a damaged copy without an intact replacement.
func (r *round) flipAll(context.Context) (err error) {
	if r.destroyed != none || len(r.flips) > 0 {
		return errSkipped
	}
	s := r.anyShard()
	for _, m := range r.running(s) {
		r.flush(m)
	}
	for _, m := range s {
		if r.flips[m], err = r.flipFiles(m); err != nil {
			return err
		}
	}
	r.requestScrub(pick(r.rng, s))
	return nil
}

// undoFlips ends flipAll. The nodes restart, because they may have cached the damage.
func (r *round) undoFlips() (err error) {
	for m, flips := range r.flips {
		r.halt(m)
		r.Logf("restoring the flipped bits on node%d", m)
		for _, f := range flips {
			err = errors.Join(err, f.undo(r.Testbed.DataDir(m)))
		}
	}
	clear(r.flips)
	return err
}

func (r *round) requestScrub(m int) {
	r.Logf("CAIRN.SCRUB START on node%d: %v", m, startScrub(r.Cluster, r.addr(m)))
}

// breakRepair ends a member of a shard during a repair. The repair is automatic if the round may
// corrupt a disk, and requested otherwise.
func (r *round) breakRepair(ctx context.Context) error {
	s := r.anyShard()
	// The stores are small, so only a throttled repair lasts long enough.
	r.limitSyncs(s, "32kb")
	r.throttled = append(r.throttled, s...)
	switch err := r.onOneOf(s, (*round).flip); {
	case err == nil:
		r.requestScrub(r.destroyed)
	case errors.Is(err, errSkipped):
		for _, m := range s {
			_, err := r.Cluster.Query(r.addr(m), "CAIRN.SCRUB", "REPAIR") // the primary rejects it
			r.Logf("CAIRN.SCRUB REPAIR on node%d: %v", m, err)
		}
	default:
		return err
	}
	isFetching := func(m int) bool {
		status, _ := ReadScrubStatus(r.Cluster, r.addr(m)) // empty if the node is down
		return status.RepairState() == "fetching"
	}
	for began := time.Now(); time.Since(began) < failoverTime && wake.Sleep(ctx, r.delay()/5) == nil; {
		if slices.ContainsFunc(s, isFetching) {
			r.outcomes["interrupted"]++
			break
		}
	}
	return r.onOneOf(s, pick(r.rng, []func(*round, int) error{(*round).kill, (*round).powerOff}))
}

// limitSyncs sets the bandwidth of full syncs on those machines that accept the change.
func (r *round) limitSyncs(machines []int, bandwidth string) {
	for _, m := range r.running(machines) {
		if _, err := r.Cluster.Query(r.addr(m), "CONFIG", "SET", "replication-sync-bandwidth", bandwidth); err != nil {
			r.Logf("CONFIG SET on node%d: %v", m, err)
		}
	}
}
