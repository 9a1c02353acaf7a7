package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// purgeMember is a node that must confirm a purge.
type purgeMember struct {
	id, addr string     // a standalone node's ID is its address
	last     NodeState  // at the latest successful poll
	status   wire.Value // its reply to CAIRN.PURGE STATUS at that poll
	err      error      // of the latest poll
	// absent is set if the node is only known as a former peer of a standalone member.
	absent bool

	slots   *string // that it owned when it first responded after the request
	problem string  // why it makes no progress; see Purge.problemOf
	since   time.Time
	deleted []string // the rollback files that this command has deleted
}

func (m *purgeMember) number(field string) int64 { return m.status.Field(field).Int() }

func (m *purgeMember) rollbackFiles() []string { return m.status.Field("rollback-files").Strings() }

func (m *purgeMember) responded() bool { return len(m.status.Elems) > 0 }

// roster tracks the members of a cluster, or a standalone node and all nodes that replicate it,
// while they change their roles, addresses and number.
type roster struct {
	client  *Client
	members []*purgeMember
	// ignored holds standalone addresses that are forgotten, or belong to no further member.
	ignored map[string]bool
}

var errTooOld = errors.New("its release cannot purge; upgrade it")

// open finds the members through a seed.
func (r *roster) open(ctx context.Context, seed string) error {
	answers, err := r.client.Cluster(ctx, []string{seed})
	if err != nil {
		return err
	}
	r.members = []*purgeMember{{id: answers[0].Self().ID, addr: answers[0].Addr}}
	if answers[0].standalone { // a primary does not list a replica that is disconnected
		r.add(seed, seed, false)
	}
	if r.refresh(ctx); len(r.members) == 0 {
		return fmt.Errorf("%s is excluded, and no other member is known", seed)
	}
	return ctx.Err()
}

// refresh polls all members, including those that the replies reveal.
func (r *roster) refresh(ctx context.Context) {
	for batch := r.members; len(batch) > 0 && ctx.Err() == nil; {
		eachMember(batch, func(m *purgeMember) { r.poll(ctx, m) })
		r.dropStrangers()
		known := len(r.members)
		for _, m := range r.members[:known] {
			if m.err == nil {
				r.addListedBy(m)
			}
		}
		batch = r.members[known:]
	}
}

func eachMember(members []*purgeMember, fn func(*purgeMember)) {
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() { fn(m) })
	}
	wg.Wait()
}

func (r *roster) poll(ctx context.Context, m *purgeMember) {
	if m.addr == "" {
		m.err = errors.New("it has no known address")
		return
	}
	switch n := r.client.Node(ctx, m.addr); {
	case ctx.Err() != nil:
		m.err = cmp.Or(m.err, ctx.Err())
	case n.Err != nil:
		m.err = fmt.Errorf("it is unreachable: %w", n.Err)
	case n.Self().ID != m.id:
		m.err = errors.New("another node responds at its address")
	case wire.IsReply(n.Extra[0].Err(), "ERR unknown command"):
		m.last, m.err = n, errTooOld
	case n.Extra[0].IsError():
		m.last, m.err = n, n.Extra[0].Err()
	case n.fields["run_id"] == "":
		m.err = wire.ReplyError("NOPERM this user may not run INFO")
	default:
		m.last, m.status, m.err = n, n.Extra[0], nil
	}
}

func (r *roster) add(id, addr string, absent bool) {
	i := slices.IndexFunc(r.members, func(m *purgeMember) bool { return m.id == id })
	switch {
	case i >= 0 && r.members[i].err != nil:
		r.members[i].addr = cmp.Or(addr, r.members[i].addr)
	case i < 0 && !r.ignored[id] && len(r.members) < maxNodes:
		r.members = append(r.members, &purgeMember{id: id, addr: addr, absent: absent})
	}
}

func (r *roster) addListedBy(m *purgeMember) {
	n := &m.last
	if !n.standalone {
		for _, e := range n.nodes {
			if !e.is("handshake") {
				r.add(e.ID, e.addr, false)
			}
		}
		return
	}
	for _, line := range n.followers() {
		addr := net.JoinHostPort(line["ip"], line["port"])
		r.add(addr, addr, false)
	}
	// The replica may know its primary by an address that only it can reach.
	isItsPrimary := func(o *purgeMember) bool {
		return o.err == nil && o.last.fields["role"] == "master" && o.last.fields["master_replid"] == n.fields["master_replid"]
	}
	if primary := n.Self().Primary; primary != "" && !slices.ContainsFunc(r.members, isItsPrimary) {
		r.add(primary, primary, false)
	}
	for _, addr := range m.status.Field("absent-peers").Strings() {
		r.add(addr, addr, true)
	}
}

// dropStrangers removes the nodes that have turned out not to be members, or to be listed twice.
func (r *roster) dropStrangers() {
	var kept []*purgeMember
	for _, m := range r.members {
		sameProcess := func(o *purgeMember) bool {
			return m.last.standalone && m.err == nil && o.err == nil && o.last.fields["run_id"] == m.last.fields["run_id"]
		}
		if r.ignored[m.id] || slices.ContainsFunc(kept, sameProcess) || m.absent && r.hasLeft(m) {
			r.ignored[m.id] = true
		} else if !r.wasRemoved(m) {
			kept = append(kept, m)
		}
	}
	r.members = kept
}

// hasLeft reports whether a former peer responds, and is not a replica of the members' data.
func (r *roster) hasLeft(m *purgeMember) bool {
	own := m.last.fields
	return own != nil && (own["role"] != "slave" || !slices.ContainsFunc(r.members, func(o *purgeMember) bool {
		history := []string{o.last.fields["master_replid"], o.last.fields["master_replid2"]}
		return !o.absent && slices.Contains(history, own["master_replid"])
	}))
}

// wasRemoved reports whether a node of a cluster does not respond, and no other node lists it.
func (r *roster) wasRemoved(m *purgeMember) bool {
	witnessed := false
	for _, o := range r.members {
		if o.err == nil && o.responded() && !o.last.standalone {
			if slices.ContainsFunc(o.last.nodes, func(e NodeEntry) bool { return e.ID == m.id }) {
				return false
			}
			witnessed = true
		}
	}
	return witnessed && m.err != nil
}
