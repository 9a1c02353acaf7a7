package lincheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/tools/poll"
)

// Mover migrates slots between shards. Like an operator, it retries interrupted migrations once the
// cluster is healthy.
type Mover struct {
	Cluster  Cluster
	Workload *Workload
	// MoreKeys lists keys outside the workload, some of whose slots also migrate.
	MoreKeys []string

	mu           sync.Mutex
	open         []migration // started and not known to be complete
	running      sync.WaitGroup
	startedByKey int // calls of Start that chose to migrate key by key
}

// migration describes the migration of one slot to a node's shard.
type migration struct {
	slot   uint16
	target string // a node's ID
	atomic bool   // use CLUSTER MIGRATESLOTS instead of migrating key by key
}

// slotsPerFault is the number of slots that one fault migrates. It is large enough for other faults
// to overlap with the migration.
const slotsPerFault = 40

// Start migrates some slots that are in use to the shard of the node with the given ID, in the
// background. Half of the calls migrate key by key. It returns a description.
func (m *Mover) Start(ctx context.Context, rng *rand.Rand, target string) string {
	var moves []migration
	keys := m.Workload.KeysInUse()
	atOnce := rng.IntN(2) == 0
	for i := range slotsPerFault {
		if i == slotsPerFault*3/4 && len(m.MoreKeys) > 0 {
			keys = m.MoreKeys
		}
		moves = append(moves, migration{slotOf(pick(rng, keys)), target, atOnce})
	}
	slices.SortFunc(moves, func(a, b migration) int { return int(a.slot) - int(b.slot) })
	moves = slices.Compact(moves)
	m.mu.Lock()
	moves = slices.DeleteFunc(moves, func(a migration) bool {
		return slices.ContainsFunc(m.open, func(b migration) bool { return a.slot == b.slot })
	})
	m.open = append(m.open, moves...)
	if !atOnce {
		m.startedByKey++
	}
	m.mu.Unlock()
	m.running.Go(func() {
		for _, mv := range moves {
			if ctx.Err() == nil && m.tryMigrate(ctx, mv, false) == nil {
				m.done(mv)
			}
		}
	})
	how := "key by key"
	if atOnce {
		how = "by CLUSTER MIGRATESLOTS"
	}
	return fmt.Sprintf("moving %d slots %s", len(moves), how)
}

// KeyByKey returns how often Start has chosen to migrate key by key, and whether such a migration
// is incomplete.
func (m *Mover) KeyByKey() (started int, open bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.startedByKey, slices.ContainsFunc(m.open, func(mv migration) bool { return !mv.atomic })
}

func (m *Mover) done(mv migration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.open = slices.DeleteFunc(m.open, func(other migration) bool { return other == mv })
}

// Finish completes the open migrations. The cluster must be healthy.
func (m *Mover) Finish(ctx context.Context) error {
	m.running.Wait()
	m.mu.Lock()
	open := slices.Clone(m.open)
	m.mu.Unlock()
	// A node rejects CLUSTER MIGRATESLOTS while it migrates any slot key by key.
	byKey := slices.DeleteFunc(slices.Clone(open), func(mv migration) bool { return mv.atomic })
	atomic := slices.DeleteFunc(open, func(mv migration) bool { return !mv.atomic })
	for _, mv := range append(byKey, atomic...) {
		if err := poll.Retry(ctx, 30*time.Second, func() error { return m.tryMigrate(ctx, mv, true) }); err != nil {
			return fmt.Errorf("moving slot %d to the shard of %s: %w", mv.slot, mv.target, err)
		}
		m.done(mv)
	}
	return nil
}

// Reshard makes one attempt to migrate a slot key by key to the shard of the node with the given
// ID. If retry is set, an earlier attempt may have stopped at any step.
func (m *Mover) Reshard(ctx context.Context, slot uint16, target string, retry bool) error {
	return m.tryMigrate(ctx, migration{slot: slot, target: target}, retry)
}

var errUnsupported = errors.New("the server does not support CLUSTER MIGRATESLOTS")

// tryMigrate makes one attempt to migrate a slot. If retry is set, an earlier attempt may have
// stopped at any step.
func (m *Mover) tryMigrate(ctx context.Context, mv migration, retry bool) error {
	source, target, err := m.endpoints(mv)
	if err != nil || source == target && !retry {
		return err
	}
	if mv.atomic && source != target {
		if err := m.migrateAtomically(ctx, mv.slot, source, target); !errors.Is(err, errUnsupported) {
			return err
		}
	}
	return m.byKey(ctx, mv.slot, source, target, retry)
}

// endpoint is the source or target of a migration.
type endpoint struct {
	id, address string
}

// endpoints returns the slot's current owner and the current primary of the target shard.
func (m *Mover) endpoints(mv migration) (source, target endpoint, err error) {
	for _, address := range m.Cluster.Addrs() {
		var table []NodeInfo
		if table, err = m.Cluster.Table(address); err != nil {
			continue
		}
		to := mv.target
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
			if o.Owns(mv.slot) {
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

// moveTimeout limits the wait for CLUSTER MIGRATESLOTS to complete.
const moveTimeout = 20 * time.Second

func (m *Mover) migrateAtomically(ctx context.Context, slot uint16, source, target endpoint) error {
	s := strconv.Itoa(int(slot))
	if _, err := m.Cluster.Query(source.address, "CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", s, s, "NODE", target.id); err != nil {
		if strings.Contains(err.Error(), "unknown subcommand") {
			return errUnsupported
		}
		if !strings.Contains(err.Error(), "already") {
			return err
		}
	}
	return poll.Retry(ctx, moveTimeout, func() error {
		table, err := m.Cluster.Table(target.address)
		if err != nil {
			return err
		}
		for _, o := range table {
			if o.ID == target.id && o.Owns(slot) {
				return nil
			}
		}
		return errors.New("migration has not completed")
	})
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
