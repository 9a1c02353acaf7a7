package load

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Redis releases from before July 2026 replicate TS.INCRBY and TS.DECRBY without the time that they
// took from their clock, and early time series modules do the same for TS.ADD and TS.MADD. Such a
// command cannot be replayed, so a live migration rereads the series from the source, together with
// the series that its rules link it to. The same applies to top-k sketches, whose counters decay at
// random, and to keys that the comparison has found to differ.
//
// The value that is read may include writes that the stream has yet to deliver. Later commands for
// the key are therefore not executed either, and only mark it as stale, until the stream has passed
// the time of the read. The applied offset does not advance while a key is stale, so the copy is
// exact at the cutover.

const (
	// After a round of reads, the next one waits rereadPauseFactor times as long as the round took,
	// up to maxRereadPause. This limits the load on the source.
	rereadPauseFactor = 4
	maxRereadPause    = 2 * time.Second
)

// usesClock reports whether a command adds a sample at the time of the server that executes it.
func usesClock(args []string) bool {
	if len(args) < 3 || len(args[0]) < 3 || args[0][2] != '.' {
		return false
	}
	switch strings.ToUpper(args[0]) {
	case "TS.ADD":
		return args[2] == "*"
	case "TS.MADD":
		for i := 2; i < len(args); i += 3 {
			if args[i] == "*" {
				return true
			}
		}
	case "TS.INCRBY", "TS.DECRBY":
		// Whether TIMESTAMP is an option after LABELS depends on the release.
		for i := 3; i+1 < len(args) && !strings.EqualFold(args[i], "LABELS"); i++ {
			if strings.EqualFold(args[i], "TIMESTAMP") {
				return args[i+1] == "*"
			}
		}
		return true
	}
	return false
}

// isNondeterministic reports whether a command can store other data when it is replayed.
func isNondeterministic(name string, args []string) bool {
	return name == "TOPK.ADD" || name == "TOPK.INCRBY" || usesClock(args)
}

type staleKey struct {
	db   int
	name string
}

// staleCause is why a key must be read.
type staleCause int

const (
	differs staleCause = iota + 1 // from the source's
	skipped                       // a command for it or for a linked series was not executed
)

// rereader rereads keys from the node whose stream is being applied.
type rereader struct {
	source wire.Endpoint
	addr   func() string
	pool   remote.Pool

	ahead  map[string]bool // the names whose copies may be newer than the stream, in any database
	stale  []staleKey
	queued map[staleKey]staleCause // the elements of stale
	due    time.Time               // of the next round
	readAt int64                   // the source's offset after the last round; math.MaxInt64 if it is unknown

	unknown map[staleKey]int64 // the number of open buckets that count as failures; see relink
}

func newRereader(source wire.Endpoint, addr func() string) *rereader {
	return &rereader{source: source, addr: addr, ahead: map[string]bool{}, queued: map[staleKey]staleCause{}, unknown: map[staleKey]int64{}}
}

func (r *rereader) mark(db int, name string) { r.markAs(skipped, staleKey{db, name}) }

func (r *rereader) markAs(cause staleCause, k staleKey) {
	if old := r.queued[k]; old < cause {
		k.name = strings.Clone(k.name)
		if r.queued[k], r.ahead[k.name] = cause, true; old == 0 {
			r.stale = append(r.stale, k)
		}
	}
}

// filter marks the keys of a command that must be reread, and returns the part of the command that
// can be executed, or nil.
func (r *rereader) filter(db int, name string, args []string) []string {
	if r == nil || len(r.ahead) == 0 && !isNondeterministic(name, args) {
		return args
	}
	switch name {
	case "TS.MADD":
		return r.filterItems(db, args, 3)
	case "DEL", "UNLINK":
		return r.filterItems(db, args, 1)
	case "SWAPDB":
		for _, index := range args[1:] {
			swapped, _ := strconv.Atoi(index) // the source has accepted it
			for key := range r.ahead {
				r.mark(swapped, key)
			}
		}
	}
	idx := keysOf(args)
	if !isNondeterministic(name, args) && !slices.ContainsFunc(idx, func(i int) bool { return r.ahead[args[i]] }) {
		return args
	}
	r.markKeys(db, args, idx)
	return nil
}

// markKeys marks the keys of a command at some indexes.
func (r *rereader) markKeys(db int, args []string, idx []int) {
	for _, i := range idx {
		r.mark(db, args[i])
	}
	if other, ok := targetDB(args); ok {
		r.mark(other, args[idx[len(idx)-1]])
	}
}

// filterItems is filter for a command that consists of independent items, each led by its key.
func (r *rereader) filterItems(db int, args []string, width int) []string {
	return keepItems(args, width, func(item []string) bool {
		stale := r.ahead[item[0]] || len(item) > 1 && item[1] == "*"
		if stale {
			r.mark(db, item[0])
		}
		return !stale
	})
}

// postpones reports whether stale keys are waiting for the next round.
func (r *rereader) postpones() bool { return len(r.stale) > 0 && time.Now().Before(r.due) }

