package proxy

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// One SCAN ends early at either limit.
const (
	maxScanBytes = 4 << 20
	maxScanSteps = 256
)

// scanner is a SCAN in progress. A cursor encodes a slot and a hash, so it is valid on every node
// and on every proxy.
type scanner struct {
	cursor, end  uint64
	count        int64 // the keys that remain to be examined
	pattern, typ []byte
	typed        bool // TYPE was given; an empty type selects no key
	found        [][]byte
	// allFields is set once a node of 1.0.0-rc.1 or earlier has rejected the option FIELDS.
	allFields bool
}

func slotScanner(slot int, pattern []byte) *scanner {
	return &scanner{cursor: keys.Cursor(uint16(slot), 0), end: keys.Cursor(uint16(slot+1), 0), pattern: pattern}
}

// addMerged ends a step that has read several nodes at the cursor next. It adds each name once, and
// leaves those after next to the following step.
func (sc *scanner) addMerged(names [][]byte, next uint64) {
	names = slices.DeleteFunc(names, func(name []byte) bool { return keys.Cursor(keys.Slot(name), keys.Hash(name)) >= next })
	slices.SortFunc(names, bytes.Compare)
	sc.found, sc.cursor = append(sc.found, slices.CompactFunc(names, bytes.Equal)...), next
}

// errNeedsPlainScan means that the user's permissions restrict CAIRN.KEYS SCAN.
var errNeedsPlainScan = errors.New("CAIRN.KEYS SCAN is restricted")

func (s *session) scan(_ *route, args [][]byte) error {
	text := string(resp.CString(args[1]))
	digits, negative := strings.CutPrefix(text, "-")
	if !negative {
		digits = strings.TrimPrefix(text, "+")
	}
	cursor, err := strconv.ParseUint(digits, 10, 64)
	// No scan returns a foreign cursor, so continuing from one could skip keys.
	foreign := cursor >= keys.CursorEnd || negative && cursor > 1
	if err != nil && text != "" || foreign {
		return s.refuse(resp.ErrCursor)
	}
	sc := &scanner{cursor: cursor, count: 10, pattern: []byte("*")}
	atEnd := negative && cursor == 1         // Redis 7 takes -1 for the last position
	if !sc.parseOptions(args[2:]) || atEnd { // a node decides whether it is an error
		return s.rewrite(args, func(value) { s.out.WriteString("*2\r\n$1\r\n0\r\n*0\r\n") })
	}
	prefix := s.limitScan(sc)
	if err := s.advance(sc); err != nil {
		return err
	}
	if sc.cursor >= sc.end {
		sc.cursor = 0
	}
	writeHeader(s.out, '*', 2)
	writeBulk(s.out, strconv.AppendUint(nil, sc.cursor, 10))
	writeHeader(s.out, '*', int64(len(sc.found)))
	for _, name := range sc.found {
		writeBulk(s.out, name[len(prefix):])
	}
	return nil
}

// limitScan restricts a new scanner to the session's namespace, if any, and returns its prefix.
func (s *session) limitScan(sc *scanner) []byte {
	n := s.namespace
	if n == nil {
		sc.end = keys.CursorEnd
		return nil
	}
	sc.cursor, sc.end = max(sc.cursor, keys.Cursor(uint16(n.slot), 0)), keys.Cursor(uint16(n.slot+1), 0)
	sc.pattern = n.key(sc.pattern)
	return n.prefix
}

