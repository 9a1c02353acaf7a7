package conncmd

import (
	"slices"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

const trackingFlags = command.NoScript | command.Loading | command.Stale | command.Unlocked

// trackingCommands are the CLIENT subcommands for client-side caching.
var trackingCommands = []*command.Command{
	trackingRow("caching", 3, "6.0.0", clientCaching, "Sets whether the next command's keys are tracked for client-side caching.",
		arg.OneOf("mode", arg.Token("yes", "YES"), arg.Token("no", "NO"))),
	trackingRow("getredir", 2, "6.0.0", clientGetRedir, "Returns the ID of the connection that receives invalidation messages."),
	trackingRow("tracking", -3, "6.0.0", clientTracking, "Turns invalidation messages for client-side caching on or off.",
		onOff("status"),
		arg.Integer("client-id").After("REDIRECT").Opt(),
		arg.String("prefix").After("PREFIX").Opt().Each(),
		arg.Token("bcast", "BCAST").Opt(), arg.Token("optin", "OPTIN").Opt(), arg.Token("optout", "OPTOUT").Opt(), arg.Token("noloop", "NOLOOP").Opt()).
		WithComplexity("O(1). Some options may introduce additional complexity."),
	trackingRow("trackinginfo", 2, "6.2.0", clientTrackingInfo, "Returns the connection's tracking settings for client-side caching."),
}

func trackingRow(name string, arity int, since string, run func(*command.Ctx), summary string, args ...arg.Doc) *command.Command {
	row := client(name, arity, since, trackingFlags, run, summary, args...)
	row.Flags = trackingFlags
	return row
}

func clientTracking(c *command.Ctx) {
	m := &pubsub.Mode{}
	if !parseTracking(c, m) {
		return
	}
	switch {
	case c.ArgIs(2, "off"):
		c.Node.Untrack(&c.Client)
		c.Caching = false
	case !c.ArgIs(2, "on"):
		c.SyntaxError()
		return
	default:
		old := &pubsub.Mode{}
		o := c.Tracker.Load()
		if o != nil {
			old = o.Mode()
		}
		if text := trackingModeError(old, m, o != nil); text != "" {
			c.Out.Error("ERR " + text)
			return
		}
		if m.Broadcast {
			if len(m.Prefixes) == 0 {
				m.Prefixes = []string{""}
			}
			m.Prefixes = slices.Compact(slices.Sorted(slices.Values(append(m.Prefixes, old.Prefixes...))))
		}
		c.AcceptMessages()
		c.Node.Track(&c.Client, m, c.User())
	}
	c.Out.OK()
}

// parseTracking parses the options, or replies with an error.
func parseTracking(c *command.Ctx, m *pubsub.Mode) bool {
	for i := 3; i < len(c.Args); i++ {
		more := i+1 < len(c.Args)
		switch {
		case c.ArgIs(i, "redirect") && more:
			i++
			if !redirect(c, m, i) {
				return false
			}
		case c.ArgIs(i, "prefix") && more:
			i++
			m.Prefixes = append(m.Prefixes, string(c.Args[i]))
		case c.ArgIs(i, "bcast"):
			m.Broadcast = true
		case c.ArgIs(i, "optin"):
			m.OptIn = true
		case c.ArgIs(i, "optout"):
			m.OptOut = true
		case c.ArgIs(i, "noloop"):
			m.NoLoop = true
		default:
			c.SyntaxError()
			return false
		}
	}
	return true
}

// redirect resolves the REDIRECT target whose client ID is args[i].
func redirect(c *command.Ctx, m *pubsub.Mode, i int) bool {
	if m.Redirect != 0 {
		c.Out.Error("ERR A client can only redirect to a single other client")
		return false
	}
	id, ok := c.IntArg(i)
	if !ok {
		return false
	}
	if to, ok := c.Node.Clients.Get(uint64(id)); ok {
		m.Redirect, m.To = id, to.Inbox()
	}
	// Check again: a connection that closes after this point will also close its mailbox.
	if _, ok := c.Node.Clients.Get(uint64(id)); !ok || m.To == nil {
		c.Out.Error("ERR The client ID you want redirect to does not exist")
		return false
	}
	return true
}

// trackingModeError returns the reason why a connection cannot switch to mode m, or "". If tracking
// is on, old is the current mode.
func trackingModeError(old, m *pubsub.Mode, on bool) string {
	switch {
	case !m.Broadcast && len(m.Prefixes) > 0:
		return "PREFIX option requires BCAST mode to be enabled"
	case on && old.Broadcast != m.Broadcast:
		return "You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."
	case m.Broadcast && (m.OptIn || m.OptOut):
		return "OPTIN and OPTOUT are not compatible with BCAST"
	case m.OptIn && m.OptOut:
		return "You can't specify both OPTIN mode and OPTOUT mode"
	case m.OptIn && old.OptOut, m.OptOut && old.OptIn:
		return "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode."
	}
	a, b, bothAdded, found := pubsub.Overlap(old.Prefixes, m.Prefixes)
	switch {
	case !found:
		return ""
	case bothAdded:
		return "Prefix '" + a + "' overlaps with another provided prefix '" + b + "'. Prefixes for a single client must not overlap."
	}
	return "Prefix '" + a + "' overlaps with an existing prefix '" + b + "'. Prefixes for a single client must not overlap."
}

func clientCaching(c *command.Ctx) {
	m := &pubsub.Mode{}
	o := c.Tracker.Load()
	if o != nil {
		m = o.Mode()
	}
	switch {
	case o == nil:
		c.Out.Error("ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case c.ArgIs(2, "yes") && !m.OptIn:
		c.Out.Error("ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case c.ArgIs(2, "no") && !m.OptOut:
		c.Out.Error("ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case !c.ArgIs(2, "yes") && !c.ArgIs(2, "no"):
		c.SyntaxError()
	default:
		c.Caching = true
		c.Out.OK()
	}
}

func clientGetRedir(c *command.Ctx) { c.Out.Int(command.TrackingRedirect(c.Tracker.Load())) }

func clientTrackingInfo(c *command.Ctx) {
	flags, prefixes := []string{"off"}, []string(nil)
	o := c.Tracker.Load()
	if o != nil {
		m := o.Mode()
		flags, prefixes = []string{"on"}, m.Prefixes
		for _, f := range []struct {
			on   bool
			name string
		}{
			{m.Broadcast, "bcast"}, {m.OptIn, "optin"}, {m.OptIn && c.Caching, "caching-yes"},
			{m.OptOut, "optout"}, {m.OptOut && c.Caching, "caching-no"}, {m.NoLoop, "noloop"}, {o.Broken(), "broken_redirect"},
		} {
			if f.on {
				flags = append(flags, f.name)
			}
		}
	}
	w := &c.Out
	w.Map(3)
	w.BulkString("flags")
	w.Set(len(flags))
	for _, name := range flags {
		w.BulkString(name)
	}
	w.BulkString("redirect")
	w.Int(command.TrackingRedirect(o))
	w.BulkString("prefixes")
	w.Array(len(prefixes))
	for _, name := range prefixes {
		w.BulkString(name)
	}
}
