package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// A slot migration moves only keys. Backups, replicas, settings and function libraries belong to
// the shard, so a plan reports which of these the target shard lacks, and copies missing libraries.

// shardTraits are the properties of a shard that its keys depend on.
type shardTraits struct {
	backups  bool
	replicas int
	settings map[string]string
	// libraries holds the code of each function library by name. It is nil if librariesErr is set.
	libraries    map[string]string
	librariesErr error
}

// traits returns the traits of a primary's shard, without the replicas whose IDs are in removed.
func (answer *NodeState) traits(removed []string) (t shardTraits) {
	// A primary that has just started may not be archiving yet, so its state does not tell.
	t.backups = answer.fields["backup_state"] != "" && !answer.lacksBackupURL()
	t.settings = answer.settings()
	for _, n := range answer.nodes {
		if n.Primary == answer.Self().ID && !slices.Contains(removed, n.ID) {
			t.replicas++
		}
	}
	return t
}

// libraryCopy is a function library that a target must load before it receives slots.
type libraryCopy struct {
	name, code string
	to         *shardLoad
}

// inspect reads the capacity and the function libraries of the shards that take part in a plan, and
// records the plan's consequences.
func (c *Rebalance) inspect(ctx context.Context, p *Plan) (*Plan, error) {
	for _, s := range p.shards {
		if s.planned || !slices.ContainsFunc(p.moves, func(m *slotMove) bool { return m.from == s || m.to == s }) {
			continue
		}
		if err := c.readCapacity(ctx, s); err != nil {
			return nil, err
		}
		s.librariesErr = c.session(ctx, s.addr, func(conn *wire.Conn) error {
			v, err := conn.Must("FUNCTION", "LIST", "WITHCODE")
			if err == nil {
				s.libraries = parseLibraries(v)
			}
			return err
		})
		if err := s.librariesErr; err != nil && !IsForbidden(err) {
			return nil, fmt.Errorf("failed to list the functions of %s: %w", s.addr, err)
		}
	}
	p.forced = c.Force
	p.compareShards()
	p.checkTargets(&c.sizes)
	return p, nil
}

func parseLibraries(list wire.Value) map[string]string {
	libraries := map[string]string{}
	for _, library := range list.Elems {
		fields := map[string]string{}
		for i := 0; i+1 < len(library.Elems); i += 2 {
			fields[library.Elems[i].Text] = library.Elems[i+1].Text
		}
		libraries[fields["library_name"]] = fields["library_code"]
	}
	return libraries
}

// compareShards fills in the plan's warnings, losses and library copies.
func (p *Plan) compareShards() {
	for _, m := range p.moves {
		from, to := m.from, m.to
		if to.planned {
			continue
		}
		if len(to.members) > 0 && to.members[0].policy != from.members[0].policy {
			p.warn("%s has maxmemory-policy %s, but the keys that move there had %s.", to.addr, to.members[0].policy, from.members[0].policy)
		}
		if from.backups && !to.backups {
			p.rejectUnlessForced("%s makes no backups, so keys that move there cannot be restored to any later time: set backup-url on it", to.addr)
		}
		if from.replicas > 0 && to.replicas == 0 {
			p.warn("%s has no replica: keys that move there have no failover.", to.addr)
		}
		for _, s := range sharedSettings {
			if was, will := from.settings[s.directive], to.settings[s.directive]; was != will && was != "" && will != "" {
				p.warn("%s has %s %s, but the keys that move there had %s.", to.addr, s.directive, will, was)
			}
		}
		p.compareLibraries(from, to)
	}
}

func (p *Plan) compareLibraries(from, to *shardLoad) {
	if from.librariesErr == nil && len(from.libraries) == 0 {
		return
	}
	for _, s := range []*shardLoad{from, to} {
		if s.librariesErr != nil {
			p.rejectUnlessForced("failed to list the functions of %s, so none are copied: %v", s.addr, s.librariesErr)
			return
		}
	}
	for _, name := range slices.Sorted(maps.Keys(from.libraries)) {
		code := from.libraries[name]
		switch present, ok := to.libraries[name]; {
		case !ok:
			to.libraries[name] = code
			p.copies = append(p.copies, libraryCopy{name, code, to})
		case present != code:
			p.rejectUnlessForced("%s has a different version of function library %q than %s: load the same version on both", to.addr, name, from.addr)
		}
	}
}

func (p *Plan) warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(p.warnings, text) {
		p.warnings = append(p.warnings, text)
	}
}

// rejectUnlessForced records a loss that only Rebalance.Force accepts.
func (p *Plan) rejectUnlessForced(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); p.forced {
		p.warn("%s.", text)
	} else if !slices.Contains(p.losses, text) {
		p.losses = append(p.losses, text)
	}
}

// copyLibraries loads the libraries that the targets lack. It never replaces one.
func (c *Rebalance) copyLibraries(ctx context.Context, p *Plan) error {
	for _, l := range p.copies {
		err := c.session(ctx, l.to.addr, func(conn *wire.Conn) error {
			_, err := conn.Must("FUNCTION", "LOAD", l.code)
			return err
		})
		if err != nil && !strings.Contains(err.Error(), "Library '"+l.name+"' already exists") {
			return fmt.Errorf("failed to copy function library %q to %s: %w", l.name, l.to.addr, err)
		}
	}
	return nil
}
