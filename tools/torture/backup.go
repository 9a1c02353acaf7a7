package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/testnode"
)

// backupDir is the backup target of all nodes, next to their data directories.
const backupDir = "backups"

func (f *fleet) backupURL() string { return "file://" + filepath.Join(f.dir, backupDir) }

// cairn runs a cairn subcommand and returns its output.
func (c *campaign) cairn(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, c.fleet.binary, args...)
	cmd.Env = append(cmd.Environ(), "XDG_CACHE_HOME="+c.fleet.dir) // for the journal of removed nodes
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("cairn %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// restore backs up the cluster, restores the backup to a single node, and checks that the node has
// all verified objects, exactly the given survivors, and indexes that agree with its keys.
func (c *campaign) restore(ctx context.Context, survivors []string) error {
	if c.fleet.acks == 0 {
		return nil // see recheckSettled
	}
	made, err := c.cairn(ctx, "backup", c.cluster.nodes[0].Addr(), "--name", "end")
	if err != nil {
		return violation{err.Error()}
	}
	c.logf("%s", made[strings.LastIndexByte(made, '\n')+1:])
	dir := filepath.Join(c.fleet.dir, "restored")
	if _, err := c.cairn(ctx, "restore", c.cluster.backupURL(), dir, "--at", "end"); err != nil {
		return violation{err.Error()}
	}
	n, err := testnode.New(testnode.CairnOptions(c.fleet.binary, dir))
	if err == nil {
		err = n.Start()
	}
	if err != nil {
		return err
	}
	defer n.Kill()
	cl := lincheck.NewClient(lincheck.NewRouter(lincheck.Cluster{Addrs: func() []string { return []string{n.Addr()} }, Dial: wire.DialContext}), c.seed)
	defer cl.Close()
	all := c.store.AllSettled()
	for _, s := range all {
		text, err := c.readAll(ctx, cl, s.Object)
		if err != nil || ctx.Err() != nil {
			return err
		}
		if text != s.Text {
			return c.reportViolation(s.Object, fmt.Sprintf("%s was %q at its last read and is %q in the restored backup", s.Object.Name(), s.Text, text))
		}
	}
	restored, err := readSurvivors(n, false)
	if err == nil {
		err = sameKeys(restored, survivors)
	}
	if err == nil {
		err = c.search.checkRestored(ctx, n)
	}
	if err != nil {
		return violation{"the restored backup: " + err.Error()}
	}
	c.logf("verified %d objects and %d survivors of eviction and deletes in the restored backup", len(all), len(survivors))
	return nil
}
