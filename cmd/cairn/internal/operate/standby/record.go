package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

// record is a cluster's standby record; see epoch.Standby.
type record struct {
	role             epoch.StandbyRole
	peer             string
	term, generation uint64
}

// follows reports whether the record is that of a standby of c.
func (r record) follows(c *Cluster) bool { return r.role == epoch.RoleStandby && r.peer == c.ID }

// leads reports whether the cluster has data of its own, rather than a copy.
func (r record) leads() bool { return r.role == epoch.RoleActive || r.role == epoch.RoleFenced }

// next returns the record that succeeds r.
func (r record) next(role epoch.StandbyRole, peer string, term uint64) record {
	return record{role, peer, term, r.generation + 1}
}

// describe names a cluster's role in a message.
func (r record) describe(c *Cluster) string {
	switch r.role {
	case epoch.RoleNone:
		return fmt.Sprintf("%s has never had or been a standby", c)
	case epoch.RoleStandby:
		return fmt.Sprintf("%s (cluster %.8s) is a standby of cluster %.8s", c, c.ID, r.peer)
	}
	return fmt.Sprintf("%s (cluster %.8s) is %s", c, c.ID, r.role)
}

func (c *Cluster) readRecord(conn *remote.Conn) (record, error) {
	v, err := conn.Must("CAIRN.STANDBY", "RECORD")
	if err != nil {
		return record{}, err
	}
	role, known := epoch.ParseStandbyRole(v.Field("role").Text)
	switch {
	case v.Field("cluster").Text != c.ID:
		return record{}, errors.New("the node has left the cluster")
	case !known:
		return record{}, remote.Permanent(fmt.Errorf("the role %.20q is unknown to this release", v.Field("role").Text))
	}
	return record{role, v.Field("peer").Text, uint64(v.Field("term").Int()), uint64(v.Field("generation").Int())}, nil
}

// anyRecord returns the record of one node, which may be outdated.
func (c *Cluster) anyRecord(ctx context.Context) (r record, err error) {
	err = c.ask(ctx, func(conn *remote.Conn) (err error) {
		r, err = c.readRecord(conn)
		return err
	})
	return r, err
}

// record returns the newest record that a primary enforces.
func (c *Cluster) record(ctx context.Context) (record, error) {
	all, err := survey(ctx, c, c.readRecord)
	if err != nil {
		return record{}, err
	}
	return slices.MaxFunc(all, func(a, b record) int { return cmp.Compare(a.generation, b.generation) }), nil
}

// records returns the records of two different clusters.
func records(ctx context.Context, a, b *Cluster) (ofA, ofB record, err error) {
	if err = checkDistinct(a, b); err == nil {
		ofA, err = a.record(ctx)
	}
	if err == nil {
		ofB, err = b.record(ctx)
	}
	return ofA, ofB, err
}

// propose makes one attempt to store r, which succeeds only over the previous generation.
func (c *Cluster) propose(ctx context.Context, r record) error {
	return c.call(ctx, c.knownNodes()[0], stepTimeout, func(conn *remote.Conn) error {
		_, err := conn.Must("CAIRN.STANDBY", "SET", strconv.FormatUint(r.generation, 10), r.role.String(), r.peer, strconv.FormatUint(r.term, 10))
		return err
	})
}

// change replaces the record from, and returns the new one. It fails if another command has changed
// it, except that a new writer of a standby is no conflict. It ignores the end of ctx, because the
// caller has to know the outcome.
func (c *Cluster) change(ctx context.Context, from record, role epoch.StandbyRole, peer string, term uint64) (to record, err error) {
	ctx = context.WithoutCancel(ctx)
	err = c.retry(ctx, func() error {
		now, err := c.anyRecord(ctx)
		switch {
		case err != nil:
			return err
		case now.generation < from.generation:
			return errors.New("the node has an outdated standby record")
		case now.generation > from.generation && now.role == role && now.peer == peer && now.term == term:
			to = now // an earlier attempt has succeeded
			return nil
		case now != from && (now.role != epoch.RoleStandby || now.role != from.role || now.term != from.term):
			return remote.Permanent(fmt.Errorf("another command has changed the role: %s", now.describe(c)))
		}
		to = now.next(role, peer, term)
		return c.propose(ctx, to)
	})
	return to, err
}

// enforce returns once no slot accepts a write that r forbids, and the in-sync sets have stored all
// earlier writes.
func (c *Cluster) enforce(ctx context.Context, r record) error {
	return c.retry(ctx, func() error {
		replies, err := survey(ctx, c, func(conn *remote.Conn) ([]string, error) {
			v, err := conn.Must("CAIRN.STANDBY", "SYNC", strconv.FormatUint(r.generation, 10))
			return v.Strings(), err
		})
		if err != nil {
			return err
		}
		var covered slotmap.Set
		for _, text := range slices.Concat(replies...) {
			if slots, ok := slotmap.ParseRange(text); ok {
				covered.AddRange(slots)
			}
		}
		if missing := slotmap.Slots - covered.Len(); missing > 0 {
			return fmt.Errorf("%d slots of %s are migrating or have no primary", missing, c)
		}
		return nil
	})
}

// activate makes a cluster accept the writes of clients.
func (c *Cluster) activate(ctx context.Context, from record, peer string, term uint64) error {
	active, err := c.change(ctx, from, epoch.RoleActive, peer, term)
	if err != nil {
		return err
	}
	return c.enforce(context.WithoutCancel(ctx), active)
}
