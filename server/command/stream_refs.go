package command

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
)

// parseReferences parses args[i] as KEEPREF, DELREF or ACKED, which say what deleting an entry
// means to consumer groups. unset is true if none of these words came before.
func parseReferences(c *Ctx, i int, unset bool) (r types.References, ok bool) {
	switch {
	case !unset:
	case c.is(i, "keepref"):
		return types.KeepReferences, true
	case c.is(i, "delref"):
		return types.DropReferences, true
	case c.is(i, "acked"):
		return types.OnlyAcknowledged, true
	}
	return 0, false
}

// idBlock are the ids of IDS numids id [id ...].
type idBlock struct {
	ids    []types.StreamID
	number string // the error for a number that is none
	few    string // the error for fewer ids than that
}

// parse parses the ids behind the word IDS at args[i], and returns the index of the last.
func (b *idBlock) parse(c *Ctx, i int) (last int, ok bool) {
	n, ok := types.ParseInt(c.Args[i+1])
	if !ok || n <= 0 {
		c.Out.Error(b.number)
		return 0, false
	}
	if n > int64(len(c.Args)-i-2) {
		c.Out.Error(b.few)
		return 0, false
	}
	b.ids = make([]types.StreamID, n)
	for k := range b.ids {
		if b.ids[k], ok = streamID(c, i+2+k); !ok {
			return 0, false
		}
	}
	return i + 1 + int(n), true
}

// parseDeletion parses the arguments of XDELEX and XACKDEL from args[from] on.
func parseDeletion(c *Ctx, from int) (ids []types.StreamID, references types.References, ok bool) {
	b := idBlock{number: "ERR Number of IDs must be a positive integer", few: "ERR The `numids` parameter must match the number of arguments"}
	unset := true
	for i := from; i < len(c.Args); i++ {
		if r, known := parseReferences(c, i, unset); known {
			references, unset = r, false
			continue
		}
		if !c.is(i, "ids") || i+1 == len(c.Args) || b.ids != nil {
			b.ids = nil
			break
		}
		if i, ok = b.parse(c, i); !ok {
			return nil, 0, false
		}
	}
	if b.ids == nil {
		c.syntaxError()
		return nil, 0, false
	}
	return b.ids, references, true
}

func xdelex(c *Ctx) {
	if ids, references, ok := parseDeletion(c, 2); ok {
		deleteEntries(c, ids, func(s *types.Stream, fn func(types.Outcome)) error {
			return s.DeleteReferenced(ids, references, fn)
		})
	}
}

func xackdel(c *Ctx) {
	if ids, references, ok := parseDeletion(c, 3); ok {
		deleteEntries(c, ids, func(s *types.Stream, fn func(types.Outcome)) error {
			return s.AcknowledgeAndDelete(c.Args[2], ids, references, fn)
		})
	}
}

// deleteEntries answers with what run tells of each id.
func deleteEntries(c *Ctx, ids []types.StreamID, run func(s *types.Stream, fn func(types.Outcome)) error) {
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	at := len(c.Out.Buf)
	c.Out.Array(len(ids))
	if !s.Exists() {
		for range ids {
			c.Out.Int(int64(types.Missing))
		}
		return
	}
	before := s.Len()
	err := run(s, func(o types.Outcome) { c.Out.Int(int64(o)) })
	if err != nil {
		c.failAt(at, err)
		return
	}
	if s.Len() < before {
		c.event(engine.EventStream, "xdel", 1)
	}
}
