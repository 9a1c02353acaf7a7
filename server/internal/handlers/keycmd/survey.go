package keycmd

import (
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/resp"
)

// CAIRN.KEYS SCAN and USAGE each run one bounded step over a range of SCAN cursors. The node keeps
// no state, and keys have the same order on all nodes, so a client can continue on whichever node
// serves the next cursor.
//
// A step takes no locks. It checks that this node serves the range before and after reading it,
// which suffices because a node drops a slot's keys only after its view has changed.

const (
	defaultStepKeys = 1000
	maxStepKeys     = 10_000
	maxStepBytes    = 2 << 20
	maxDepth        = 16
)

// step is a request of CAIRN.KEYS SCAN or USAGE.
type step struct {
	c *command.Ctx
	engine.SurveyRange
	pattern   *glob.Pattern // nil matches all keys
	importing bool          // read a slot that this node is importing key by key
	deletable bool          // select the keys that the user may delete instead of read
	// The options of SCAN.
	payloads bool
	fields   int
	// The options of USAGE.
	prefix, separator []byte
	depth             int
	largeOnly, skip   bool

	allowed func(key []byte) bool

	next             uint64
	examined, denied int64
	migratingTo      string
}

// parseStep parses a request that accepts the given options in addition to the common ones. If it
// fails, it has replied.
func parseStep(c *command.Ctx, options ...string) (*step, bool) {
	s := &step{c: c, separator: []byte(":"), depth: 1, fields: keyFields}
	s.DB, s.MaxKeys, s.MaxBytes = c.Node.Store.DB(c.DB), defaultStepKeys, maxStepBytes
	from, ok := c.IntArgInRange(2, 0, int64(keys.CursorEnd)-1, resp.ErrCursor)
	if !ok {
		return nil, false
	}
	to, ok := c.IntArgInRange(3, from+1, int64(keys.CursorEnd), resp.ErrCursor)
	if !ok {
		return nil, false
	}
	s.From, s.To = uint64(from), uint64(to)
	options = append(options, "match", "count", "importing", "deletable")
	for i := 4; i < len(c.Args); i++ {
		at := slices.IndexFunc(options, func(name string) bool { return c.ArgIs(i, name) })
		if at < 0 {
			c.SyntaxError()
			return nil, false
		}
		if s.setFlag(options[at]) {
			continue
		}
		if i++; i == len(c.Args) {
			c.SyntaxError()
			return nil, false
		}
		if !s.setValue(options[at], i) {
			return nil, false
		}
	}
	return s, s.authorize()
}

// setFlag enables the named option if it takes no value, and reports whether it did.
func (s *step) setFlag(name string) bool {
	switch name {
	case "importing":
		s.importing = true
	case "deletable":
		s.deletable = true
	case "payloads":
		s.payloads = true
	case "largeonly":
		s.largeOnly = true
	case "skip":
		s.skip = true
	default:
		return false
	}
	return true
}

// setValue sets an option to argument i, or replies with an error.
func (s *step) setValue(name string, i int) bool {
	switch value := s.c.Args[i]; name {
	case "match":
		if s.pattern = nil; !glob.MatchAll(value) {
			pattern := glob.Compile(string(value))
			s.pattern = &pattern
		}
	case "prefix":
		s.prefix = value
	case "separator":
		if s.separator = value; len(value) == 0 {
			s.c.Out.Error("ERR SEPARATOR must not be empty")
			return false
		}
	case "count":
		n, ok := s.c.IntArgAtLeast(i, 1, "ERR COUNT must be positive")
		s.MaxKeys = int(min(n, maxStepKeys))
		return ok
	case "fields":
		n, ok := s.c.IntArgInRange(i, 1, keyFields, fmt.Sprintf("ERR FIELDS must be between 1 and %d", keyFields))
		s.fields = int(n)
		return ok
	case "depth":
		n, ok := s.c.IntArgInRange(i, 0, maxDepth, fmt.Sprintf("ERR DEPTH must be between 0 and %d", maxDepth))
		s.depth = int(n)
		return ok
	}
	return true
}

// authorize limits the step to what the user could do with SCAN, and with UNLINK or DUMP.
func (s *step) authorize() bool {
	var refusal string
	s.allowed, refusal = s.c.KeyFilter("scan", false)
	switch {
	case refusal != "":
	case s.payloads && s.deletable:
		refusal = "ERR PAYLOADS and DELETABLE options are not compatible"
	case s.payloads:
		s.allowed, refusal = s.c.KeyFilter("dump", false)
	case s.deletable:
		s.allowed, refusal = s.c.KeyFilter("unlink", true)
	}
	if refusal != "" {
		s.c.Out.Error(refusal)
	}
	return refusal == ""
}

