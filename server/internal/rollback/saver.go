package rollback

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
)

// maxOversized is the number of keys that may exceed the remaining space before no more are read.
// A few large keys must not prevent the small ones from being saved.
const maxOversized = 1000

var errLimit = errors.New("the keys exceed rollback-max-size or the spare disk space")

// saver is one attempt to write the data files of a rollback.
type saver struct {
	*reader
	limit           int64 // bytes
	values, deleted output
	encoder         *rdb.KeyWriter
	txn             *engine.Txn
	selected        int // database of the last command in deleted
	oversized       int
}

func newSaver(ctx context.Context, s *engine.Store, dir directory, id tailID, limit int64) *saver {
	w := &saver{
		reader: newReader(ctx, s, &report{tail: id, limit: limit, Time: time.Now(), Pending: true, dirty: true}),
		limit:  limit, txn: s.NewTxn(),
		values:  output{dir: dir, path: dir.path(id, valuesSuffix)},
		deleted: output{dir: dir, path: dir.path(id, deletedSuffix)},
	}
	w.encoder = rdb.NewKeyWriter(ctx, &w.values)
	w.encoder.Rollback = positionIn(s.Log().Terms(), id.from).String()
	w.txn.SetNoTouch(true)
	return w
}

func (w *saver) size() int64 { return w.values.size + w.deleted.size }

func (w *saver) full() bool { return w.oversized >= maxOversized }

// run fills in the report. It fails only if the files cannot be written, or on cancellation.
func (w *saver) run() (err error) {
	if w.report.tail.from == 0 {
		err = w.saveStore()
	} else {
		var all bool
		all, err = distinct(w.eachChanged, maxDistinct, w.full, w.save)
		w.report.Incomplete = w.report.Incomplete || !all
	}
	if err == nil {
		err = w.encoder.Close()
	}
	return w.deleted.finish(w.values.finish(err))
}

// saveStore saves all keys. Without a common history, that needs no log.
func (w *saver) saveStore() error {
	if libraries := w.store.Libraries(); libraries != nil && len(*libraries) > 0 {
		w.noteStoreWide(changeFunctions)
	}
	w.noteGap(w.store.Catalog(func(uint8, string, []byte) error {
		w.noteStoreWide(changeSearch)
		return nil
	}))
	for slot := range uint16(keys.Slots) {
		if w.full() {
			w.report.Discarded += w.store.SlotCounts(slot).Keys
		} else if err := w.eachInSlot(slot, func(uint64) bool { return true }, w.save); err != nil {
			return err
		}
	}
	return nil
}

// save counts a key, and saves it if it is readable and fits.
func (w *saver) save(k engine.Key) error {
	if w.report.Discarded++; w.full() {
		return nil
	}
	w.txn.Lock([]uint16{k.Slot}, false)
	defer w.txn.Discard()
	rec, found, err := w.txn.Get(k)
	if found {
		err = w.encoder.Add(w.txn, w.logical[k.DB], k, rec, w.limit-w.size())
	}
	switch {
	case err == nil && !found, errors.Is(err, rdb.ErrAllExpired):
		return w.saveDeletion(k)
	case err == nil:
		w.report.Saved++
	case errors.Is(err, rdb.ErrTooLarge):
		w.noteOversized()
	default:
		w.firstErr = cmp.Or(w.firstErr, err)
	}
	return cmp.Or(w.encoder.Err(), context.Cause(w.ctx))
}

func (w *saver) saveDeletion(k engine.Key) error {
	const footerBytes = 9 // of the RDB file
	w.report.Deleted++
	var commands []byte
	if w.deleted.size == 0 {
		commands = fmt.Appendf(nil, "# cairn-rollback %s\r\n", w.encoder.Rollback)
	}
	db := w.logical[k.DB]
	if db != w.selected {
		commands = appendCommand(commands, "SELECT", []byte(strconv.Itoa(db)))
	}
	commands = appendCommand(commands, "DEL", k.Name)
	if w.size()+int64(len(commands))+footerBytes > w.limit {
		w.noteOversized()
		return nil
	}
	w.selected = db
	w.report.Saved++
	_, err := w.deleted.Write(commands)
	return err
}

func (w *saver) noteOversized() {
	w.oversized++
	w.firstErr = cmp.Or(w.firstErr, errLimit)
}

func appendCommand(dst []byte, name string, arg []byte) []byte {
	return fmt.Appendf(dst, "*2\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(name), name, len(arg), arg)
}
