package epoch

// Settings is state that spreads outside the Raft group, but that a primary must not serve without.
//
// A voter attaches its settings to each promise, and the promise counts only if the holder has
// applied them. Any two quorums share a voter, so a lease that was requested after a quorum had a
// change is held only with that change. If the holder is up to date, this costs no message.
type Settings interface {
	// Text returns this node's settings. It must not block.
	Text() string
	// Applied reports whether this node has applied a voter's settings. If not, it starts to, and
	// calls Group.RenewLease when it has. It must not block.
	Applied(text string) bool
}

// noSettings is the default of Options.Settings.
type noSettings struct{}

func (noSettings) Text() string        { return "" }
func (noSettings) Applied(string) bool { return true }

// RenewLease asks the voters for new promises now, if this node is a primary.
func (g *Group) RenewLease() { g.lease.renew() }
