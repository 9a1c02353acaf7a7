package setcmd

import (
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/handlers/collection"
	"github.com/cairndb/cairn/server/internal/handlers/expiry"
)

// This file implements set member expiration, as in Redis 8.12.

var setExpiryCommands = []*command.Command{
	{
		Name: "saddex", Arity: -5, Flags: command.Write | command.DenyOOM | command.Fast, Run: saddex, Long: firstExpiryLong,
		Group: "set", Since: "8.12.0", Complexity: membersComplexity,
		Categories: []string{"set"},
		Summary:    "Adds members to a set and sets their expiry.",
		Keys:       []command.KeySpec{{Flags: []string{"RW", "update"}, BeginIndex: 1, Step: 1}},
		Args: []arg.Doc{
			arg.Key("key", 0),
			arg.OneOf("condition", arg.Token("mnx", "MNX"), arg.Token("mxx", "MXX")).Opt(),
			expiry.OptionArg(arg.Token("keepttl", "KEEPTTL")),
			membersArg,
		},
	},
	memberRows.Expiry("sexpire", "Sets the TTL of set members in seconds.", sexpire, arg.Integer("seconds")),
	memberRows.Expiry("sexpireat", "Sets the expiry of set members to a Unix time in seconds.", sexpireat, arg.UnixTime("unix-time-seconds")),
	memberRows.Time("sexpiretime", "Returns the expiry of set members as Unix times in seconds.", sexpiretime),
	memberRows.Persist("spersist", "Removes the expiry of set members.", spersist),
	memberRows.Expiry("spexpire", "Sets the TTL of set members in milliseconds.", spexpire, arg.Integer("milliseconds")),
	memberRows.Expiry("spexpireat", "Sets the expiry of set members to a Unix time in milliseconds.", spexpireat, arg.UnixTime("unix-time-milliseconds")),
	memberRows.Time("spexpiretime", "Returns the expiry of set members as Unix times in milliseconds.", spexpiretime),
	memberRows.Time("spttl", "Returns the remaining TTL of set members in milliseconds.", spttl, "nondeterministic_output"),
	memberRows.Time("sttl", "Returns the remaining TTL of set members in seconds.", sttl, "nondeterministic_output"),
}

const (
	membersGiven      = "O(N) where N is the number of members given"
	membersComplexity = membersGiven + ". Setting the first expiry in a set processes all its members"
)

var membersArg = arg.Block("members", arg.Integer("nummembers"), arg.String("member").Many()).After("MEMBERS")

var memberRows = expiry.Rows{Group: "set", Since: "8.12.0", Read: membersGiven, Expire: membersComplexity, Long: firstExpiryLong, Elements: membersArg}

// firstExpiryLong is Long for requests that may give a set its first member with an expiry.
func firstExpiryLong(_ [][]byte, rec engine.Record) bool { return !rec.Timed }

var memberWords = expiry.Words{
	Keyword: "members",
	Missing: "ERR Mandatory argument MEMBERS is missing or not at the right position",
	Count:   "ERR Number of members must be a positive integer",
	Match:   "ERR The `nummembers` parameter must match the number of arguments",
	Class:   engine.EventSet,
	Deleted: "srem",
}

var (
	sexpireMembers = expiry.ElementList{Keyword: "members", Width: 1, MinArgs: 2,
		BadCount: "ERR Parameter `numMembers` should be greater than 0", TooShort: "ERR MEMBERS requires at least nummembers and one member argument"}
	saddexMembers = expiry.ElementList{Keyword: "members", Width: 1, MinArgs: 2, BadCount: "ERR invalid number of members"}
)

func sexpire(c *command.Ctx)    { expireMembers(c, expiry.InSeconds) }
func spexpire(c *command.Ctx)   { expireMembers(c, expiry.InMillis) }
func sexpireat(c *command.Ctx)  { expireMembers(c, expiry.AtSeconds) }
func spexpireat(c *command.Ctx) { expireMembers(c, expiry.AtMillis) }

func expireMembers(c *command.Ctx, unit expiry.Unit) {
	s, ok := openSet(c, 1)
	if !ok {
		return
	}
	if o, ok := expiry.ParseArgs(c, unit, &sexpireMembers); ok {
		expiry.ChangeElements(c, s, &memberWords, "sexpire", o.Names, func(m []byte) (types.FieldResult, error) { return s.SetExpiry(m, o.At, o.Cond) })
	}
}

func spersist(c *command.Ctx) {
	s, ok := openSet(c, 1)
	if !ok {
		return
	}
	if members, ok := expiry.ParseNames(c, 2, &memberWords); ok {
		expiry.ChangeElements(c, s, &memberWords, "spersist", members, s.Persist)
	}
}

func sttl(c *command.Ctx)         { memberTimes(c, 1000, false) }
func spttl(c *command.Ctx)        { memberTimes(c, 1, false) }
func sexpiretime(c *command.Ctx)  { memberTimes(c, 1000, true) }
func spexpiretime(c *command.Ctx) { memberTimes(c, 1, true) }

func memberTimes(c *command.Ctx, unit int64, absolute bool) {
	if s, ok := openSet(c, 1); ok {
		expiry.ReplyTimes(c, s, &memberWords, unit, absolute)
	}
}

// saddexOptions are the arguments of SADDEX.
type saddexOptions struct {
	expiry.Option // its flag is KEEPTTL
	expiry.ExistenceOption
	members [][]byte
}

func parseSaddex(c *command.Ctx) (o saddexOptions, ok bool) {
	o.members, ok = saddexMembers.Parse(c, 2, func(i int) (next int, known bool) {
		if next, known = o.Option.Parse(c, i, "keepttl"); known {
			return next, true
		}
		return o.ExistenceOption.Parse(c, i, "mxx", "mnx")
	})
	return o, ok
}

func saddex(c *command.Ctx) {
	o, ok := parseSaddex(c)
	if !ok {
		return
	}
	s, ok := openSet(c, 1)
	if !ok {
		return
	}
	if o.IfAll || o.IfNone {
		for _, m := range o.members {
			has, err := s.Has(m)
			if err != nil {
				c.Fail(err)
				return
			}
			if has != o.IfAll {
				c.Out.Int(0)
				return
			}
		}
	}
	if o.Expires && o.At <= c.Txn.ExpiryNow() { // add nothing, and remove existing members
		existed := s.Exists()
		n, err := s.Remove(o.members)
		c.EmitRemovalN(engine.EventSet, "srem", n, existed, s.Exists())
		c.ReplyInt(1, err)
		return
	}
	done, err := s.AddWithExpiry(o.members, o.At, o.Flag)
	if done.New+done.Changed > 0 {
		c.Emit(engine.EventSet, "sadd", 1)
		if o.Expires {
			c.Emit(engine.EventSet, "sexpire", 1)
		}
	}
	c.ReplyInt(1, err)
}

// deferToWorker arranges for the request to be rerun on a worker if it gives a large set its first
// expiring member, and reports whether it did so. Command.Long cannot predict this cost from the
// key's record. deferToWorker must be called before any write.
func deferToWorker(c *command.Ctx, s *types.Set) bool {
	if c.TimeLimit == nil || c.Nested() || s.FirstExpiryCost() <= collection.FewElements {
		return false
	}
	c.RunAgain()
	return true
}
