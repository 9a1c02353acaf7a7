package command

// Flags control how a command is dispatched. Flags that Redis also has keep Redis's names.
type Flags uint64

// Command flags. The second group is specific to Cairn and is not reported by COMMAND.
const (
	Write Flags = 1 << iota
	ReadOnly
	DenyOOM
	Admin
	Fast
	NoAuth
	NoScript
	Blocking
	Loading
	Stale
	NoMulti
	AllowBusy
	NoAsyncLoading
	SkipMonitor
	SkipSlowlog
	Asking
	MayReplicate
	MovableKeys
	NoMandatoryKeys
	Sentinel
	Pubsub

	// World takes the world lock (FLUSHALL, SWAPDB).
	World
	// Slow runs on a worker, never on the event loop (KEYS, SAVE, DEBUG SLEEP).
	Slow
	// Unlocked runs without a transaction (connection and server commands).
	Unlocked
	// AfterCommit runs only after all preceding requests have been committed.
	AfterCommit
	// NoWakeup marks a write that never makes a key ready for blocked clients.
	NoWakeup
	// CachesResult marks a read that runs as a write whenever the node accepts writes, so that it
	// can store its result (PFCOUNT).
	CachesResult
	// StreamsReply writes its reply in order while it iterates over large values. See
	// Ctx.StreamReply.
	StreamsReply
	// Quick takes no longer on a large value than on a small one, although Redis does not flag it
	// as fast.
	Quick
	// CostBySmallestKey takes time roughly proportional to the size of its smallest key (SINTER).
	CostBySmallestKey
	// Dense marks a command in which a single argument may hold many elements (RESTORE).
	Dense
	// CopiesElements rewrites every element that it reads. On a worker this is done in bulk.
	CopiesElements
	// NoRedirect runs on the node that receives it, even if another node owns the slot of its keys.
	// redis-cli --cluster fix relies on this to compare two nodes with DEBUG DIGEST-VALUE.
	NoRedirect
	// RouteByFirstArg marks a command that is routed by the slot of an argument that is not a key.
	RouteByFirstArg
	// RunsCommands runs other commands, each of which rolls back its own writes if it fails. Its
	// running time on the event loop is limited; see Ctx.TimeLimit.
	RunsCommands
	// AllowSubscribed is allowed on a RESP2 connection that has subscriptions. See
	// Session.InSubscribedMode.
	AllowSubscribed
	// Audited is recorded in the audit log like an Admin command. It marks commands that Redis does
	// not flag as administrative but that affect all keys or send keys to another node (FLUSHALL).
	Audited
	// OwnLocks receives an idle transaction, and locks and commits it itself (MIGRATE). Such a
	// command is also Slow.
	OwnLocks
	// OneElement marks a command that, with its minimum number of arguments, reads only its key's
	// record and one field or member (HGET); see Command.Element.
	OneElement
	// NoTouch marks a command that inspects keys without counting as an access for eviction (TTL).
	NoTouch
	// Touches marks a command that counts as an access even under CLIENT NO-TOUCH (TOUCH).
	Touches
	// FollowsLinks also accesses the keys that the values of its keys refer to, such as the
	// destinations of a time series. Dispatch locks them; see Ctx.ResolveLink.
	FollowsLinks
	// Expands marks a StreamsReply command whose reply is far larger than the stored value. Whether
	// such a reply is streamed depends on the value's weight as well as its size.
	Expands
	// UsesIndexes takes the world lock inside EXEC and scripts. Commands get this flag as part of
	// Search.
	UsesIndexes
	// Repeatable marks an Unlocked command that may run again if it runs out of memory. Other
	// Unlocked commands fail instead, because no transaction can undo them.
	Repeatable
	// Samples marks a command that picks elements at random (SPOP).
	Samples
	// Unrestricted is exempt from ACL rules and pauses. Before such a command grants a privilege, it
	// must call Ctx.RulesAllow.
	Unrestricted
	// WritesAllKeys replaces the keys of a database without naming them (FLUSHDB).
	WritesAllKeys
)

// Search marks a command whose handler calls Ctx.RunSearch.
const Search = UsesIndexes | Unlocked | AfterCommit

// flagNames are the flags that COMMAND shows, in Redis's order.
var flagNames = []struct {
	flag Flags
	name string
}{
	{Write, "write"}, {ReadOnly, "readonly"}, {DenyOOM, "denyoom"}, {Admin, "admin"}, {Pubsub, "pubsub"},
	{NoScript, "noscript"}, {Blocking, "blocking"}, {Loading, "loading"}, {Stale, "stale"},
	{SkipMonitor, "skip_monitor"}, {SkipSlowlog, "skip_slowlog"}, {Asking, "asking"}, {Fast, "fast"},
	{NoAuth, "no_auth"}, {NoMandatoryKeys, "no_mandatory_keys"},
	{NoAsyncLoading, "no_async_loading"}, {NoMulti, "no_multi"}, {MovableKeys, "movablekeys"}, {AllowBusy, "allow_busy"},
}

// Names returns the flag names that COMMAND reports.
func (f Flags) Names() (names []string) {
	for _, n := range flagNames {
		if f&n.flag != 0 {
			names = append(names, n.name)
		}
	}
	return names
}
