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
	// lossFile holds the offset after which a primary has lost data, and the end and last checksum
	// of the replica's log. It has no effect once the log changes.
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

// lacksLostData reports whether the primary has none of the data of a loss that saveLoss recorded.
func (c *linkConn) lacksLostData(f fork) bool {
	var lost engine.Offset
	saved, _ := c.l.m.readFile(lossFile)
	_, err := fmt.Sscan(saved, &lost)
	return err == nil && saved == c.lossRecord(lost) && f.at <= lost
}

func (c *linkConn) lossRecord(off engine.Offset) string {
	end, link := c.store.Log().Tail()
	return fmt.Sprint(off, end, link)
}

// saveLoss records that the primary has lost the data after off. The evidence may be only a ping,
// and it does not apply to a later primary that inherits the loss.
func (c *linkConn) saveLoss(off engine.Offset) {
	m := c.l.m
	if err := fsutil.ReplaceFile(m.o.FS, m.path(lossFile), []byte(c.lossRecord(off))); err != nil {
		m.o.Logger.Warn("replication: failed to record the primary's data loss; this replica may sync after a restart or a failover", "err", err)
	}
}

// forgetSource removes the files when the node becomes a primary.
func (m *Manager) forgetSource() {
	for _, name := range []string{sourceFile, lossFile} {
		if err := m.o.FS.Remove(m.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.o.Logger.Warn("replication: failed to remove a file about the former primary", "err", err)
		}
	}
}