// advance examines about sc.count keys.
func (s *session) advance(sc *scanner) (err error) {
	limit := s.scratch.size + maxScanBytes
	for steps := 0; sc.cursor < sc.end && sc.count > 0 && steps < maxScanSteps && s.scratch.size < limit; steps++ {
		if s.plainScan {
			err = s.plainScanStep(sc)
		} else {
			o := &op{slot: sc.slot()}
			err = s.retry(o, func() error { return s.scanStep(sc, o) })
		}
		if errors.Is(err, errNeedsPlainScan) {
			s.plainScan = true
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (sc *scanner) parseOptions(args [][]byte) bool {
	for ; len(args) > 1; args = args[2:] {
		switch {
		case command.EqualFold(args[0], "match"):
			sc.pattern = args[1]
		case command.EqualFold(args[0], "type"):
			sc.typ, sc.typed = args[1], true
		case command.EqualFold(args[0], "count"):
			if sc.count, _ = resp.ParseInt(args[1]); sc.count < 1 {
				return false
			}
		default:
			return false
		}
	}
	return len(args) == 0
}

func (sc *scanner) slot() int {
	slot, _ := keys.ParseCursor(sc.cursor)
	return int(slot)
}

// fields returns how many fields of each key the scan needs: the name, and possibly the type.
func (sc *scanner) fields() int {
	if sc.typed {
		return 2
	}
	return 1
}

// scanStep advances with CAIRN.KEYS SCAN, for which the node checks that it serves the range.
func (s *session) scanStep(sc *scanner, o *op) error {
	source, err := s.survey(sc, o, sc.end)
	if err != nil {
		return err
	}
	steps := []map[string]value{source}
	if to := source["migrating-to"].text(); len(to) > 0 {
		more, err := s.surveyMigration(sc, o, wire.NodeAddr(string(to), o.link.addr), uint64(source["next"].int()))
		if steps = append(steps, more...); err != nil {
			return err
		}
	}
	next := sc.end
	var names [][]byte
	for _, step := range steps {
		next = min(next, uint64(step["next"].int()))
		sc.count -= step["examined"].int()
		for _, entry := range step["keys"].elements() {
			if e := entry.elements(); len(e) >= sc.fields() && (!sc.typed || bytes.EqualFold(e[1].text(), sc.typ)) {
				names = append(names, e[0].text())
			}
		}
	}
	switch {
	case next <= sc.cursor:
		return errMalformedReply
	case len(steps) > 1:
		sc.addMerged(names, next)
	default:
		sc.found, sc.cursor = append(sc.found, names...), next
	}
	return nil
}

// surveyMigration continues a step in a slot that is migrating key by key, whose source has been
// read. It reads the target, and then the source again, because a canceled migration moves the keys
// back. A key that moves in either direction is thus seen at least once.
func (s *session) surveyMigration(sc *scanner, source *op, targetAddr string, end uint64) ([]map[string]value, error) {
	importer := new(op)
	if err := s.aim(importer, wire.Hop{Addr: targetAddr}); err != nil {
		return nil, err
	}
	var steps []map[string]value
	if target, err := s.survey(sc, importer, end, "IMPORTING"); err == nil {
		steps = append(steps, target)
	} else if back, _ := redirection(importer.rejection, targetAddr); back.Addr != source.link.addr {
		return nil, err // otherwise the target is not importing
	}
	again, err := s.survey(sc, source, end)
	return append(steps, again), err
}

func (s *session) survey(sc *scanner, o *op, to uint64, options ...string) (map[string]value, error) {
	o.args = words("CAIRN.KEYS", "SCAN", strconv.FormatUint(sc.cursor, 10), strconv.FormatUint(to, 10),
		"COUNT", strconv.FormatInt(sc.count, 10), "MATCH")
	o.args = append(append(o.args, sc.pattern), words(options...)...)
	if !sc.allFields {
		o.args = append(o.args, words("FIELDS", strconv.Itoa(sc.fields()))...)
	}
	if err := s.attempt(o); err != nil {
		return nil, err
	}
	v, err := s.take(o)
	if err != nil {
		return nil, err
	}
	if !sc.allFields && bytes.HasPrefix(v, []byte("-"+resp.ErrSyntax)) {
		sc.allFields = true
		return s.survey(sc, o, to, options...)
	}
	fields := v.fields()
	if bytes.HasPrefix(v, []byte("-NOPERM")) || bytes.HasPrefix(v, []byte("-ERR unknown")) || fields["denied"].int() > 0 {
		return nil, errNeedsPlainScan
	}
	return fields, v.err()
}

// plainScanStep advances with SCAN. It asks all shards, because the topology does not show
// key-by-key migrations, the owner first and last (see surveyMigration). It stops at the end of the
// owner's range of slots.
func (s *session) plainScanStep(sc *scanner) error {
	args := append(words("SCAN", strconv.FormatUint(sc.cursor, 10), "COUNT", strconv.FormatInt(sc.count, 10), "MATCH"), sc.pattern)
	if sc.typed {
		args = append(args, []byte("TYPE"), sc.typ)
	}
	return s.withConfirmedView(func(v *view) error {
		owner, end := v.owner(sc.slot()), sc.slot()
		for end < keys.Slots && v.owner(end) == owner {
			end++
		}
		others := slices.DeleteFunc(v.primaries(), func(addr string) bool { return addr == owner })
		order := [][]string{{owner}, others, {owner}}
		if len(others) == 0 {
			order = order[:1]
		}
		limit := min(sc.end, keys.Cursor(uint16(end), 0))
		next := limit
		var names [][]byte
		for _, addrs := range order {
			replies, err := s.gather(s.scatter(addrs, args))
			if err != nil {
				return err
			}
			for _, reply := range replies {
				if cursor := uint64(reply.element(0).int()); cursor != 0 {
					next = min(next, cursor)
				}
				for _, name := range reply.element(1).elements() {
					names = append(names, name.text())
				}
			}
		}
		last, _ := keys.ParseCursor(next - 1)
		if err := cmp.Or(s.confirmTargets(v, sc.slot(), int(last)), s.confirm(v)); err != nil {
			return err
		}
		before := len(sc.found)
		sc.addMerged(names, next)
		if sc.count -= int64(len(sc.found) - before); next < limit {
			sc.count = 0
		}
		return nil
	})
}
