package epoch

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/cairndb/cairn/engine/fsutil"
)

// On a clean shutdown, a voter saves its promises so that its next run can continue without a quiet
// period. Nodes can therefore be restarted in quick succession without interrupting leases.
//
// The file is deleted before any new promise is made, because it may be used only once: a voter
// that forgot later promises could grant a lease to a second primary. For the same reason, the file
// is valid only:
//
//   - for the same log;
//   - for the same clock, meaning the same boot, and only if that clock has advanced as much as the
//     wall clock;
//   - for a few minutes, and only as the original file, not as a copy restored from a backup.
//
// A release that predates the file observes the quiet period. It also deletes the file at startup,
// because the name matches the pattern for other members' directories (removeOthers).

const (
	promisesFile   = memberPrefix + "promises"
	promisesMaxAge = 10 * time.Minute
)

// savePromises saves the voter's promises and stops it from making new ones.
func (d stateDir) savePromises(m *member, now time.Duration) error {
	m.voterMu.Lock()
	m.voter.adopted = m.fsm.adopted.Load()
	head, dependsOnFresh := promisesHead(m.id), m.voter.dependsOnFresh(now)
	b := appendPromises(appendClocks(head, now), m.voter)
	m.voter.retire()
	m.voterMu.Unlock()
	if head == nil || dependsOnFresh {
		return nil
	}
	return d.write(promisesFile, b)
}

// takePromises loads and deletes the voter state saved by the previous run. It returns nil if there
// is no valid state. After an error the file may reappear, so the caller must not make any
// promises.
func (d stateDir) takePromises(id identity, lease, now time.Duration) (*Voter, error) {
	changed, statErr := d.changeTime(promisesFile)
	if errors.Is(statErr, fs.ErrNotExist) {
		return nil, nil
	}
	body, readErr := d.read(promisesFile)
	if err := errors.Join(d.remove(promisesFile), fsutil.SyncDir(d.fs, d.path)); err != nil {
		return nil, err
	}
	head := promisesHead(id)
	if statErr != nil || readErr != nil || head == nil || !bytes.HasPrefix(body, head) {
		return nil, nil
	}
	in := newDecoder(body[len(head):])
	clock, wall := time.Duration(in.Uvarint()), time.UnixMilli(int64(in.Uvarint()))
	slack, age := lease/20, now-clock
	written := changed.Sub(wall)
	if age < 0 || age > promisesMaxAge || (time.Since(wall)-age).Abs() > slack || written < -slack || written > lease/2 {
		return nil, nil
	}
	v, err := decodePromises(in.Rest(), lease)
	if err != nil {
		return nil, nil
	}
	return v, nil
}

// changeTime returns a file's ctime, which a copy cannot preserve. For a file that has no
// descriptor, it returns the modification time.
func (d stateDir) changeTime(name string) (time.Time, error) {
	f, err := d.fs.Open(d.join(name))
	if err != nil {
		return time.Time{}, err
	}
	defer f.Close()
	if fd := f.Fd(); fd != vfs.InvalidFd {
		var stat unix.Stat_t
		err := unix.Fstat(int(fd), &stat)
		return time.Unix(stat.Ctim.Unix()), err
	}
	info, err := f.Stat()
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

// promisesHead returns a header that identifies the member and its clock, or nil if the clock
// cannot be identified.
func promisesHead(id identity) []byte {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return nil
	}
	b := id.append([]byte{formatVersion})
	b = append(b, boot...)
	if space, err := os.Readlink("/proc/self/ns/time"); err == nil { // since Linux 5.6
		b = append(b, space...)
	}
	return append(b, '\n')
}

// appendClocks appends the readings of both clocks: now(uvarint) unix milliseconds(uvarint).
func appendClocks(b []byte, now time.Duration) []byte {
	b = binary.AppendUvarint(b, uint64(now))
	return binary.AppendUvarint(b, uint64(time.Now().UnixMilli()))
}

// appendPromises appends the encoding that decodePromises reads:
//
//	start(uvarint) n(uvarint)
//	n × ( shard(20) node(20) epoch session round until deposed fencedUntil (uvarints) )
//	quiet(uvarint), which is absent in the files of 1.0.0-rc.1
func appendPromises(b []byte, v *Voter) []byte {
	b = binary.AppendUvarint(b, uint64(v.start))
	b = binary.AppendUvarint(b, uint64(len(v.held)))
	for shard, h := range v.held {
		b = h.node.Append(shard.Append(b))
		for _, n := range []uint64{h.epoch, h.session, h.round, uint64(h.until), h.deposed, uint64(h.fencedUntil)} {
			b = binary.AppendUvarint(b, n)
		}
	}
	return binary.AppendUvarint(b, uint64(v.quiet))
}

func decodePromises(b []byte, lease time.Duration) (*Voter, error) {
	d := newDecoder(b)
	v := NewVoter(lease, time.Duration(d.Uvarint()))
	for range d.Count(math.MaxInt32, 46) {
		shard := d.id()
		v.held[shard] = held{
			node: d.id(), epoch: d.Uvarint(), session: d.Uvarint(), round: d.Uvarint(), until: time.Duration(d.Uvarint()),
			deposed: d.Uvarint(), fencedUntil: time.Duration(d.Uvarint()),
		}
	}
	if d.Len() > 0 {
		v.quiet = d.duration()
	}
	if !d.Complete() {
		return nil, errEncoding
	}
	return v, nil
}
