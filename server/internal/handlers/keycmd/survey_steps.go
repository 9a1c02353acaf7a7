package keycmd

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/resp"
)

const surveyFlags = command.ReadOnly | command.Slow | command.NoScript | command.NoMulti | command.NoTouch

var surveyCommands = []*command.Command{{
	Name: "cairn.keys", Arity: -2, Group: "generic", Since: "1.0.0", Complexity: "Depends on subcommand.",
	Summary: "Examines keys in bounded steps. Used internally by cairn keys and cairn export.",
	Sub: []*command.Command{
		{
			Name: "cairn.keys|definitions", Arity: 2, Flags: surveyFlags, Run: surveyDefinitions,
			Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the size of all indexes' definitions and dictionaries", Categories: []string{"keyspace"},
			Summary: "Reports whether the node has function libraries, and lists its spelling dictionaries.",
			Tips:    []string{"nondeterministic_output"},
		},
		{
			Name: "cairn.keys|scan", Arity: -4, Flags: surveyFlags, Run: surveyScan, ScanMemory: longScanMemory,
			Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the count", Categories: []string{"keyspace"},
			Summary: "Returns the name, type, expiry time and size of the keys between two SCAN cursors.",
			Args:    stepArgs(arg.Token("payloads", "PAYLOADS").Opt(), arg.Integer("fields").After("FIELDS").Opt()),
			Tips:    []string{"nondeterministic_output"},
		},
		{
			Name: "cairn.keys|slots", Arity: 2, Flags: surveyFlags, Run: surveySlots,
			Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the number of slots", Categories: []string{"keyspace"},
			Summary: "Returns the number of keys and bytes in each of the node's slots.",
			Tips:    []string{"nondeterministic_output"},
		},
		{
			Name: "cairn.keys|snapshot", Arity: -6, Flags: surveyFlags&^command.Slow | command.Unlocked, Run: snapshot,
			Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the number of keys and of the elements of the matching ones", Categories: []string{"keyspace"},
			Summary: "Takes over the connection, and sends the matching keys of a snapshot.",
			Args:    []arg.Doc{arg.Pattern("pattern"), arg.Integer("slot"), arg.String("types"), arg.Integer("rate"), {Name: "db", Type: "integer", Optional: true, Multiple: true}},
			Tips:    []string{"nondeterministic_output"},
		},
		{
			Name: "cairn.keys|usage", Arity: -4, Flags: surveyFlags, Run: surveyUsage, ScanMemory: longScanMemory,
			Group: "generic", Since: "1.0.0", Complexity: "O(N) where N is the count", Categories: []string{"keyspace"},
			Summary: "Returns the count and size of the keys between two SCAN cursors, grouped by prefix.",
			Args: stepArgs(arg.String("prefix").After("PREFIX").Opt(), arg.String("separator").After("SEPARATOR").Opt(),
				arg.Integer("depth").After("DEPTH").Opt(), arg.Token("largeonly", "LARGEONLY").Opt(), arg.Token("skip", "SKIP").Opt()),
			Tips: []string{"nondeterministic_output"},
		},
	},
}}

func stepArgs(more ...arg.Doc) []arg.Doc {
	return append([]arg.Doc{
		arg.Integer("from"), arg.Integer("to"),
		arg.Pattern("pattern").After("MATCH").Opt(), arg.Integer("count").After("COUNT").Opt(),
		arg.Token("importing", "IMPORTING").Opt(), arg.Token("deletable", "DELETABLE").Opt(),
	}, more...)
}

// The fields of a key in a reply, numbered from 1.
const (
	nameField = iota + 1
	typeField
	expiryField
	bytesField
	extraField
	keyFields = extraField
)

// keyList buffers keys for a reply, each as an array of its fields.
type keyList struct {
	out resp.Writer
	n   int
}

// add adds a key with its first n fields.
func (l *keyList) add(k *engine.SurveyedKey, n int, extra []byte) {
	l.n++
	l.out.Array(n)
	l.out.Bulk(k.Name)
	if n >= typeField {
		l.out.BulkString(types.TypeName(k.Record.Type))
	}
	if n >= expiryField {
		l.out.Int(k.Record.ExpireAt)
	}
	if n >= bytesField {
		l.out.Int(k.Bytes)
	}
	if n >= extraField {
		l.out.Bulk(extra)
	}
}

func (l *keyList) writeField(out *resp.Writer, name string) {
	out.BulkString(name)
	out.Array(l.n)
	out.Raw(l.out.Buf)
}

