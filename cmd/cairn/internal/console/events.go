package console

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/keys"
)

// Kinds of events.
const (
	eventBad    = "bad"
	eventGood   = "good"
	eventChange = "change"
)

// event is a change in the cluster that the watcher observed.
type event struct {
	At   int64  `json:"at"` // in ms
	Kind string `json:"kind"`
	Text string `json:"text"`

	route string // for a slot migration: its source and target
	slots int
}

const (
	maxEvents = 200
	// moveGap is the longest gap between migrations on the same route that are merged into one
	// event.
	moveGap = 30 * time.Second
)

// events holds the most recent events, oldest first.
type events []event

func (all *events) add(now time.Time, kind, format string, args ...any) {
	*all = append(*all, event{At: now.UnixMilli(), Kind: kind, Text: fmt.Sprintf(format, args...)})
	if len(*all) > maxEvents {
		*all = slices.Delete(*all, 0, len(*all)-maxEvents)
	}
}

// last returns the events, the newest first.
func (all events) last() []event {
	newest := make([]event, 0, len(all))
	for _, e := range slices.Backward(all) {
		newest = append(newest, e)
	}
	return newest
}

// compare records the changes between two reports. before is nil for the first poll.
func (all *events) compare(now time.Time, before, after *admin.Report) {
	if before == nil {
		return
	}
	was, is := map[string]admin.Member{}, map[string]admin.Member{}
	for _, m := range before.Members() {
		was[m.ID] = m
	}
	for _, m := range after.Members() {
		is[m.ID] = m
		all.node(now, was[m.ID], m)
	}
	for _, m := range before.Members() {
		if _, there := is[m.ID]; !there {
			all.add(now, eventChange, "%s has left the cluster", m.Name())
		}
	}
	all.moves(now, before, after)
	for _, r := range after.RepairsSince(before) {
		kind := eventGood
		if r.Error != "" {
			kind = eventBad
		}
		all.add(now, kind, "%s: %s", r.Address, r.RepairRecord)
	}
}

func (all *events) node(now time.Time, was, is admin.Member) {
	if was.ID == "" {
		all.add(now, eventChange, "%s has joined the cluster as a %s", is.Name(), is.Role)
		return
	}
	switch {
	case was.Role == is.Role:
	case is.Role == "primary" && is.Slots != "":
		all.add(now, eventChange, "%s was promoted to primary of slots %s", is.Name(), admin.BriefSlots(is.Slots))
	default:
		all.add(now, eventChange, "%s is now a %s", is.Name(), is.Role)
	}
	switch {
	case was.Health == is.Health:
	case is.Health == "ok":
		all.add(now, eventGood, "%s has recovered", is.Name())
	case is.Health == "fail?" || is.Health == "unreachable" && was.Health == "ok":
		all.add(now, eventBad, "%s is not responding", is.Name())
	case is.Health == "fail":
		all.add(now, eventBad, "%s has failed", is.Name())
	case is.Health == "full sync":
		all.add(now, eventChange, "%s is in a full sync from its primary", is.Name())
	case is.Health == "refuses writes":
		all.add(now, eventBad, "%s is rejecting writes", is.Name())
	case is.Health == "link down":
		all.add(now, eventBad, "%s is disconnected from its primary", is.Name())
	}
}

// moves records slots that migrated between shards. A failover changes only a shard's primary, and
// does not count.
func (all *events) moves(now time.Time, before, after *admin.Report) {
	old, owner := owners(before), owners(after)
	shard := map[string]string{} // the primary of each node's shard
	name := map[string]string{}
	for _, m := range after.Members() {
		shard[m.ID], name[m.ID] = m.Primary, m.Name()
	}
	moved := map[[2]string]int{}
	for slot := range owner {
		if from, to := old[slot], owner[slot]; from != to && from != "" && to != "" && shard[from] != to {
			moved[[2]string{from, to}]++
		}
	}
	for route, n := range moved {
		from := name[route[0]]
		if from == "" {
			from = route[0]
		}
		all.move(now, from+" to "+name[route[1]], n)
	}
}

func (all *events) move(now time.Time, route string, n int) {
	for i := range *all {
		if e := &(*all)[i]; e.route == route && now.UnixMilli()-e.At < moveGap.Milliseconds() {
			n += e.slots
			*all = slices.Delete(*all, i, i+1)
			break
		}
	}
	all.add(now, eventChange, "%d slots have moved from %s", n, route)
	newest := &(*all)[len(*all)-1]
	newest.route, newest.slots = route, n
}

// owners returns the ID of each slot's primary.
func owners(r *admin.Report) (of [keys.Slots]string) {
	for _, s := range r.Shards {
		for part := range strings.FieldsSeq(s.Slots) {
			first, last, ranged := strings.Cut(part, "-")
			if !ranged {
				last = first
			}
			a, err1 := strconv.Atoi(first)
			b, err2 := strconv.Atoi(last)
			for slot := a; err1 == nil && err2 == nil && slot <= b && slot < keys.Slots; slot++ {
				of[slot] = s.Primary.ID
			}
		}
	}
	return of
}
