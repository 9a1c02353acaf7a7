package config

import (
	"strings"
	"time"

	"github.com/cairndb/cairn/internal/timescale"
)

// backupDirectives configure backup and restore. Clients cannot redirect backups to another
// destination or disable their encryption.
var backupDirectives = []*Directive{
	text("backup-url", "", CairnOnly|Protected).
		doc(topicBackup, "The URL of the backup storage"),
	text("backup-recipients", "", CairnOnly|Protected).
		doc(topicBackup, "The age public keys to encrypt backups to, or `none` for no encryption"),
	number("backup-log-interval", "10", 1, 3600, Hot|CairnOnly).
		doc(topicBackup, "The maximum lag of the log archive, in seconds"),
	number("backup-snapshot-interval", "24", 1, 24*365, Hot|CairnOnly).
		doc(topicBackup, "The interval between snapshots, in hours"),
	number("backup-keep", "30", 1, 365*100, Hot|CairnOnly).
		doc(topicBackup, "The retention period for point-in-time recovery, in days"),
	memory("backup-max-held", "0", 0, maxLong, Hot|CairnOnly).
		doc(topicBackup, "The maximum log to retain while the storage is unreachable. 0 means unlimited"),
	memory("backup-max-bandwidth", "100mb", 0, maxLong, Hot|CairnOnly).derived(backupBandwidthFor).
		doc(topicBackup, "Bytes per second for reading and uploading snapshots. 0 means unlimited"),
}

var (
	backupURL              = textOf("backup-url")
	backupRecipients       = textOf("backup-recipients")
	backupLogInterval      = intOf("backup-log-interval")
	backupSnapshotInterval = intOf("backup-snapshot-interval")
	backupKeep             = intOf("backup-keep")
	backupMaxHeld          = intOf("backup-max-held")
	backupMaxBandwidth     = intOf("backup-max-bandwidth")
)

// BackupURL returns the backup destination, or "" if backups are disabled.
func (c *Config) BackupURL() string { return backupURL.of(c) }

// BackupRecipients returns the public keys that backups are encrypted to.
func (c *Config) BackupRecipients() []string {
	return strings.FieldsFunc(backupRecipients.of(c), func(r rune) bool { return r == ' ' || r == ',' })
}

// BackupLogInterval returns how far the log archive may lag behind.
func (c *Config) BackupLogInterval() time.Duration { return seconds(backupLogInterval.of(c)) }

// BackupSnapshotInterval returns the time between snapshots.
func (c *Config) BackupSnapshotInterval() time.Duration {
	return scaled(backupSnapshotInterval.of(c), timescale.Period(time.Hour))
}

// BackupKeep returns the retention period for point-in-time recovery.
func (c *Config) BackupKeep() time.Duration {
	return scaled(backupKeep.of(c), timescale.Period(24*time.Hour))
}

// BackupMaxHeld returns how many bytes of log may be retained while waiting for the backup storage,
// or 0 for no limit.
func (c *Config) BackupMaxHeld() int64 { return backupMaxHeld.of(c) }

// BackupMaxBandwidth returns the snapshot upload limit in bytes per second, or 0 for no limit.
func (c *Config) BackupMaxBandwidth() int64 { return backupMaxBandwidth.of(c) }
