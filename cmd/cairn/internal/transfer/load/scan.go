package load

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// scanBatch is how many keys are requested at once.
const scanBatch = 100

// Scan copies the source once with SCAN and DUMP, for sources that reject replication. It calls
// show periodically with the number of commands executed, and returns that number.
func (m *Migration) Scan(ctx context.Context, show func(loaded int64)) (loaded int64, err error) {
	l, err := m.newLoader(ctx, m.Target)
	if err != nil {
		return 0, err
	}
	release, err := claimScope(ctx, &l.target, m.Scope)
	if err != nil {
		return 0, l.Close(err)
	}
	defer release()
	p, err := m.prepare(ctx, &l.target, byScan)
	if err == nil && p.unsynced != "" { // Follow needs no such check: the replica rejects PSYNC
		err = fmt.Errorf("the source %s is a replica that has not synchronized with its primary: wait for that, or use the primary", p.unsynced)
	}
	if err == nil && p.detached != "" {
		err = m.Loss.Check(loss.Partial, "the source %s is a replica that has lost its primary, so it may lack the latest writes", p.detached)
	}
	if err == nil {
		err = m.checkReplace(ctx, p)
	}
	if err != nil {
		return 0, l.Close(err)
	}
	s := &scanner{Migration: m, plan: &p, l: l}
	loaded, failed, err := l.Load(func(yield func([]string) error) error {
		s.yield = yield
		if err := s.read(ctx); err != nil {
			return err
		}
		return m.checkCluster(ctx, &p.source)
	}, show)
	if err != nil {
		return loaded, err
	}
	if failed > 0 {
		return loaded, fmt.Errorf("%d of %d commands failed or were left out, so the copy differs", failed, loaded+failed)
	}
	if m.verifies() {
		err = m.verifyScan(ctx, &p)
	} else {
		err = m.checkEvictions(ctx, &p)
	}
	// Temporary indexes come last, because they would expire during a long scan or comparison.
	_, temporary := indexdef.SplitTemporary(s.indexes)
	return loaded, errors.Join(err, m.defineIndexes(ctx, temporary))
}

func (m *Migration) defineIndexes(ctx context.Context, indexes []indexdef.Definition) error {
	if len(indexes) == 0 {
		return nil
	}
	l, err := m.newLoader(ctx, m.Target)
	if err != nil {
		return err
	}
	_, failed, err := l.Load(IndexRecords(indexes), func(int64) {})
	if err == nil && failed > 0 {
		err = fmt.Errorf("failed to define the search indexes %s", indexdef.Names(indexes))
	}
	return err
}

