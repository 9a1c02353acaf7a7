package streamcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
)

// parseReferences parses args[i] as KEEPREF, DELREF or ACKED, which specify how deleting an entry
// affects consumer groups. unset is true if none of these options came earlier.
func parseReferences(c *command.Ctx, i int, unset bool) (r types.References, ok bool) {
	switch {
	case !unset:
	case c.ArgIs(i, "keepref"):
		return types.KeepReferences, true
	case c.ArgIs(i, "delref"):
		return types.DropReferences, true
	case c.ArgIs(i, "acked"):
		return types.OnlyAcknowledged, true
	}
	return 0, false
}

// idBlock describes the arguments IDS numids id [id ...].
type idBlock struct {
	first, count int    // the index of the first ID among the arguments, and their number
	max          int64  // the greatest valid count
	number       string // the error for an invalid count
	few          string // the error for too few IDs
}

// parse parses the count after the keyword IDS at args[i], and returns the index of the last ID.
func (b *idBlock) parse(c *command.Ctx, i int) (last int, ok bool) {
	n, ok := types.ParseInt(c.Args[i+1])
	if !ok || n <= 0 || n > b.max {
		c.Out.Error(b.number)
		return 0, false
	}
	if n > int64(len(c.Args)-i-2) {
		c.Out.Error(b.few)
		return 0, false
	}
	b.first, b.count = i+2, int(n)
	return i + 1 + b.count, true
}

// ids parses the IDs. Redis does so only after all options.
func (b *idBlock) ids(c *command.Ctx) (ids []types.StreamID, ok bool) {
	ids = make([]types.StreamID, b.count)
	for k := range ids {
		if ids[k], ok = streamID(c, b.first+k); !ok {
			return nil, false
		}
	}
	return ids, true
}

// parseDeletion parses the arguments of XDELEX and XACKDEL from args[from] on.
func parseDeletion(c *command.Ctx, from int) (b idBlock, references types.References, ok bool) {
	b = idBlock{max: math.MaxInt64, number: "ERR Number of IDs must be a positive integer", few: "ERR The `numids` parameter must match the number of arguments"}
	unset := true
	for i := from; i < len(c.Args); i++ {
		if r, known := parseReferences(c, i, unset); known {
			references, unset = r, false
			continue
		}
		if !c.ArgIs(i, "ids") || i+1 == len(c.Args) || b.count > 0 {
			b.count = 0
			break
		}
		if i, ok = b.parse(c, i); !ok {
			return b, 0, false
		}
	}
	if b.count == 0 {
		c.SyntaxError()
		return b, 0, false
	}
	return b, references, true
}

func xdelex(c *command.Ctx) {
	if c.Follows(config.Redis8) {
		deleteEntries(c, 2, nil, deleteAsRedis8)
	} else {
		deleteEntries(c, 2, nil, (*types.Stream).DeleteReferenced)
	}
}

// deleteAsRedis8 is like DeleteReferenced, but ACKED also reports a missing entry as referenced if
// a group has not acknowledged its ID.
func deleteAsRedis8(s *types.Stream, ids []types.StreamID, references types.References, fn func(types.Outcome)) error {
	outcomes := make([]types.Outcome, 0, len(ids))
	err := s.DeleteReferenced(ids, references, func(o types.Outcome) { outcomes = append(outcomes, o) })
	var groupErr error
	if err == nil && references == types.OnlyAcknowledged && slices.Contains(outcomes, types.Missing) {
		err = s.EachGroup(func(g *types.Group) bool {
			groupErr = markUnacknowledged(g, ids, outcomes)
			return groupErr == nil
		})
	}
	for _, o := range outcomes {
		fn(o)
	}
	return cmp.Or(err, groupErr)
}

func markUnacknowledged(g *types.Group, ids []types.StreamID, outcomes []types.Outcome) (err error) {
	for i := 0; i < len(ids) && err == nil; i++ {
		switch {
		case outcomes[i] != types.Missing:
		case ids[i].Compare(g.LastID) > 0:
			outcomes[i] = types.Referenced
		default:
			err = g.EachPending(nil, ids[i], ids[i], false, func(types.PendingEntry, *types.Consumer) bool {
				outcomes[i] = types.Referenced
				return false
			})
		}
	}
	return err
}

func xackdel(c *command.Ctx) {
	group := c.Args[2]
	deleteEntries(c, 3, group, func(s *types.Stream, ids []types.StreamID, references types.References, fn func(types.Outcome)) error {
		return s.AcknowledgeAndDelete(group, ids, references, fn)
	})
}

// deleteEntries parses args[from:] and replies with the outcome that run reports for each ID. If
// the stream does not exist, or the group if it is not nil, all IDs are missing, even malformed
// ones.
func deleteEntries(c *command.Ctx, from int, group []byte, run func(*types.Stream, []types.StreamID, types.References, func(types.Outcome)) error) {
	s, ok := openStream(c, 1)
	if !ok {
		return
	}
	block, references, ok := parseDeletion(c, from)
	if !ok {
		return
	}
	found := s.Exists()
	if found && group != nil {
		g, err := s.Group(group)
		if err != nil {
			c.Fail(err)
			return
		}
		found = g != nil
	}
	if !found {
		c.Out.Array(block.count)
		for range block.count {
			c.Out.Int(int64(types.Missing))
		}
		return
	}
	ids, ok := block.ids(c)
	if !ok {
		return
	}
	at := len(c.Out.Buf)
	c.Out.Array(len(ids))
	before := s.Len()
	err := run(s, ids, references, func(o types.Outcome) { c.Out.Int(int64(o)) })
	if err != nil {
		c.FailAt(at, err)
		return
	}
	if s.Len() < before {
		c.Emit(engine.EventStream, "xdel", 1)
	}
}
