package load

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// A rollback file has a former primary's versions of the keys that it wrote after the fork, the
// point at which its history and its successor's diverge. Loading it must not undo a write of the
// successor. The loader therefore holds back the commands that change keys, and for each batch:
//
//  1. watches the keys;
//  2. asks the primary which of them its log has changed since the fork;
//  3. writes the others in a transaction, and repeats the batch if that is aborted.
//
// If the primary cannot answer, the keys are left out too. The staged parts of a large value are
// sent as usual, because only the last one changes the key.

const changedCommand = "CAIRN.CHANGED"

const (
	// Limits of the held commands. The log after the fork is read once for each such group.
	maxHeldWrites     = 100_000
	maxHeldWriteBytes = 64 << 20
	// Limits of a transaction, unless it has one command.
	maxRestoreBatch      = 256
	maxRestoreBatchBytes = 4 << 20
	// maxRereadBytes limits the log that is read again for each batch.
	maxRereadBytes = 1 << 20
)

// logPosition is an offset in a history, and the prefix of the ID of a term that includes it. The
// zero value is an unknown position.
type logPosition struct {
	offset int64
	term   string
}

// The file's header has the position of the fork. Files of 1.0.0-rc.1 have it only in their names.
var (
	forkInField   = regexp.MustCompile(`^(\d+)-(\w+)$`)
	forkInComment = regexp.MustCompile(`^# cairn-rollback (\d+)-(\w+)\r\n`)
	forkInName    = regexp.MustCompile(`(?:^|\D)(\d+)-\d+-([0-9a-f]{12}|none)\.(?:rdb|deleted\.resp)(?:\.\w+)?$`)
)

// noteFork marks the file as a rollback file if text matches one of the patterns above.
func (l *LeftOut) noteFork(pattern *regexp.Regexp, text string) {
	if match := pattern.FindStringSubmatch(text); match != nil {
		offset, _ := strconv.ParseInt(match[1], 10, 64)
		l.fork = &logPosition{offset, match[2]}
	}
}

// detectRollback examines the name of a file, and its first bytes.
func (l *LeftOut) detectRollback(name string, in *bufio.Reader) {
	const maxComment = 64
	l.noteFork(forkInName, filepath.Base(name))
	if start, _ := in.Peek(4); string(start) == "# ca" { // other input must not wait for more bytes
		head, _ := in.Peek(maxComment)
		l.noteFork(forkInComment, string(head))
	}
}

// unmarkedRollback starts the RDB rollback files of 1.0.0-rc.1: a database follows the version. All
// other files of Cairn, Redis and Valkey continue with an auxiliary field. The files of deletions
// of that release are plain commands, which only their names identify.
const unmarkedRollback = "REDIS0017\xfe"

// detectRollbackSnapshot corrects the result of detectRollback by the first bytes of an RDB file.
func (l *LeftOut) detectRollbackSnapshot(head []byte) {
	const auxiliaryField = "\xfa"
	switch {
	case strings.HasSuffix(string(head), auxiliaryField):
		l.fork = nil // the fields decide, whatever the name
	case string(head) == unmarkedRollback && l.fork == nil:
		l.fork = &logPosition{}
	}
}

// restorer loads a rollback file.
type restorer struct {
	l      *Loader
	dryRun bool // only check the keys
	held   []*heldWrite
	bytes  int
	// The numbers of keys that were left out because they have changed, or may have.
	changed, unverified int64
}

// heldWrite is a command that replaces or deletes a key.
type heldWrite struct {
	sentCommand
	done bool // it has run, or never will
	// counted is the number of commands for the key that a dry run has counted as loaded.
	counted int64
}

func (w *heldWrite) key() string { return w.args[1] }

// wants reports whether a command must be passed to hold instead of a lane.
func (r *restorer) wants(args []string) bool {
	if in := r.l.Input; in == nil || in.fork == nil || r.l.Overwrite {
		return false
	}
	isStagedPart := args[0] == replaceCommand && len(args) > replaceHeader && args[3] != "0"
	return !isStagedPart
}

