package restore

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/progress"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/replication/backup"
)

// ToRDB restores into a scratch directory and exports it as a new RDB file. The scratch directory
// is created in scratch, or next to the file if scratch is empty.
func (j *Job) ToRDB(ctx context.Context, scratch, path string, format rdb.Format) error {
	if err := j.loadListing(ctx); err != nil {
		return err
	}
	if err := requireAbsent(path); err != nil {
		return err
	}
	j.export = path
	j.dir = filepath.Join(cmp.Or(scratch, filepath.Dir(path)), j.scratchName())
	if !HasStore(j.dir) {
		r, want, err := j.begin()
		if err != nil {
			return err
		}
		if err := j.restoreWithFallback(ctx, want, r); err != nil || j.req.DryRun {
			return err
		}
	}
	if j.req.DryRun {
		fmt.Fprintf(j.req.Stdout, "%s already holds the restored data; %s would be written from it\n", j.dir, path)
		return nil
	}
	w, err := j.writeRDB(ctx, format)
	if err != nil {
		return fmt.Errorf("%w (the downloaded data is in %s; run the same command again to resume)", err, j.dir)
	}
	fmt.Fprintf(j.req.Stdout, "%s has %d keys, %s; %s and later load it\n", path, w.Keys, human.Bytes(w.Bytes), w.Readers())
	return os.RemoveAll(j.dir)
}

// scratchName returns the name of the scratch directory. It is derived from the arguments, so that
// only the same command resumes an interrupted restore.
func (j *Job) scratchName() string {
	h := fnv.New32a()
	fmt.Fprintf(h, "%q", append(j.arguments(), j.req.URL))
	return fmt.Sprintf("%s.restoring-%08x", filepath.Base(j.export), h.Sum32())
}

// writeRDB writes a temporary file and renames it, so that a partial RDB file is never visible.
func (j *Job) writeRDB(ctx context.Context, format rdb.Format) (w rdb.FileStats, err error) {
	o := storeOptions()
	o.ReadOnly = true
	store, err := backup.OpenRestored(j.dir, o) // the lock excludes other processes
	if err != nil {
		return w, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := j.checkDefinitions(store, format); err != nil {
		return w, err
	}
	part := j.export + ".part"
	file, err := os.Create(part)
	if err != nil {
		return w, err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(part)
		}
	}()
	if err = fsutil.Restrict(file); err != nil { // a leftover keeps its mode
		return w, errors.Join(err, file.Close())
	}
	counted := &countedFile{File: file}
	stopBar := progress.NewBar(j.req.Stderr, "writing "+filepath.Base(j.export), "MiB", 0).Follow(&counted.written)
	buffered := bufio.NewWriterSize(counted, 1<<20)
	if w, err = rdb.WriteFileAs(ctx, buffered, store, format); errors.Is(err, rdb.ErrOmits) {
		if err = j.req.Losses.Check(loss.Partial, "%s, which --rdb-format cairn keeps", w.Omissions()); err == nil {
			w, err = rdb.WritePartialFile(ctx, buffered, store, format)
		}
	}
	if err == nil {
		err = buffered.Flush()
	}
	err = fsutil.SyncAndClose(file, err)
	stopBar()
	if err != nil {
		return w, err
	}
	return w, publish(part, j.export)
}

// checkDefinitions fails if the server that the file is for would skip search indexes or
// dictionaries.
func (j *Job) checkDefinitions(store *engine.Store, format rdb.Format) error {
	if format == rdb.FormatCairn {
		return nil
	}
	var skipped []string
	indexes, err := indexdef.FromStore(store)
	if err != nil {
		return err
	}
	if len(indexes) > 0 {
		skipped = append(skipped, "the search indexes "+indexdef.Names(indexes))
	}
	err = indexdef.StoredDictionaries(store, func(_ int, add []string) error {
		skipped = append(skipped, fmt.Sprintf("the dictionary %.100q", add[1]))
		return nil
	})
	if err != nil || len(skipped) == 0 {
		return err
	}
	return j.req.Losses.Check(loss.Partial, "Redis and Valkey would not load %s (--rdb-format cairn writes a file for Cairn)",
		strings.Join(slices.Compact(skipped), ", or "))
}

// publish durably renames a file, unless the new name exists. A restore can take hours, during
// which a server may have saved its own file there.
func publish(part, path string) error {
	if os.Link(part, path) == nil {
		return errors.Join(os.Remove(part), fsutil.SyncDir(vfs.Default, filepath.Dir(path)))
	}
	if err := requireAbsent(path); err != nil {
		return err
	}
	return fsutil.Rename(vfs.Default, part, path) // the file system has no hard links
}

func requireAbsent(path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return errors.Join(err, RequestError{fmt.Errorf("%s exists: choose another name, or remove it", path)})
	}
	return nil
}

// countedFile counts the bytes that are written to a file.
type countedFile struct {
	*os.File
	written atomic.Int64
}

func (f *countedFile) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written.Add(int64(n))
	return n, err
}
