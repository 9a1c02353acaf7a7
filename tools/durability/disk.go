package durability

import (
	"bytes"
	"context"
	"errors"
	iofs "io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/wake"
)

// ballast is the file with which a testbed may fill a disk.
const ballast = "ballast"

// damage is the state of the copy that a round has destroyed.
type damage int

const (
	// resolved means that the node has recovered, or has been replaced.
	resolved damage = iota
	wiped
	corrupted
	// unusable means that the node is corrupt, and has reported that it must be replaced.
	unusable
	// restored means that the node is down, and its disk has been rolled back.
	restored
	// squeezed means that the node needs a full sync on a disk that stays small until then.
	squeezed
)

func (r *round) has(m int, d damage) bool { return m == r.destroyed && r.damage == d }

// diskIsFaulty reports whether a node has a reason to fail.
func (r *round) diskIsFaulty(m int) bool { return r.full[m] || r.isCorrupt(m) }

func (r *round) isCorrupt(m int) bool { return r.has(m, corrupted) || len(r.flips[m]) > 0 }

// fillDisk fills a machine's disk or, if the testbed cannot, that of another one.
func (r *round) fillDisk(preferred int) (err error) {
	for _, m := range append([]int{preferred}, r.shuffled(r.inUse)...) {
		if err = r.noteFull(m, r.Testbed.FillDisk(m)); !errors.Is(err, errors.ErrUnsupported) {
			break
		}
	}
	return err
}

func (r *round) shrinkDisk(m int) error {
	if r.has(m, squeezed) { // its store may be incomplete
		return errSkipped
	}
	return r.noteFull(m, r.Testbed.ShrinkDisk(m, pick(r.rng, []float64{0.5, 0.8, 0.95})))
}

// noteFull records that a disk may run out of space unless err is set, and returns err.
func (r *round) noteFull(m int, err error) error {
	if err == nil {
		r.full[m], r.behind[m], r.report.impaired[m] = true, true, true
	}
	return err
}

// canSpare reports whether the cluster can do without a machine's disk.
func (r *round) canSpare(m int) bool {
	return r.destroyed == none && len(r.flips) == 0 && !r.recovered && !slices.Contains(r.reserved, m) &&
		!r.needsUnsyncedCopies() && len(r.focus) > 1 && (!r.resharding || r.isReplicated(m))
}

// claimDisk makes a running machine's disk the one that the round destroys, if it can be spared.
func (r *round) claimDisk(m int, d damage) bool {
	if !r.canSpare(m) {
		return false
	}
	id, err := r.Cluster.Query(r.addr(m), "CLUSTER", "MYID")
	if err == nil {
		r.destroyed, r.destroyedID, r.damage, r.behind[m] = m, id.Text, d, true
	}
	return err == nil
}

// isReplicated reports whether a node is a replica, or a primary whose replicas have all of its log.
// During a key-by-key migration, any other primary has the only record of which keys have moved.
func (r *round) isReplicated(m int) bool {
	return r.self(m).Primary != "" || confirm(senderTo(r.Cluster, r.addr(m))) == nil
}

// wipe empties a node's data directory. The node returns with a new ID.
func (r *round) wipe(m int) error {
	if !r.claimDisk(m, wiped) {
		return errSkipped
	}
	return r.erase(m)
}

// wipeData restarts a node with nothing but its identity.
func (r *round) wipeData(m int) error {
	if !r.claimDisk(m, wiped) {
		return errSkipped
	}
	return errors.Join(r.erase(m, "nodes.conf"), r.start(m))
}

// erase kills a node and deletes its files.
func (r *round) erase(m int, except ...string) error { return r.eraseSince(time.Time{}, m, except...) }

