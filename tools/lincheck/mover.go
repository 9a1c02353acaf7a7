package lincheck

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// Mover migrates slots between shards, key by key.
type Mover struct{ Cluster Cluster }

// Reshard makes one attempt to migrate a slot key by key to the shard of the node with the given
// ID. If retry is set, an earlier attempt may have stopped at any step.
func (m *Mover) Reshard(ctx context.Context, slot uint16, id string, retry bool) error {
	source, target, err := m.endpoints(slot, id)
	if err != nil || source == target && !retry {
		return err
	}
	return m.byKey(ctx, slot, source, target, retry)
}

// endpoint is the source or target of a migration.
type endpoint struct {
	id, address string
}

// endpoints returns the slot's current owner and the current primary of the target shard.
func (m *Mover) endpoints(slot uint16, id string) (source, target endpoint, err error) {
	for _, address := range m.Cluster.Addrs() {
		var table []NodeInfo
		if table, err = m.Cluster.Table(address); err != nil {
			continue
		}
		to := id
		for _, o := range table {
			if o.ID == to && o.Primary != "" {
				to = o.Primary
			}
		}
		for _, o := range table {
			if !slices.Contains(m.Cluster.Addrs(), o.Address) {
				continue
			}
			e := endpoint{o.ID, o.Address}
			if o.ID == to {
				target = e
			}
			if o.Owns(slot) {
				source = e
			}
		}
		if source.address != "" && target.address != "" {
			return source, target, nil
		}
		err = errors.New("slot owner or target unknown")
	}
	return source, target, err
}

// byKey migrates a slot key by key, like redis-cli --cluster reshard.
func (m *Mover) byKey(ctx context.Context, slot uint16, source, target endpoint, retry bool) error {
	s := strconv.Itoa(int(slot))
	query := m.Cluster.Query
	if source != target {
		if _, err := query(target.address, "CLUSTER", "SETSLOT", s, "IMPORTING", source.id); err != nil {
			return err
		}
		if _, err := query(source.address, "CLUSTER", "SETSLOT", s, "MIGRATING", target.id); err != nil {
			return err
		}
		if err := m.migrateKeys(ctx, s, source.address, target.address, retry); err != nil {
			return err
		}
	}
	nodes := []string{target.address, source.address}
	for _, address := range m.Cluster.Addrs() {
		if address != target.address && address != source.address {
			nodes = append(nodes, address)
		}
	}
	for _, n := range nodes {
		if _, err := query(n, "CLUSTER", "SETSLOT", s, "NODE", target.id); err != nil && !strings.Contains(err.Error(), "only with masters") {
			return err
		}
	}
	return nil
}

func (m *Mover) migrateKeys(ctx context.Context, slot string, source, target string, retry bool) error {
	host, port, _ := net.SplitHostPort(target)
	for ctx.Err() == nil {
		v, err := m.Cluster.Query(source, "CLUSTER", "GETKEYSINSLOT", slot, "10")
		if err != nil || len(v.Elems) == 0 {
			return err
		}
		command := []string{"MIGRATE", host, port, "", "0", "2000"}
		if retry {
			command = append(command, "REPLACE")
		}
		if _, err := m.Cluster.Query(source, append(append(command, "KEYS"), v.Strings()...)...); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// CheckUnreserved returns an error if CLUSTER MIGRATESLOTS has reserved a slot on the node that do
// sends commands to.
func CheckUnreserved(do func(args ...string) (wire.Value, error), slot int) error {
	// The probe names no existing node. If it named the owner, it could take the slot back from a
	// shard that has received it meanwhile.
	v, err := do("CLUSTER", "SETSLOT", strconv.Itoa(slot), "NODE", strings.Repeat("0", 40))
	if err != nil {
		return err
	}
	if !strings.Contains(v.Text, "Unknown node") && !strings.Contains(v.Text, "only with masters") {
		return fmt.Errorf("SETSLOT %d: %s", slot, v.Text)
	}
	return nil
}