// scanKeys calls fn with batches of the key names in some databases of a side, as the source
// has them. The batch's database is selected on conn during the call.
func scanKeys(conn *wire.Conn, side remote.Side, dbs []int, fn func(db int, names []string) error) error {
	first, last := side.Cursors(conn)
	selected := 0
	for _, db := range dbs {
		if db != selected {
			if _, err := conn.Must("SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
			selected = db
		}
		for cursor := strconv.FormatInt(first, 10); ; {
			v, err := conn.Must("SCAN", cursor, "COUNT", strconv.Itoa(scanBatch))
			if err != nil {
				return err
			}
			if len(v.Elems) != 2 {
				return errors.New("SCAN: unexpected reply")
			}
			if err := fn(db, side.Names(v.Elems[1].Strings())); err != nil {
				return err
			}
			if cursor = v.Elems[0].Text; cursor == "0" || v.Elems[0].Int() > last {
				break
			}
		}
	}
	return nil
}

// scanner turns the contents of the source's primaries into records.
type scanner struct {
	*Migration
	plan    *plan
	l       *Loader
	yield   func([]string) error
	indexes []indexdef.Definition
	started bool // a record has been yielded
	db      int  // database of the last record
}

// read yields the contents of all primaries.
func (s *scanner) read(ctx context.Context) error {
	for _, step := range []func(*wire.Conn) error{s.readIndexes, s.node} {
		for _, addr := range primaries(&s.plan.source) {
			if err := withConn(ctx, s.Source, addr, step); err != nil {
				return err
			}
		}
	}
	return nil
}

func (s *scanner) emit(args ...string) error { return s.record(args) }

// record yields a record. The target is emptied only when the source has proved to be readable.
func (s *scanner) record(args []string) error {
	if err := s.start(); err != nil {
		return err
	}
	return s.yield(args)
}

func (s *scanner) start() error {
	if s.started {
		return nil
	}
	s.started = true
	if err := s.emptyTarget(s.l); err != nil {
		return err
	}
	permanent, _ := indexdef.SplitTemporary(s.indexes)
	return IndexRecords(permanent)(s.yield) // first, so that the keys are indexed as they arrive
}

func (s *scanner) node(conn *wire.Conn) error {
	conn.Timeout = linkTimeout
	dbs, err := conn.Databases()
	if err != nil {
		return err
	}
	// PEXPIRETIME, since Redis 7.0, is exact. PTTL ignores the time that its reply takes.
	expiry := "PEXPIRETIME"
	if v, err := conn.Do(expiry, ""); err != nil {
		return err
	} else if wire.IsReply(v.Err(), "ERR") || wire.IsReply(v.Err(), "NOPERM") {
		expiry, s.plan.relativeExpiry = "PTTL", true
	}
	err = scanKeys(conn, s.Scope.Source(), dbs, func(db int, names []string) error { return s.values(conn, db, names, expiry) })
	if err == nil {
		err = s.start()
	}
	if err != nil {
		return err
	}
	return s.functions(conn)
}

// values copies the current values of the named keys.
func (s *scanner) values(conn *wire.Conn, db int, names []string, expiry string) error {
	sent := make(chan error, 1)
	go func() { // concurrently, because the replies can fill the socket buffers
		for _, name := range names {
			_ = conn.Send("DUMP", name) // Flush returns the first error
			_ = conn.Send(expiry, name)
		}
		sent <- conn.Flush()
	}()
	documents := map[string]int64{} // expiry times of the keys that need JSON.GET
	var unlinked []string
	for _, name := range names {
		payload, err := receive(conn, name)
		if err != nil {
			return err
		}
		reply, err := receive(conn, name)
		if err != nil {
			return err
		}
		at := reply.Int()
		switch {
		case payload.Null || at == -2: // the key no longer exists
			continue
		case at == -1:
			at = 0
		case expiry == "PTTL":
			at += time.Now().UnixMilli()
		}
		if isUnlinkedSeries(payload.Text) {
			unlinked = append(unlinked, name)
		}
		if db != s.db {
			s.db = db
			if err := s.emit("SELECT", strconv.Itoa(db)); err != nil {
				return err
			}
		}
		if isBinaryJSON(rdb.ModuleOf(payload.Text)) {
			documents[name] = at
		} else if err := restoreRecords(name, payload.Text, at, s.l, s.record); err != nil {
			return err
		}
	}
	if err := <-sent; err != nil {
		return err
	}
	for name, at := range documents {
		err := replaceKey(name, s.record, func() error {
			writes, err := readDocument(conn, name, at)
			for i := 0; i < len(writes) && err == nil; i++ {
				err = s.record(writes[i])
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return s.links(conn, unlinked)
}

// maxWholePayload is the size above which a value is sent in parts, like the large values of a
// snapshot. A node rejects a request that is too large for its memory.
const maxWholePayload = 4 << 20

// restoreRecords emits the records that replace a key of l's target with a DUMP payload.
func restoreRecords(key, payload string, expireAt int64, l *Loader, emit func([]string) error) error {
	if len(payload) > maxWholePayload && hasRedisEncoding(payload) {
		var sendErr error
		yield := func(args []string) error {
			sendErr = cmp.Or(sendErr, emit(args))
			return sendErr
		}
		err := replaceKey(key, yield, func() error {
			return restoreInParts(key, strings.NewReader(payload), expireAt, l.ReplacesKeys(), yield)
		})
		if err == nil || sendErr != nil {
			return sendErr
		}
		// The target may support a value that Cairn cannot decode.
	}
	return emit(restoreCommand(key, payload, expireAt))
}

// hasRedisEncoding reports whether rdb.Restore can read a payload. Redis and Valkey give different
// meanings to the newer kinds of values.
func hasRedisEncoding(payload string) bool {
	const lastSharedKind = 21
	return payload[0] <= lastSharedKind || rdb.Readable(payload, rdb.ServerVersion("redis", "99.0"))
}

func receive(conn *wire.Conn, key string) (wire.Value, error) {
	v, err := conn.Receive()
	if err == nil {
		err = v.Err()
	}
	if err != nil {
		err = fmt.Errorf("failed to read %s from the source: %w", quoted(key), err)
	}
	return v, err
}

// functions copies the function libraries.
func (s *scanner) functions(conn *wire.Conn) error {
	if s.Scope.IsPartial() {
		return nil
	}
	v, err := conn.Must("FUNCTION", "DUMP")
	if wire.IsReply(err, "") {
		// The command is denied, renamed or not supported. Only in the last case is the source
		// known to have no libraries.
		info, _ := conn.Info("memory")
		if n := info["number_of_libraries"]; n != "0" && (n != "" || !wire.IsReply(err, "ERR unknown")) {
			s.l.leftOut(fmt.Sprintf("function libraries, if the source has any (%v)", err), "")
		}
		return nil
	} else if err != nil {
		return err
	}
	libraries, err := rdb.LoadLibraries(nil, []byte(v.Text))
	if err != nil {
		return fmt.Errorf("FUNCTION DUMP: %w", err)
	}
	for _, code := range libraries {
		if err := s.emit("FUNCTION", "LOAD", "REPLACE", string(code)); err != nil {
			return err
		}
	}
	return nil
}
