package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/replication/backup"
)

// StartBackup starts continuous backup if backup-url is set. It must be called before the node
// serves clients.
func (n *Node) StartBackup() error {
	url := n.Config.BackupURL()
	if url == "" {
		return nil
	}
	line, err := n.backupLine()
	if err != nil {
		return err
	}
	n.Backup, err = backup.New(backup.Options{
		FS: n.fs, Dir: n.Config.Dir(), Store: n.CurrentStore, Line: line, URL: url, Recipients: n.Config.BackupRecipients(),
		Settings: n.backupSettings, Version: n.Version, Logger: n.Logger,
	})
	if err != nil {
		return err
	}
	n.Backup.Adopt(n.Store)
	n.notePrimaryForBackup()
	n.Healer.AttachBackup(n.Backup.BlockedByCorruption)
	if n.Cluster != nil {
		n.Cluster.AttachBackup(n.Backup)
	}
	return nil
}

func (n *Node) notePrimaryForBackup() {
	if n.Backup != nil && n.Cluster == nil {
		n.Backup.NotePrimary()
	}
}

// discardWait is how long one attempt to sync waits for the upload, which continues afterwards.
const discardWait = 5 * time.Second

// archiveBeforeDiscard implements replication.Options.BeforeLogDiscard.
func (n *Node) archiveBeforeDiscard(ctx context.Context, common engine.Offset) error {
	ctx, cancel := context.WithTimeoutCause(ctx, discardWait, errors.New("the upload is not complete"))
	defer cancel()
	if n.Cluster != nil {
		return n.Cluster.ArchiveBeforeSync(ctx, common)
	}
	if n.Backup == nil {
		return nil
	}
	if err := n.Backup.AwaitFormerLine(ctx); err != nil {
		return fmt.Errorf("this former primary has log that the backup lacks (%w), and syncs once that is archived. "+
			"To accept a gap in the backup, run CONFIG SET backup-max-held 1 until it has synced", err)
	}
	return nil
}

// StopBackup archives the remaining writes. It must be called after the node has stopped serving
// and before its store is closed.
func (n *Node) StopBackup() {
	if n.Backup != nil {
		n.Backup.Close()
	}
}

// backupLine returns the backup.Line that reports this node's role in its shard.
func (n *Node) backupLine() (backup.Line, error) {
	if n.Cluster != nil {
		return n.Cluster, nil
	}
	return backup.NewStandalone(n.fs, n.Config.Dir(), func() bool { return n.CurrentStore().Following() })
}

func (n *Node) backupSettings() backup.Settings {
	c := n.Config
	return backup.Settings{
		LogInterval: c.BackupLogInterval(), SnapshotInterval: c.BackupSnapshotInterval(), Keep: c.BackupKeep(),
		MaxHeld: uint64(c.BackupMaxHeld()), Reserve: uint64(c.FreeSpaceReserve()), Bandwidth: c.BackupMaxBandwidth(),
	}
}