// refresh waits for the next round, and copies the stale keys.
func (r *rereader) refresh(a *applier) error {
	if len(r.stale) == 0 {
		return nil
	}
	if err := wake.Sleep(a.l.ctx, time.Until(r.due)); err != nil {
		return err
	}
	start, selected := time.Now(), a.db
	defer func() { a.db = selected }()
	for i := 0; i < len(r.stale); i++ { // copyKey appends the linked keys
		a.db = r.stale[i].db
		if err := r.copyKey(a, r.stale[i]); err != nil {
			return err
		}
	}
	clear(r.queued)
	r.readAt = r.sourceOffset(a)
	r.stale, r.due = nil, time.Now().Add(min(rereadPauseFactor*time.Since(start), maxRereadPause))
	return nil
}

// recopy copies keys without waiting for the next round, and waits for the target's replies.
func (r *rereader) recopy(a *applier, stale []staleKey) error {
	for _, k := range stale {
		r.markAs(differs, k)
	}
	r.due = time.Time{}
	if err := r.refresh(a); err != nil {
		return err
	}
	return a.l.awaitAll()
}

func (r *rereader) sourceOffset(a *applier) int64 {
	conn, err := r.pool.Get(a.l.ctx, r.source.Dial, r.addr())
	if err != nil {
		return math.MaxInt64
	}
	info, err := conn.Info("replication")
	r.pool.Put(conn, err == nil || wire.IsReply(err, ""))
	offset, err := strconv.ParseInt(info["master_repl_offset"], 10, 64)
	if err != nil {
		return math.MaxInt64
	}
	return offset
}

// release resumes the replay for the keys that were read before the stream reached an offset.
func (r *rereader) release(offset int64) {
	if offset < r.readAt {
		return
	}
	r.ahead, r.readAt = map[string]bool{}, math.MaxInt64
	for _, k := range r.stale {
		r.ahead[k.name] = true
	}
}

func (r *rereader) copyKey(a *applier, k staleKey) error {
	if err := a.l.checkDatabase(a.l.ctx, k.db); err != nil {
		return err
	}
	if r.queued[k] == skipped { // the command may have written through a rule that the source has dropped
		stored := a.l.Scope.Key(k.name)
		info, err := a.l.call(k.db, slotOf(stored), "TS.INFO", stored)
		if err != nil {
			return err
		}
		r.markLinks(k.db, a.l.Scope.Target(), info)
	}
	for deadline := time.Now().Add(cutoverTimeout); ; {
		switch records, err := r.read(a, k); {
		case err == nil:
			return a.store(records)
		case wire.IsReply(err, "NOPERM") || wire.IsReply(err, "ERR"):
			a.l.leftOut(fmt.Sprintf("writes that cannot be replayed, and whose keys could not be read from the source (%v)", err), k.name)
			return nil
		case time.Now().After(deadline):
			return fmt.Errorf("%w: failed to reread %s: %w", errSource, quoted(k.name), err)
		}
		if err := wake.Sleep(a.l.ctx, retryInterval); err != nil {
			return err
		}
	}
}

// store applies the records that replace a key, without the checks of write.
func (a *applier) store(records [][]string) (err error) {
	for i := 0; i < len(records) && err == nil; i++ {
		if args := records[i]; isBoundary(args) {
			err = a.boundary(args)
		} else {
			err = a.translate(args[0], args)
		}
	}
	return err
}

// markLinks marks the source and the destinations in a reply to TS.INFO.
func (r *rereader) markLinks(db int, side remote.Side, info wire.Value) {
	var linked []string
	if source := info.Field("sourceKey"); source.Text != "" {
		linked = append(linked, source.Text)
	}
	for _, rule := range info.Field("rules").Elems {
		if len(rule.Elems) > 0 {
			linked = append(linked, rule.Elems[0].Text)
		}
	}
	for _, name := range side.Names(linked) {
		r.mark(db, name)
	}
}

// read returns the records that give a key its value on the source.
func (r *rereader) read(a *applier, k staleKey) (records [][]string, err error) {
	conn, err := r.pool.Get(a.l.ctx, r.source.Dial, r.addr())
	if err != nil {
		return nil, err
	}
	defer func() { r.pool.Put(conn, err == nil) }()
	conn.Timeout = linkTimeout
	if _, err := conn.Select(k.db); err != nil {
		return nil, err
	}
	at, err := conn.Must("PEXPIRETIME", k.name)
	expireAt := max(at.Int(), 0)
	if wire.IsReply(err, "ERR unknown") || wire.IsReply(err, "NOPERM") { // before Redis 7.0
		if at, err = conn.Must("PTTL", k.name); at.Int() >= 0 {
			expireAt = time.Now().UnixMilli() + at.Int()
		}
	}
	if err != nil {
		return nil, err
	}
	payload, err := conn.Must("DUMP", k.name)
	if err != nil {
		return nil, err
	}
	link, err := r.relink(a.l, conn.Conn, k, payload.Text)
	switch {
	case err != nil:
		return nil, err
	case payload.Null:
		return [][]string{{"DEL", k.name}}, nil
	case isBinaryJSON(rdb.ModuleOf(payload.Text)):
		writes, err := readDocument(conn.Conn, k.name, expireAt)
		return slices.Concat([][]string{{beginRecord, k.name}}, writes, [][]string{{commitRecord}}), err
	}
	err = restoreRecords(k.name, payload.Text, expireAt, a.l, func(args []string) error {
		records = append(records, slices.Clone(args))
		return nil
	})
	if link != nil {
		records = append(records, link)
	}
	return records, err
}
