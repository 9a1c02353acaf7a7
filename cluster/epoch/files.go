package epoch

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
)

// Small files, each ending in its CRC-32C, are stored next to the member's directory: the
// identity, the Paxos state (ballot.go), the latest table that this node received
// (saved_table.go), the generation that has superseded it (superseded.go), and the longest lease
// that it has promised (longest.go).

const (
	identityFile      = "identity"
	tableFile         = "table"
	ballotFile        = "ballot"
	corruptBallotFile = ballotFile + ".damaged"
	supersededFile    = "superseded"
	memberPrefix      = "raft-"
	corruptDir        = "damaged" // holds a member's unreadable log

	dirMode  = 0o750
	fileMode = 0o640
)

// Joined reports whether a directory belongs to a node that has been part of a Raft group. Voting
// on the formation of one does not count.
func Joined(files vfs.FS, dir string) bool {
	names, _ := files.List(dir) // a missing directory is empty
	return slices.ContainsFunc(names, func(name string) bool {
		return !strings.HasPrefix(name, ballotFile) && !strings.HasPrefix(name, longestFile)
	})
}

// stateDir is a Group's directory.
type stateDir struct {
	fs   vfs.FS
	path string
}

func newStateDir(files vfs.FS, path string) stateDir {
	if files == vfs.Default {
		files = privateFS{files}
	}
	return stateDir{files, path}
}

// privateFS is the operating system's file system, but creates files with fileMode. vfs.FS has no
// parameter for the mode.
type privateFS struct{ vfs.FS }

func (p privateFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, fileMode)
	if err != nil {
		return nil, err
	}
	if err := f.Close(); err != nil {
		return nil, err
	}
	return p.OpenReadWrite(name, category)
}

func (d stateDir) join(name string) string { return d.fs.PathJoin(d.path, name) }

func (d stateDir) memberDir(id identity) string { return d.join(memberName(id)) }

func memberName(id identity) string { return memberPrefix + strconv.FormatUint(id.incarnation, 16) }

// makeDir creates a directory durably, unless it exists.
func makeDir(files vfs.FS, dir string) error {
	if _, err := files.Stat(dir); err == nil {
		return nil
	}
	if err := fsutil.Mkdir(files, dir, dirMode); err != nil {
		return err
	}
	return fsutil.SyncDir(files, files.PathDir(dir))
}

// write atomically replaces a file with body and its checksum.
func (d stateDir) write(name string, body []byte) error {
	// vfs.File.Write may modify its argument, and callers keep using body.
	return fsutil.ReplaceFile(d.fs, d.join(name), appendChecksum(bytes.Clone(body)))
}

// read returns the body that write stored. The error wraps ErrCorrupt if the file is corrupt.
func (d stateDir) read(name string) ([]byte, error) {
	return d.readOrRepair(name, func([]byte) bool { return false })
}

// readOrRepair is like read, but lets repair try to restore corrupt content in place.
func (d stateDir) readOrRepair(name string, repair func(sealed []byte) bool) ([]byte, error) {
	f, err := d.fs.Open(d.join(name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		return nil, err
	}
	if len(b) < crc32.Size || syndrome(b) != 0 && !repair(b) {
		return nil, d.corrupt(name)
	}
	return b[:len(b)-crc32.Size], nil
}

// readCorrected reads a file whose content other nodes cannot supply, and so corrects a flipped bit
// instead of discarding the file.
func (g *Group) readCorrected(name string) ([]byte, error) {
	corrected := false
	body, err := g.dir.readOrRepair(name, func(sealed []byte) bool {
		corrected = correctBit(sealed)
		return corrected
	})
	if corrected {
		g.o.Logger.Error("corrected a flipped bit in a corrupt file; check this node's disk", "file", g.dir.join(name))
		_ = g.dir.write(name, body) // otherwise the next start corrects it again
	}
	return body, err
}

func (d stateDir) exists(name string) bool {
	_, err := d.fs.Stat(d.join(name))
	return err == nil
}

func (d stateDir) corrupt(name string) error {
	return fmt.Errorf("%w: %s does not match its checksum", ErrCorrupt, d.join(name))
}

// remove deletes a file if it exists.
func (d stateDir) remove(name string) error {
	if err := d.fs.Remove(d.join(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// removeOthers deletes the directories of all members but one.
func (d stateDir) removeOthers(keep identity) error {
	names, _ := d.fs.List(d.path) // the next call deletes whatever this one misses
	for _, name := range names {
		if strings.HasPrefix(name, memberPrefix) && name != memberName(keep) && name != longestFile {
			if err := d.fs.RemoveAll(d.join(name)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d stateDir) storeTable(t *Table) error { return d.write(tableFile, appendTable(nil, t, false)) }

func (d stateDir) loadIdentity() (id identity, ok bool, err error) {
	body, err := d.read(identityFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return identity{}, false, nil
	case err != nil:
		return identity{}, false, err
	case len(body) != raftHello:
		return identity{}, false, d.corrupt(identityFile)
	}
	return decodeIdentity(body), true, nil
}

func (d stateDir) storeIdentity(id identity) error { return d.write(identityFile, id.append(nil)) }
