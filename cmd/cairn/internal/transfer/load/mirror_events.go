package load

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/server/wire"
)

// maxLists bounds the memory of eventWriter.lists. A list that has been forgotten is copied again.
const maxLists = 1 << 18

// eventWriter turns the feed's events about keys into commands for the target.
type eventWriter struct {
	a     *applier
	queue *staleQueue
	// lists has the indexes of the elements that the target has, for the lists that can get
	// updates.
	lists map[staleKey]indexRange
	// replaying is set while the events may repeat those of an earlier run. If that run has
	// recreated a missing key with an update, only the key's length shows it.
	replaying bool
	features  features

	// These fields describe a value that arrives in parts.
	parts    valueWriter
	payload  strings.Builder
	elements int64
}

func newEventWriter(l *Loader, stale *staleQueue) eventWriter {
	a := &applier{l: l, live: true}
	has := func(command string) bool {
		return l.allPrimaries(func(conn *wire.Conn) (bool, error) { return supports(conn, command) })
	}
	return eventWriter{
		a: a, queue: stale, replaying: true, lists: map[staleKey]indexRange{},
		features: features{expiringMembers: has("SPERSIST"), releases: has("XNACK")},
	}
}

func recordOf(e *changes.Event) *record.Record {
	if e.Update != nil {
		return &e.Update.Record
	}
	return e.Record
}

// write sends the commands for an event about a selected key.
func (w *eventWriter) write(e *changes.Event) (err error) {
	a, r := w.a, recordOf(e)
	if a.value != nil && r.Part <= 1 { // the feed sends the key again, or deletes it
		err = a.boundary([]string{abortRecord})
	}
	if err == nil && r.DB != a.db {
		err = a.selectDatabase(strconv.Itoa(r.DB))
	}
	switch {
	case err != nil:
		return err
	case e.Op == changes.OpUpdate:
		return w.update(e)
	case len(w.lists) > 0:
		delete(w.lists, staleKey{r.DB, r.Key})
	}
	switch {
	case e.Op == changes.OpDelete && a.missing != nil:
		return nil
	case e.Op == changes.OpDelete && !e.Written: // a sweep can find the staging key of the last value
		return cmp.Or(a.l.renameStaged(), a.apply([]string{"UNLINK", r.Key}))
	case e.Op == changes.OpDelete:
		return a.apply([]string{"UNLINK", r.Key})
	case e.Payload != "":
		w.rememberList(e, e.Length)
		return a.apply(restoreCommand(r.Key, e.Payload, r.ExpireAt))
	case r.Dump != "":
		return w.writePayloadPart(r)
	}
	return w.writePart(e)
}

func (w *eventWriter) writePayloadPart(r *record.Record) error {
	if r.Part <= 1 {
		w.payload.Reset()
	}
	if w.payload.WriteString(r.Dump); r.More {
		return nil
	}
	defer w.payload.Reset()
	return ignoreErr(restoreRecords(r.Key, w.payload.String(), r.ExpireAt, w.a.l, w.a.apply), errValueSkipped)
}

func (w *eventWriter) writePart(e *changes.Event) error {
	r := e.Record
	if r.Part <= 1 {
		w.parts, w.elements = valueWriter{yield: w.a.apply, position: func() string { return quoted(r.Key) }}, 0
		if err := w.a.apply([]string{beginRecord, r.Key}); err != nil {
			return err
		}
	}
	w.elements += int64(len(r.Elements))
	if err := w.parts.part(r); err != nil || r.More {
		return err
	}
	w.rememberList(e, w.elements)
	return w.a.apply([]string{commitRecord})
}

func (w *eventWriter) rememberList(e *changes.Event, length int64) {
	if e.Head == nil {
		return
	}
	if len(w.lists) >= maxLists {
		clear(w.lists)
	}
	w.lists[staleKey{e.Record.DB, strings.Clone(e.Record.Key)}] = indexRange{*e.Head, *e.Head + length}
}

// update changes parts of a value. The target may lack the value: Redis can expire a key before its
// renewal arrives. The key is then copied again, and no cursor is saved until the feed knows that.
func (w *eventWriter) update(e *changes.Event) error {
	a, u := w.a, e.Update
	key, err := a.l.targetKey(u.Key)
	if err = cmp.Or(err, a.missing); err != nil {
		return err
	}
	id, since := staleKey{u.DB, u.Key}, w.queue.now()
	b := updateBuilder{key: key, Update: u, features: w.features}
	ok := true
	switch u.Type {
	case record.TypeString:
		b.editString()
	case record.TypeStream:
		ok = b.editStream(e.Exact)
	case record.TypeList:
		have, known := w.lists[id]
		if ok = known && e.Head != nil && b.editList(&have, *e.Head); ok {
			w.lists[staleKey{u.DB, strings.Clone(u.Key)}] = have
		}
	default:
		b.editCollection()
	}
	if !ok {
		delete(w.lists, id)
		w.queue.add(since, id.db, id.name)
		return nil
	}
	commands, exact := b.withExpiry(), e.Exact
	if w.replaying {
		commands = append(commands, []string{lengthCommands[u.Type], key})
	}
	typ, length := u.Type, u.Length
	for _, args := range commands {
		err := a.l.submit(sentCommand{args: args, db: u.DB, slot: slotOf(key), replied: func(v wire.Value, _ string) {
			switch {
			case lacksValue(args[0], typ, v), args[0] == lengthCommands[typ] && (exact && v.Int() != length || v.Int() < length/2):
				w.queue.add(since, id.db, id.name)
			case v.IsError() && !isRepetition(v.Text):
				a.l.fail(args, v.Text)
			}
			a.l.loaded.Add(1)
		}})
		if err != nil {
			return err
		}
	}
	return nil
}

var lengthCommands = map[string]string{
	record.TypeString: "STRLEN", record.TypeList: "LLEN", record.TypeHash: "HLEN", record.TypeSet: "SCARD", record.TypeZSet: "ZCARD", record.TypeStream: "XLEN",
}

// lacksValue reports whether a reply shows that the target's key is not what an update expects.
func lacksValue(command, typ string, v wire.Value) bool {
	switch {
	case v.IsError():
		return hasAnyPrefix(v.Text, "WRONGTYPE", "NOGROUP", "ERR no such key", "ERR index out of range", "ERR The XGROUP subcommand requires")
	case command == "TYPE":
		return v.Text != typ
	}
	return command == "XCLAIM" && len(v.Elems) == 0 || command == "XNACK" && v.Int() == 0 // the entry is pending, but has been deleted
}

// isRepetition reports whether an error means that the target already has a change of a stream.
func isRepetition(reply string) bool {
	return hasAnyPrefix(reply, "BUSYGROUP", "ERR The ID specified in XADD is equal or smaller", "ERR The ID specified in XSETID is smaller",
		"ERR The entries_added specified in XSETID is smaller")
}
