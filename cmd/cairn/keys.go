package main

// keysCmd groups the commands that inspect and delete keys.
type keysCmd struct {
	Usage   keysUsageCmd   `cmd:"" help:"Show the number and size of keys by prefix."`
	Delete  keysDeleteCmd  `cmd:"" help:"Delete the keys that match a pattern."`
	Purge   keysPurgeCmd   `cmd:"" help:"Erase deleted data from the disks of all nodes."`
	Show    keysShowCmd    `cmd:"" help:"Print a key's current value, or an earlier one from the backup."`
	History keysHistoryCmd `cmd:"" help:"List when a key changed, to find the time to restore."`
}
