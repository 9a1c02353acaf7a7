package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/restore"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
	"github.com/cairndb/cairn/replication/backup"
)

type clusterRestoreCmd struct {
	URL        string        `arg:"" name:"url" help:"The backup location. It is only read."`
	Dir        string        `arg:"" type:"path" help:"This node's data directory."`
	Nodes      []string      `required:"" placeholder:"ADDR" help:"The addresses of all nodes, in the same order on each."`
	Self       string        `required:"" placeholder:"ADDR" help:"This node's entry in --nodes."`
	Shards     int           `required:"" help:"The number of shards of the new cluster. The first nodes become their primaries."`
	At         string        `env:"CAIRN_RESTORE_AT" placeholder:"TIME|NAME" help:"The point in time or the name of the backup to restore (default: the latest state)."`
	Identity   []string      `allowempty:"" placeholder:"FILE" type:"path" help:"File with the private key, if the backup is encrypted."`
	TTL        string        `name:"ttl" enum:"keep,shift,none" default:"keep" help:"How to restore TTLs: keep, shift or none, as in cairn restore."`
	Branch     []string      `env:"CAIRN_RESTORE_BRANCH" placeholder:"ID" help:"The history to restore, if a shard has several (see backup list). Repeatable."`
	Partial    bool          `env:"CAIRN_RESTORE_PARTIAL" help:"Omit function libraries that conflict with those of another shard."`
	ConfigFile string        `name:"cluster-config-file" default:"nodes.conf" help:"The server's cluster-config-file."`
	Finished   bool          `env:"CAIRN_RESTORE_FINISHED" help:"Restore nothing, because the cluster has been formed. Otherwise, the loss of all data directories repeats the restore."`
	Wait       time.Duration `default:"6m" help:"How long another node may be unreachable."`
	adminFlags `embed:"" set:"timeout=5s"`
}

// Help is shown by "cairn cluster restore --help".
func (clusterRestoreCmd) Help() string {
	return `Run this command on every node, and start the server as soon as it succeeds. "cairn cluster reconcile --restored" then forms the cluster.

The primaries wait until all nodes respond, restore their slots as of the same time, and write nodes.conf. The command
can run before every start: it does nothing if the directory has data, or if another node is already in a cluster.

  cairn cluster restore s3://acme/cairn /var/lib/cairn --nodes a:6379,b:6379,c:6379 --self b:6379 --shards 3`
}

func (c *clusterRestoreCmd) Run(out *output, access *accessFlags) error {
	if c.Finished || restore.HasStore(c.Dir) {
		fmt.Fprintln(out.stdout, "nothing to restore: the node or its cluster has already been set up")
		return nil
	}
	index := slices.Index(c.Nodes, c.Self)
	switch {
	case index < 0:
		return usageError("--self %s: must be one of --nodes", c.Self)
	case len(slices.Compact(slices.Sorted(slices.Values(c.Nodes)))) < len(c.Nodes):
		return usageError("--nodes: list each node once")
	case c.Shards < 1 || c.Shards > len(c.Nodes):
		return usageError("--shards %d: must be from 1 to the number of nodes, %d", c.Shards, len(c.Nodes))
	case c.Wait <= 0:
		return usageError("--wait %v: must be positive", c.Wait)
	}
	if !filepath.IsAbs(c.ConfigFile) {
		c.ConfigFile = filepath.Join(c.Dir, c.ConfigFile)
	}
	client, addrs, err := c.connect(access, c.Nodes...)
	if err != nil {
		return err
	}
	client.Access.Pin = nil // the nodes are not one cluster yet
	ctx, stop := interruptible()
	defer stop()
	member := &restore.Member{
		URL: c.URL, At: c.At, Branch: strings.Join(c.Branch, ","), TTL: backup.TTL(c.TTL),
		Losses:  out.policy(map[loss.Option]bool{loss.Partial: c.Partial}),
		Command: shell.Command(os.Args), Stdout: out.stdout, Stderr: out.stderr,
		Identities: c.Identity, Dir: c.Dir, ConfigFile: c.ConfigFile,
		Nodes: addrs, Index: index, Shards: c.Shards, Client: client, Wait: c.Wait,
	}
	return restoreError(restore.Explain(member.Prepare(ctx)))
}