func (r *restorer) hold(c sentCommand, counted int64) error {
	if idx := keysOf(c.args); len(idx) != 1 || idx[0] != 1 {
		r.l.loaded.Add(-counted)
		r.l.fail(c.args, "a rollback file has only commands for one key; --overwrite loads it as an ordinary file")
		return nil
	}
	r.held = append(r.held, &heldWrite{sentCommand: c, counted: counted})
	if r.bytes += c.bytes(); len(r.held) < maxHeldWrites && r.bytes < maxHeldWriteBytes {
		return nil
	}
	return r.flush()
}

// flush restores the held keys.
func (r *restorer) flush() error {
	type database struct {
		addr string
		db   int
	}
	groups := map[database][]*heldWrite{}
	slices.SortStableFunc(r.held, func(a, b *heldWrite) int { return a.slot - b.slot })
	for _, w := range r.held {
		d := database{r.l.primary(max(w.slot, 0)), w.db}
		groups[d] = append(groups[d], w)
	}
	r.held, r.bytes = nil, 0
	for d, writes := range groups {
		r.l.used.Store(d.addr, nil)
		err := withConn(r.l.ctx, r.l.endpoint, d.addr, func(conn *wire.Conn) error {
			if d.db != 0 {
				if _, err := conn.Must("SELECT", strconv.Itoa(d.db)); err != nil {
					return err
				}
			}
			return (&restoreRun{restorer: r, conn: conn, pending: writes, checked: *r.l.Input.fork}).run()
		})
		if err != nil {
			return fmt.Errorf("node %s: %w", d.addr, err)
		}
	}
	return nil
}

// err returns an error if keys were left out to protect newer writes.
func (r *restorer) err() error {
	var text string
	switch {
	case r.unverified > 0:
		text = human.Count(r.changed+r.unverified, "key", "keys") + " may have changed"
	case r.changed > 0:
		text = human.Count(r.changed, "key has", "keys have") + " changed"
	default:
		return nil
	}
	return fmt.Errorf("%w: %s since the rollback; --overwrite replaces the current values", ErrNotRestored, text)
}

// ErrNotRestored reports that keys of a rollback file were left out to protect newer writes.
var ErrNotRestored = errors.New("not all keys can be restored")

// restoreRun restores keys of one database on one node.
type restoreRun struct {
	*restorer
	conn    *wire.Conn
	pending []*heldWrite // sorted by slot
	checked logPosition  // no pending key has changed between the fork and this position
	pacer   pacer
}

func (r *restoreRun) run() error {
	switch {
	case r.checked == logPosition{}:
		return r.leaveOutUnverified(r.pending, "this rollback file of 1.0.0-rc.1 needs its original name, FROM-TO-TERM.rdb")
	case r.dryRun:
		_, err := r.check(r.pending)
		return err
	}
	for stale := true; len(r.pending) > 0; {
		if stale {
			next, err := r.check(r.pending)
			if err != nil {
				return err
			}
			r.checked = next
		}
		batch, bytes := r.nextBatch()
		if r.pacer.due(bytes) {
			v, err := r.conn.Do(paceRequest...)
			if err = cmp.Or(err, paceError(v)); err != nil {
				return err
			}
		}
		end, err := r.restore(batch)
		if err != nil {
			return err
		}
		r.pending, stale = r.pending[len(batch):], end.offset-r.checked.offset > maxRereadBytes
	}
	return nil
}

// nextBatch returns the first pending writes, which have the same slot, and their size.
func (r *restoreRun) nextBatch() ([]*heldWrite, int) {
	n, bytes := 1, r.pending[0].bytes()
	for n < min(len(r.pending), maxRestoreBatch) && r.pending[n].slot == r.pending[0].slot && bytes < maxRestoreBatchBytes {
		n, bytes = n+1, bytes+r.pending[n].bytes()
	}
	return r.pending[:n], bytes
}

