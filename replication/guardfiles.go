package replication

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
)

// These files let a replica detect its primary's data loss (guard.go) after its own restart.
const (
	// sourceFile holds the address of the primary from which a standalone replica has its data. Any
	// other address is an operator's request to replace that data.
	sourceFile = "REPLICA-OF"
	// lossFile holds the offset of a fork, and the end and last checksum of the replica's log, if
	// only a ping has shown that the primary had synced beyond that fork. It has no effect once
	// the log changes.
	lossFile = "REPLICA-OF.lost"
)

func (m *Manager) path(name string) string { return m.o.FS.PathJoin(m.o.Dir, name) }

func (m *Manager) readFile(name string) (string, error) {
	f, err := m.o.FS.Open(m.path(name))
	if err != nil {
		return "", err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxReplyLine))
	return strings.TrimSpace(string(text)), err
}

// samePrimary reports whether the store's data may have come from the link's primary. An unreadable
// or malformed file is no request to replace the data.
func (l *link) samePrimary() bool {
	if same := l.m.o.SamePrimary; same != nil {
		return same()
	}
	address, err := l.m.readFile(sourceFile)
	if errors.Is(err, fs.ErrNotExist) {
		return false
	}
	return err != nil || !isAddress(address) || strings.EqualFold(address, l.address())
}

func isAddress(s string) bool {
	_, port, err := net.SplitHostPort(s)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	return err == nil && isPrintable(s)
}

// saveSource records that the store continues the log of the link's primary. A failure does not
// stop replication, which may be needed to free disk space.
func (l *link) saveSource() {
	if l.m.o.SamePrimary != nil {
		return
	}
	if saved, _ := l.m.readFile(sourceFile); saved == l.address() {
		return
	}
	if err := fsutil.ReplaceFile(l.m.o.FS, l.m.path(sourceFile), []byte(l.address())); err != nil {
		l.m.o.Logger.Warn("replication: failed to save the primary's address; this replica will sync even if the primary loses its data", "err", err)
	}
}

// pingedBeyond reports whether a ping has shown that the primary had synced its log beyond off, and
// saves a positive result. No record shows that for the last writes before an idle period.
func (c *linkConn) pingedBeyond(off engine.Offset) bool {
	m := c.l.m
	end, link := c.store.Log().Tail()
	loss := fmt.Sprint(off, end, link)
	if saved, _ := m.readFile(lossFile); saved == loss {
		return true
	}
	if m.primarySynced.Load() <= off {
		return false
	}
	if err := fsutil.ReplaceFile(m.o.FS, m.path(lossFile), []byte(loss)); err != nil {
		m.o.Logger.Warn("replication: failed to record the primary's data loss; this replica will sync if it restarts", "err", err)
	}
	return true
}

// forgetSource removes the files when the node becomes a primary.
func (m *Manager) forgetSource() {
	for _, name := range []string{sourceFile, lossFile} {
		if err := m.o.FS.Remove(m.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.o.Logger.Warn("replication: failed to remove a file about the former primary", "err", err)
		}
	}
}
