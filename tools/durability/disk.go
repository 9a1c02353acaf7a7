package durability

import (
	"errors"
	"path"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// claimDisk makes a machine's disk the one that the round destroys, if the cluster can do without
// it.
func (r *round) claimDisk(m int) bool {
	if r.destroyed != none || r.recovered || slices.Contains(r.reserved, m) || r.resharding && !r.isReplicated(m) {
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

// flip restarts a node with one flipped bit in each SSTable, or in each blob file. A single bit
// would often hit obsolete data.
func (r *round) flip(m int) error {
	if !r.claimDisk(m) {
		return errSkipped
	}
	r.flush(m)
	r.corrupt = true
	r.halt(m)
	fs, dir := r.Testbed.DataDir(m)
	dir = fs.PathJoin(dir, "store")
	names, err := fs.List(dir)
	slices.Sort(names)
	kind, position := pick(r.rng, []string{".sst", ".blob"}), r.rng.Float64()
	for _, name := range names {
		if path.Ext(name) == kind {
			r.Logf("flipping a bit at %.0f%% of %s on node%d", 100*position, name, m)
			err = errors.Join(err, flipBit(fs, fs.PathJoin(dir, name), position))
		}
	}
	return errors.Join(err, r.start(m))
}

// flipBit flips the bit at a fraction of a file's length.
func flipBit(fs vfs.FS, name string, position float64) error {
	f, err := fs.OpenReadWrite(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return err
	}
	bit := int64(position * float64(8*info.Size()))
	var b [1]byte
	if _, err := f.ReadAt(b[:], bit/8); err != nil {
		return err
	}
	b[0] ^= 1 << (bit % 8)
	_, err = f.WriteAt(b[:], bit/8)
	return errors.Join(err, f.Sync())
}