// restore runs the writes whose keys are unchanged. It returns the end of the log before them.
func (r *restoreRun) restore(batch []*heldWrite) (end logPosition, err error) {
	// An aborted transaction normally means that the next check leaves out another key.
	for range len(batch) + 2 {
		if batch = remaining(batch); len(batch) == 0 {
			return end, nil
		}
		v, err := r.conn.Pipeline([]string{"UNWATCH"}, appendKeys([]string{"WATCH"}, batch))
		if err == nil && v.IsError() {
			return end, r.leaveOutUnverified(batch, v.Text)
		}
		if err == nil {
			end, err = r.check(batch)
		}
		if err == nil {
			err = r.transact(remaining(batch))
		}
		if err != nil {
			return end, err
		}
	}
	return end, r.leaveOutUnverified(remaining(batch), "the transaction was aborted repeatedly")
}

// check leaves out the writes whose keys have changed, and returns the end of the log.
func (r *restoreRun) check(writes []*heldWrite) (logPosition, error) {
	for at := r.checked; ; {
		if writes = remaining(writes); len(writes) == 0 {
			return at, nil
		}
		v, err := r.conn.Do(appendKeys([]string{changedCommand, strconv.FormatInt(at.offset, 10), at.term}, writes)...)
		switch {
		case err != nil:
			return at, err
		case wire.IsReply(v.Err(), "ERR unknown command"):
			return at, r.leaveOutUnverified(writes, "the target lacks "+changedCommand+"; upgrade it")
		case len(v.Elems) != 4:
			return at, r.leaveOutUnverified(writes, v.Text)
		}
		for _, i := range v.Elems[3].Elems {
			if i.Int() < 0 || i.Int() >= int64(len(writes)) {
				return at, fmt.Errorf("%s returned the invalid index %s", changedCommand, i.Text)
			}
			r.changed++
			if err := r.leaveOut(writes[i.Int()], "changed since the rollback"); err != nil {
				return at, err
			}
		}
		if at = (logPosition{v.Elems[0].Int(), v.Elems[1].Text}); v.Elems[2].Int() == 0 {
			return at, nil
		}
	}
}

// transact runs writes, unless a watched key has changed. It waits for MULTI, because after a
// rejection the commands would run directly.
func (r *restoreRun) transact(writes []*heldWrite) error {
	if len(writes) == 0 {
		return nil
	}
	if _, err := r.conn.Must("MULTI"); err != nil {
		return err
	}
	var commands [][]string
	for _, w := range writes {
		commands = append(commands, w.args)
	}
	v, err := r.conn.Pipeline(append(commands, []string{"EXEC"})...)
	if err != nil || v.Null {
		return err
	}
	for i, w := range writes {
		reply := v
		if i < len(v.Elems) {
			reply = v.Elems[i]
		}
		if w.done = true; w.replied != nil && !reply.IsError() {
			w.replied(reply, "")
			continue
		}
		r.l.count(w.args, reply)
		err = cmp.Or(err, r.unstage(w))
	}
	return err
}

func (r *restoreRun) leaveOutUnverified(writes []*heldWrite, why string) (err error) {
	for _, w := range writes {
		r.l.note("failed to check for newer writes: " + why)
		r.unverified++
		err = cmp.Or(err, r.leaveOut(w, "may have changed since the rollback"))
	}
	return err
}

func (r *restoreRun) leaveOut(w *heldWrite, why string) error {
	text := why + ": " + quoted(w.key())
	if w.db != 0 {
		text += fmt.Sprintf(" in database %d", w.db)
	}
	w.done = true
	r.l.loaded.Add(-w.counted)
	r.l.failed.Add(1)
	r.l.report(text)
	return r.unstage(w)
}

// unstage deletes the earlier parts of a value that is not restored. If the node rejects that, they
// expire.
func (r *restoreRun) unstage(w *heldWrite) (err error) {
	if !r.dryRun && w.args[0] == replaceCommand && len(w.args) > replaceHeader && w.args[2] != "0" {
		_, err = r.conn.Do("CAIRN.UNSTAGE", w.key(), w.args[2])
	}
	return err
}

func remaining(writes []*heldWrite) []*heldWrite {
	return slices.DeleteFunc(slices.Clone(writes), func(w *heldWrite) bool { return w.done })
}

func appendKeys(args []string, writes []*heldWrite) []string {
	for _, w := range writes {
		args = append(args, w.key())
	}
	return args
}