// selects reports whether a key belongs in the reply.
func (s *step) selects(k *engine.SurveyedKey) bool {
	if k.Expired || s.pattern != nil && !s.pattern.Match(k.Name) {
		return false
	}
	if !s.allowed(k.Name) {
		s.denied++
		return false
	}
	return true
}

// run calls fn for each key of the step, selected or not, unless match is set and rejects its name.
// If it fails, it has replied.
func (s *step) run(match func(name []byte) bool, fn func(*engine.SurveyedKey)) bool {
	c := s.c
	var refusal string
	if s.To, s.migratingTo, refusal = s.route(); refusal != "" {
		c.Out.Error(refusal)
		return false
	}
	next, examined, err := c.Txn.SurveyMatching(s.SurveyRange, match, fn)
	if err != nil {
		c.Fail(err)
		return false
	}
	s.next, s.examined = next, int64(examined)
	if to, target, refusal := s.route(); refusal != "" || to < s.next || target != s.migratingTo {
		c.Out.Error(resp.ErrSlotMoving)
		return false
	}
	return true
}

// route returns the end of the part of the range that this node can serve. A slot that is being
// migrated key by key gets a separate step, because the client must also read it on the target.
func (s *step) route() (to uint64, migratingTo, refusal string) {
	c, view := s.c, s.c.Node.View()
	if !view.Enabled() {
		return s.To, "", ""
	}
	slot, _ := keys.ParseCursor(s.From)
	slotEnd := keys.Cursor(slot+1, 0)
	switch owner := view.Owner(slot); {
	case owner == nil:
		return 0, "", resp.ErrSlotUnserved
	case !view.Owns(slot) && (!s.importing || !view.Importing(slot)):
		return 0, "", fmt.Sprintf("MOVED %d %s", slot, owner.Endpoint(c.Secure))
	case !c.Node.ServesReads(view):
		return 0, "", resp.ErrClusterDown
	case c.Node.Store.IsImporting(slot):
		return 0, "", resp.ErrSlotMoving
	case s.importing:
		return min(s.To, slotEnd), "", ""
	case view.Migrating(slot) != nil:
		return min(s.To, slotEnd), view.Migrating(slot).Endpoint(c.Secure), ""
	}
	for slot++; keys.Cursor(slot, 0) < s.To; slot++ {
		if !view.Owns(slot) || view.Migrating(slot) != nil || c.Node.Store.IsImporting(slot) {
			break
		}
	}
	return min(s.To, keys.Cursor(slot, 0)), "", ""
}

// history identifies the node's sequence of writes to the session's database. It changes with any
// event that can undo an acknowledged write: a restart, a failover or SWAPDB.
func history(c *command.Ctx) string {
	return fmt.Sprintf("%s-%s-%d", c.Node.RunID, c.Node.Replication.Status().ID, c.Node.Store.DB(c.DB))
}

// beginReply writes the fields that all steps have. The caller adds more fields.
func (s *step) beginReply(more int) {
	out := &s.c.Out
	out.Map(5 + more)
	intField(out, "next", int64(s.next))
	intField(out, "examined", s.examined)
	intField(out, "denied", s.denied)
	out.BulkString("history")
	out.BulkString(history(s.c))
	out.BulkString("migrating-to")
	out.BulkString(s.migratingTo)
}

func intField(out *resp.Writer, name string, n int64) {
	out.BulkString(name)
	out.Int(n)
}

// surveySlots implements CAIRN.KEYS SLOTS. It includes slots that are being imported key by key,
// so that the replies of all primaries add up to the cluster's totals.
func surveySlots(c *command.Ctx) {
	view, db := c.Node.View(), c.Node.Store.DB(c.DB)
	if !c.Node.ServesReads(view) {
		c.Out.Error(resp.ErrClusterDown)
		return
	}
	var owned int64
	var counts []int64
	for slot := range uint16(keys.Slots) {
		if view.Owns(slot) {
			owned++
		} else if !view.Importing(slot) {
			continue
		}
		if n := c.Node.Store.SlotDBCounts(slot, db); n.Keys > 0 {
			counts = append(counts, int64(slot), n.Keys, n.Bytes)
		}
	}
	c.Out.Map(4)
	intField(&c.Out, "owned", owned)
	intField(&c.Out, "replicas", int64(len(c.Node.Replication.Status().Replicas)))
	c.Out.BulkString("history")
	c.Out.BulkString(history(c))
	c.Out.BulkString("counts")
	c.Out.Array(len(counts))
	for _, n := range counts {
		c.Out.Int(n)
	}
}