// surveyScan implements CAIRN.KEYS SCAN. With PAYLOADS, a key's extra element is its DUMP payload,
// or empty if the value is stored in sub-keys. FIELDS n limits the reply to the first n fields of
// each key, which may save reading its value.
func surveyScan(c *command.Ctx) {
	s, ok := parseStep(c, "payloads", "fields")
	if !ok {
		return
	}
	s.Need = s.scanNeed()
	s.Background = s.deletable // a bulk deletion is less urgent than other requests
	found := keyList{out: resp.Writer{Meter: c.Txn}}
	var payload []byte
	var failure error
	var match func(name []byte) bool
	if s.pattern != nil {
		match, s.Prefix = s.pattern.Match, s.pattern.LiteralPrefix()
	}
	ok = s.run(match, func(k *engine.SurveyedKey) {
		if !s.selects(k) {
			return
		}
		var err error
		if payload = payload[:0]; s.payloads && k.Record.ID == 0 {
			c.Txn.ReadSurveyed(k, func() { payload, err = rdb.Dump(payload, c.Txn, k.Key, k.Record, c.MaxString()) })
		}
		if err == nil {
			found.add(k, s.fields, payload)
		} else if !errors.Is(err, rdb.ErrAllExpired) {
			failure = err
		}
	})
	switch {
	case !ok:
	case failure != nil:
		c.Fail(failure)
	default:
		s.beginReply(1)
		found.writeField(&c.Out, "keys")
	}
}

func (s *step) scanNeed() engine.Need {
	switch {
	case s.payloads:
		return engine.NeedValue
	case s.fields == nameField:
		return engine.NeedExistence
	case s.fields == typeField:
		return engine.NeedSize
	}
	return engine.NeedExpiry
}

const (
	// largeKeyBytes is the size at or above which USAGE lists a key individually instead of adding
	// it to a sum, so that the client need not extrapolate from it.
	largeKeyBytes = 16 << 10
	// maxPrefixBytes limits how many bytes a group's prefix may add to the requested prefix.
	maxPrefixBytes = 256
	maxExamples    = 5
)

// keySum is the total of some keys. squares sums their squared sizes, for the sampling variance.
type keySum struct{ keys, bytes, squares, persistentKeys, persistentBytes int64 }

func (t *keySum) add(k *engine.SurveyedKey) {
	t.keys++
	t.bytes += k.Bytes
	t.squares += k.Bytes * k.Bytes
	if !k.Expires {
		t.persistentKeys++
		t.persistentBytes += k.Bytes
	}
}

func (t *keySum) write(out *resp.Writer, prefix string) {
	out.Array(6)
	out.BulkString(prefix)
	for _, n := range [...]int64{t.keys, t.bytes, t.squares, t.persistentKeys, t.persistentBytes} {
		out.Int(n)
	}
}

// groupOf returns the part of name after the requested prefix, up to its last separator within the
// requested depth.
func (s *step) groupOf(name []byte) []byte {
	rest := name[len(s.prefix):]
	rest = rest[:min(len(rest), maxPrefixBytes)]
	end := 0
	for range s.depth {
		at := bytes.Index(rest[end:], s.separator)
		if at < 0 {
			break
		}
		end += at + len(s.separator)
	}
	return rest[:end]
}

// surveyUsage implements CAIRN.KEYS USAGE. The fields small and large-bytes cover all examined keys,
// so that the client can compare them with a slot's counters. The others cover the selected keys. A
// large key's extra element is its group. With SKIP, the other keys need not be examined, and the
// fields small and large-bytes are meaningless.
func surveyUsage(c *command.Ctx) {
	s, ok := parseStep(c, "prefix", "separator", "depth", "largeonly", "skip")
	if !ok {
		return
	}
	var small keySum
	var largeBytes int64
	var large, examples keyList
	var failure error
	list := func(l *keyList, k *engine.SurveyedKey, extra []byte) {
		failure = cmp.Or(failure, c.Txn.ReadExpiry(k))
		l.add(k, keyFields, extra)
	}
	groups := map[string]*keySum{}
	s.Need = engine.NeedSize
	var match func(name []byte) bool
	if s.skip {
		s.Prefix, s.Background = string(s.prefix), s.deletable
		if s.pattern != nil && len(s.pattern.LiteralPrefix()) > len(s.prefix) {
			s.Prefix = s.pattern.LiteralPrefix()
		}
		match = func(name []byte) bool {
			return bytes.HasPrefix(name, s.prefix) && (s.pattern == nil || s.pattern.Match(name))
		}
	}
	ok = s.run(match, func(k *engine.SurveyedKey) {
		isLarge := k.Bytes >= largeKeyBytes
		if isLarge {
			largeBytes += k.Bytes
		} else {
			small.add(k)
		}
		if s.largeOnly && !isLarge || !bytes.HasPrefix(k.Name, s.prefix) || !s.selects(k) {
			return
		}
		if examples.n < maxExamples {
			list(&examples, k, nil)
		}
		group := s.groupOf(k.Name)
		if isLarge {
			list(&large, k, group)
			return
		}
		sum := groups[string(group)]
		if sum == nil {
			sum = new(keySum)
			groups[string(group)] = sum
		}
		sum.add(k)
	})
	if !ok || !c.Succeeded(failure) {
		return
	}
	s.beginReply(5)
	c.Out.BulkString("small")
	small.write(&c.Out, "")
	intField(&c.Out, "large-bytes", largeBytes)
	large.writeField(&c.Out, "large")
	examples.writeField(&c.Out, "examples")
	writeGroups(&c.Out, groups)
}

func writeGroups(out *resp.Writer, groups map[string]*keySum) {
	out.BulkString("groups")
	out.Array(len(groups))
	for _, group := range slices.Sorted(maps.Keys(groups)) {
		groups[group].write(out, group)
	}
}
