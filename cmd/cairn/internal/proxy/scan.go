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
	if err != nil && text != "" {
		return s.refuse(resp.ErrCursor)
	}
	sc := &scanner{cursor: cursor, count: 10, pattern: []byte("*")}
	if !sc.parseOptions(args[2:]) || cursor >= keys.CursorEnd || negative && cursor > 0 { // no node returns keys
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

// scanStep advances with CAIRN.KEYS SCAN, for which the node checks that it serves the range. In a
// key-by-key migration, keys move only from the source to the target, so reading them in that order
// misses none.
func (s *session) scanStep(sc *scanner, o *op) error {
	source, err := s.survey(sc, o, sc.end)
	if err != nil {
		return err
	}
	next, entries := source["next"].int(), source["keys"].elements()
	if to := source["migrating-to"].text(); len(to) > 0 {
		importer := new(op)
		if err := s.aim(importer, wire.Hop{Addr: wire.NodeAddr(string(to), o.link.addr)}); err != nil {
			return err
		}
		target, err := s.survey(sc, importer, uint64(next), "IMPORTING")
		if err == nil {
			next, entries = target["next"].int(), append(entries, target["keys"].elements()...)
			sc.count -= target["examined"].int()
		} else if back, _ := redirection(importer.rejection, importer.link.addr); back.Addr != o.link.addr {
			return err // otherwise the target is not importing yet
		}
	}
	if uint64(next) <= sc.cursor {
		return errMalformedReply
	}
	for _, entry := range entries {
		if e := entry.elements(); len(e) > 1 && (!sc.typed || bytes.EqualFold(e[1].text(), sc.typ)) {
			sc.found = append(sc.found, e[0].text())
		}
	}
	sc.cursor, sc.count = uint64(next), sc.count-source["examined"].int()
	return nil
}

func (s *session) survey(sc *scanner, o *op, to uint64, options ...string) (map[string]value, error) {
	o.args = words("CAIRN.KEYS", "SCAN", strconv.FormatUint(sc.cursor, 10), strconv.FormatUint(to, 10),
		"COUNT", strconv.FormatInt(sc.count, 10), "MATCH")
	o.args = append(append(o.args, sc.pattern), words(options...)...)
	if err := s.attempt(o); err != nil {
		return nil, err
	}
	v, err := s.take(o)
	if err != nil {
		return nil, err
	}
	fields := v.fields()
	if bytes.HasPrefix(v, []byte("-NOPERM")) || bytes.HasPrefix(v, []byte("-ERR unknown")) || fields["denied"].int() > 0 {
		return nil, errNeedsPlainScan
	}
	return fields, v.err()
}

// plainScanStep advances with SCAN. It asks all shards, because the topology does not show
// key-by-key migrations, and the owners first. It stops at the end of the owner's range of slots.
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
		replies, err := s.gather(s.scatter([]string{owner}, args))
		if err != nil {
			return err
		}
		others := slices.DeleteFunc(v.primaries(), func(addr string) bool { return addr == owner })
		imported, err := s.gather(s.scatter(others, args))
		if err = cmp.Or(err, s.confirm(v)); err != nil {
			return err
		}
		replies = append(replies, imported...)
		limit := keys.Cursor(uint16(end), 0)
		sc.cursor = limit
		for _, reply := range replies {
			if next := uint64(reply.element(0).int()); next != 0 && next < sc.cursor {
				sc.cursor, sc.count = next, 0
			}
			for _, name := range reply.element(1).elements() {
				if int(keys.Slot(name.text())) < end {
					sc.found = append(sc.found, name.text())
					sc.count--
				}
			}
		}
		return nil
	})
}