// eraseSince is erase for a caller that then restores the files as they were at some time.
func (r *round) eraseSince(since time.Time, m int, except ...string) error {
	r.halt(m)
	r.noteErased(m, since)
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
func (r *round) flush(m int) { r.request(m, "SAVE") }

// flip corrupts a node's store, either while it runs or during a restart.
func (r *round) flip(m int) error {
	if !r.claimDisk(m, corrupted) {
		return errSkipped
	}
	r.flush(m)
	if r.scripted || r.rng.IntN(2) == 0 {
		r.halt(m)
	}
	_, err := r.flipFiles(m)
	return errors.Join(err, r.start(m))
}

// flipUnder restarts a node with a flipped bit in a file whose path has a prefix. Each kind of file
// in the data directory is equally likely, so new kinds are covered without being listed.
func flipUnder(prefix string) func(*round, int) error {
	return func(r *round, m int) error {
		if !r.claimDisk(m, corrupted) {
			return errSkipped
		}
		if err := pick(r.rng, []func(int) error{r.stop, r.kill})(m); err != nil {
			return err
		}
		fs, dir := r.Testbed.DataDir(m)
		kinds, err := filesByKind(fs, dir, prefix)
		if err != nil || len(kinds) == 0 {
			return errors.Join(err, r.start(m))
		}
		f, err := flipIn(fs, dir, pick(r.rng, pick(r.rng, kinds)), func(content []byte) (uint64, error) {
			written := max(1, len(bytes.TrimRight(content, "\x00"))) // logs are preallocated
			return r.rng.Uint64N(8 * uint64(written)), nil
		})
		r.noteFlip(m, f)
		switch path.Dir(f.File) {
		case rollbackDir:
			r.noteErased(m, time.Time{})
		case "log": // a corrupt record that is not known to be synced looks like a torn one
			r.noteErased(m, time.Now().Add(-unsyncedPeriod))
		}
		return errors.Join(err, r.start(m))
	}
}

// noteFlip records a flipped bit. Only damage to the store or the log can keep a node from saving
// the writes that it discards.
func (r *round) noteFlip(m int, f Flip) {
	r.Logf("flipped %v on node%d", f, m)
	r.flipped = append(r.flipped, f)
	if dir := path.Dir(f.File); dir == "store" || dir == "log" {
		r.report.impaired[m] = true
	}
}

// explainsFailure reports whether a node has failed to start for a reason that the manual lists, and
// has named that reason: a full disk, or a corrupt file of its store.
func (r *round) explainsFailure(m int, err error) bool {
	if r.full[m] && strings.Contains(err.Error(), "space") {
		return true
	}
	return r.isCorrupt(m) && slices.ContainsFunc(r.flipped, func(f Flip) bool {
		return (path.Dir(f.File) == "store" || f.File == "CAIRN") && strings.Contains(err.Error(), path.Base(f.File))
	})
}

// serialNumbers matches the parts of a path that differ between files of one kind.
var serialNumbers = regexp.MustCompile(`[0-9a-f]*[0-9][0-9a-f]*`)

// filesByKind groups the files that are not empty, and whose path relative to dir has a prefix.
func filesByKind(fs vfs.FS, dir, prefix string) ([][]string, error) {
	kinds := make(map[string][]string)
	for pending := []string{""}; len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		switch info, err := fs.Stat(fs.PathJoin(dir, name)); {
		case err != nil:
			return nil, err
		case info.IsDir():
			children, err := fs.List(fs.PathJoin(dir, name))
			if err != nil {
				return nil, err
			}
			for _, child := range slices.Sorted(slices.Values(children)) {
				pending = append(pending, path.Join(name, child))
			}
		case info.Size() > 0 && strings.HasPrefix(name, prefix) && name != ballast:
			kind := serialNumbers.ReplaceAllString(name, "")
			kinds[kind] = append(kinds[kind], name)
		}
	}
	return slices.SortedFunc(maps.Values(kinds), slices.Compare), nil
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
		r.noteFlip(m, f)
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
	for _, m := range s {
		r.configure(m, "replication-sync-bandwidth", "32kb")
		r.behind[m] = true
	}
	switch err := r.onOneOf(s, (*round).flip); {
	case err == nil:
		r.requestScrub(r.destroyed)
	case errors.Is(err, errSkipped):
		for _, m := range s {
			r.request(m, "CAIRN.SCRUB", "REPAIR") // the primary rejects it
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
	err := r.onOneOf(s, pick(r.rng, []func(*round, int) error{(*round).kill, (*round).powerOff}))
	if errors.Is(err, errSkipped) { // no member is left running, but the flip has taken place
		return nil
	}
	return err
}
