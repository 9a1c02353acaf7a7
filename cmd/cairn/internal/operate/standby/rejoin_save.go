package standby

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export"
	exported "github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

// DeletedSuffix is appended to the name of the export for the file of deleted keys, which an export
// cannot hold.
const DeletedSuffix = ".deleted"

// checkAbsent protects the files of an earlier rejoin, which may be the only copy of their keys.
func checkAbsent(path string) error {
	for _, name := range []string{path, path + DeletedSuffix} {
		if _, err := os.Stat(name); err == nil {
			return fmt.Errorf("%s exists: choose another file", name)
		} else if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

type keyName struct {
	db   int
	name string
}

// saveChanged exports the keys of a fenced cluster that have changed after a position of its feed.
// For a position that is too old, it exports all keys of the affected slots.
func saveChanged(ctx context.Context, c *Cluster, from, path string, logf func(string, ...any)) (result RejoinResult, err error) {
	exists := map[keyName]bool{} // no key changes any more, so its first event decides
	err = export.WriteFile(path, func(out io.Writer) error {
		w := exported.NewWriter(out, exported.JSONL)
		o := changes.Options{From: from, Once: true, Resync: true, Logf: logf}
		err := changes.Follow(ctx, c.reachable(), o, func(e *changes.Event) (err error) {
			r := e.Record
			if e.Op == changes.OpUpdate {
				r = &e.Update.Record
			}
			if r == nil {
				return nil
			}
			k := keyName{r.DB, r.Key}
			switch _, seen := exists[k]; {
			case seen:
			case e.Op == changes.OpDelete:
				exists[k] = false
			case e.Op == changes.OpSet && r.Part == 0:
				exists[k], err = true, w.Write(r)
			default: // the feed may deliver only some parts of a large value
				exists[k], err = export.LiveKey(ctx, c.reachable(), k.db, k.name, w.Write)
			}
			return err
		})
		if err != nil {
			return errors.Join(err, w.Abort())
		}
		return w.Close()
	})
	for _, saved := range exists {
		if saved {
			result.Saved++
		}
	}
	if result.Deleted = int64(len(exists)) - result.Saved; err != nil || result.Deleted == 0 {
		return result, err
	}
	return result, export.WriteFile(path+DeletedSuffix, func(out io.Writer) error {
		w := bufio.NewWriter(out)
		for k, saved := range exists {
			if !saved {
				w.Write(append((&exported.Record{DB: k.db, Key: k.name}).AppendKeyJSON(w.AvailableBuffer()), '\n'))
			}
		}
		return w.Flush()
	})
}
