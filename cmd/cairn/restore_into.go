package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/load"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/glob"
)

// intoOptions are those of a restore into a running node or cluster.
type intoOptions struct {
	Into     string   `help:"Copy keys into this running node or cluster. DIR is then where scratch files go." placeholder:"HOST:PORT" group:"Into a running cluster"`
	Key      []string `help:"Only this key. May be given several times." sep:"none" allowempty:"" placeholder:"NAME" group:"Into a running cluster"`
	Match    string   `help:"Only keys that match this pattern, as of KEYS." placeholder:"PATTERN" group:"Into a running cluster"`
	DB       int      `name:"db" default:"-1" help:"Only this database." placeholder:"N" group:"Into a running cluster"`
	Prefix   string   `help:"Write the keys under other names, which begin with this." xor:"where" placeholder:"TEXT" group:"Into a running cluster"`
	Replace  bool     `help:"Write the keys in place of what is there." xor:"where" group:"Into a running cluster"`
	Exact    bool     `help:"With --replace, also delete keys that did not exist then." group:"Into a running cluster"`
	Password string   `env:"CAIRN_PASSWORD,REDISCLI_AUTH" help:"Send AUTH with it to --into." group:"Into a running cluster"`
}

func (o *intoOptions) check() error {
	chosen := len(o.Key) > 0 || o.Match != "" || o.DB >= 0 || o.Prefix != "" || o.Replace || o.Exact
	switch {
	case o.Into == "" && chosen:
		return errors.New("--key, --match, --db, --prefix, --replace and --exact need --into")
	case o.Into != "" && o.Prefix == "" && !o.Replace:
		return errors.New("--into needs --prefix, to write the keys beside those that are there, or --replace, in their place")
	case o.Exact && !o.Replace:
		return errors.New("--exact needs --replace")
	}
	return nil
}

// selects reports whether a key is wanted.
func (o *intoOptions) selects(db int, name string, slots *slotmap.Set) bool {
	if o.DB >= 0 && db != o.DB || slots != nil && !slots.Has(keys.Slot([]byte(name))) {
		return false
	}
	if len(o.Key) == 0 && o.Match == "" {
		return true
	}
	for _, k := range o.Key {
		if k == name {
			return true
		}
	}
	return o.Match != "" && (o.Match == "*" || glob.Match([]byte(o.Match), []byte(name), false))
}

// runInto copies keys of a moment into a running node or cluster.
func (c *restoreCmd) runInto(ctx context.Context, out *output, b bucket.Bucket, opener *repo.Opener, listing *repo.Listing) (err error) {
	// First, so that nothing is fetched for a cluster that does not answer.
	l, err := load.New(ctx, c.Into, c.Password)
	if err != nil {
		return err
	}
	if c.Dir, err = os.MkdirTemp(c.Dir, "cairn-restore-"); err != nil {
		return l.Close(err)
	}
	defer func() { err = errors.Join(err, os.RemoveAll(c.Dir)) }()
	past, err := c.openPast(ctx, out, b, opener, listing)
	if err != nil || c.DryRun {
		return l.Close(err)
	}
	defer func() { err = errors.Join(err, past.close()) }()
	gone := int64(0)
	if c.Exact {
		if gone, err = c.deleteNewer(l, past); err != nil {
			return l.Close(err)
		}
	}
	var left load.LeftOut
	bar := newProgress(out.stderr, "copying", "commands", 0)
	_, failed, err := l.Load(func(yield func([]string) error) error { return c.copies(ctx, past, &left, yield) }, bar.set)
	bar.end()
	for _, line := range append(l.Samples(), left.Lines()...) {
		fmt.Fprintln(out.stderr, "  "+line)
	}
	if err == nil && failed+left.Failed > 0 {
		err = fmt.Errorf("%d keys or parts of them could not be written", failed+left.Failed)
	}
	if err == nil && c.copied == 0 && len(c.Key) > 0 {
		err = errors.New("no such key at that moment")
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out.stdout, "%d keys restored into %s", c.copied, l)
	if c.Exact {
		fmt.Fprintf(out.stdout, ", %d deleted that did not exist then", gone)
	}
	if missing := int64(len(c.Key)) - c.copied; missing > 0 {
		fmt.Fprintf(out.stdout, ", %d of the named ones did not exist then", missing)
	}
	fmt.Fprintln(out.stdout)
	return nil
}

// copies makes commands of the keys that are wanted.
func (c *restoreCmd) copies(ctx context.Context, past *past, left *load.LeftOut, yield func([]string) error) error {
	for i := range past.shards {
		if err := c.copiesOf(ctx, past, &past.shards[i], left, yield); err != nil {
			return err
		}
	}
	return nil
}

func (c *restoreCmd) copiesOf(ctx context.Context, past *past, shard *pastShard, left *load.LeftOut, yield func([]string) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, file := io.Pipe()
	defer in.Close()
	go func() {
		w := bufio.NewWriterSize(file, 1<<20)
		file.CloseWithError(errors.Join(shard.write(ctx, w), w.Flush()))
	}()
	f, err := rdb.OpenFile(in, load.MaxArgument)
	if err != nil {
		return err
	}
	r := &load.Snapshot{Name: "the backup", File: f, Left: left, Wants: func(e *rdb.Entry) bool {
		if !c.selects(int(e.Database), e.Key, past.slots) {
			return false
		}
		c.copied++
		return true
	}, Prefix: c.Prefix}
	return r.Keys(yield)
}

// deleteNewer deletes the wanted keys that the restored store does not have.
func (c *restoreCmd) deleteNewer(l *load.Loader, past *past) (deleted int64, err error) {
	for _, addr := range l.Owning() {
		n, err := c.deleteOn(l, addr, past)
		if deleted += n; err != nil {
			return deleted, fmt.Errorf("%s: %w", addr, err)
		}
	}
	return deleted, nil
}

func (c *restoreCmd) deleteOn(l *load.Loader, addr string, past *past) (deleted int64, err error) {
	conn, err := l.Dial(addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	for db := range past.shards[0].store.Databases() {
		if c.DB >= 0 && db != c.DB {
			continue
		}
		if v, err := conn.Do("SELECT", strconv.Itoa(db)); err != nil || v.IsError() {
			if err == nil && db > 0 { // the target has no more databases
				return deleted, nil
			}
			return deleted, errors.Join(err, v.Err())
		}
		for cursor := "0"; ; {
			v, err := conn.Must("SCAN", cursor, "COUNT", "1000")
			if err != nil || len(v.Elems) != 2 {
				return deleted, errors.Join(err, errors.New("SCAN: unexpected reply"))
			}
			for _, name := range v.Elems[1].Elems {
				if !c.selects(db, name.Text, past.slots) || past.has(db, name.Text) {
					continue
				}
				if _, err := conn.Must("UNLINK", name.Text); err != nil && !strings.Contains(err.Error(), "MOVED") {
					return deleted, err
				}
				deleted++
			}
			if cursor = v.Elems[0].Text; cursor == "0" {
				break
			}
		}
	}
	return deleted, nil
}
