package acl

import (
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Shared is the latest cluster-wide definition of a user. Nodes exchange all the definitions that
// they have. For each user the newest one wins, regardless of arrival order, so all nodes converge
// without consensus.
//
// Shared definitions override a node's own files, so that a file written before a user was deleted
// cannot bring the user back. A node-local change applies until that node restarts. If the change
// is saved to the node's files, it also applies after a restart, and the field localChange is set.
type Shared struct {
	Name string
	// Rules defines the user, and is empty for a deleted user. It is forwarded verbatim, including
	// rules that this release cannot apply.
	Rules string
	// version is a timestamp in microseconds, raised if necessary to exceed all versions known to
	// the node.
	version     uint64
	localChange bool         // never sent to other nodes
	perms       *Permissions // from the Rules that this release can apply
}

// newer reports whether s supersedes o. Ties are broken the same way on all nodes.
func (s *Shared) newer(o *Shared) bool {
	return o == nil || s.version > o.version || s.version == o.version && s.Rules > o.Rules
}

// DraftSet returns the cluster-wide definition that results from SETUSER with the given rules.
// Merge applies it.
func (u *Users) DraftSet(name string, rules []string) (*Shared, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.current(name)
	if s := u.shared[name]; s != nil && s.perms != nil { // ignore node-local changes
		before = s.perms
	}
	after, err := u.with(before, name, rules)
	if err != nil {
		return nil, err
	}
	return &Shared{Name: name, Rules: after.String(), perms: after.withoutEarlier(), version: u.nextVersion()}, nil
}

// DraftDelete returns cluster-wide deletions of the named users, including users that may exist
// only on other nodes.
func (u *Users) DraftDelete(names []string) (deletions []*Shared, err error) {
	if slices.Contains(names, Default) {
		return nil, ErrDeleteDefault
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		s := u.shared[name]
		deleted := s != nil && s.Rules == "" && u.byName[name] == nil
		if name != "" && !hasSpaces(name) && !deleted {
			deletions = append(deletions, &Shared{Name: name, version: u.nextVersion()})
		}
	}
	return deletions, nil
}

// DraftPresent returns cluster-wide definitions that match the named users' current local state.
// Without names, it covers all users except the default user, whose password may be set in each
// node's configuration (requirepass).
func (u *Users) DraftPresent(names []string) (as []*Shared, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(names) == 0 {
		names = slices.DeleteFunc(slices.Collect(maps.Keys(u.byName)), func(name string) bool { return name == Default })
	}
	for _, name := range names {
		if u.byName[name] == nil {
			return nil, message("User '" + name + "' not found")
		}
		r := u.byName[name].Permissions()
		rules := r.String()
		if s := u.shared[name]; s != nil && s.perms == r {
			rules = s.Rules // keep the rules that this release cannot apply
		}
		as = append(as, &Shared{Name: name, Rules: rules, perms: r.withoutEarlier(), version: u.nextVersion()})
	}
	return as, nil
}

// DefaultIsShared reports whether a cluster-wide default user overrides the node's own files.
func (u *Users) DefaultIsShared() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.shared[Default]
	return s != nil && !s.localChange
}

// OverridesPassword reports whether the cluster-wide default user is in effect and its passwords
// differ from the given one.
func (u *Users) OverridesPassword(password string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.shared[Default]
	return s != nil && !s.localChange && !slices.Equal(s.perms.passwords, []string{hash([]byte(password))})
}

// nextVersion returns a version greater than all known versions, regardless of clock skew. The
// caller must hold mu.
func (u *Users) nextVersion() uint64 {
	version := uint64(time.Now().UnixMicro())
	for _, s := range u.shared {
		version = max(version, s.version+1)
	}
	return version
}

// Merge applies those updates that are newer than the known definitions.
func (u *Users) Merge(updates []*Shared) (changes []Change) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, s := range updates {
		if !s.newer(u.shared[s.Name]) {
			continue
		}
		u.shared[s.Name] = s
		switch user := u.byName[s.Name]; {
		case s.localChange:
		case s.perms != nil:
			changes = append(changes, u.put(s.Name, u.current(s.Name), s.perms))
		case user != nil:
			delete(u.byName, s.Name)
			changes = append(changes, u.revoke(user))
		}
	}
	return changes
}

// applyShared overrides the users from a file with the shared definitions. The caller must hold mu.
func (u *Users) applyShared(with map[string]*Permissions) {
	for name, s := range u.shared {
		switch {
		case s.localChange:
		case s.perms != nil:
			with[name] = s.perms
		default:
			delete(with, name)
		}
	}
}

// differs reports whether the user has a node-local change. The caller must hold mu.
func (u *Users) differs(s *Shared) bool {
	user := u.byName[s.Name]
	if user == nil || s.perms == nil {
		return user != nil || s.perms != nil
	}
	r := user.Permissions()
	return r != s.perms && r.String() != s.perms.String()
}

// MarkLocalChanges flags the users with node-local changes, which the caller is saving. It reports
// whether any flag changed.
func (u *Users) MarkLocalChanges() (changed bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for name, s := range u.shared {
		if differs := u.differs(s); differs != s.localChange {
			marked := *s
			marked.localChange, changed = differs, true
			u.shared[name] = &marked
		}
	}
	return changed
}

// Unshare discards the shared definitions. The users themselves are unchanged.
func (u *Users) Unshare() {
	u.mu.Lock()
	defer u.mu.Unlock()
	clear(u.shared)
}

// SharedState is a summary of the shared users that contains no secrets.
type SharedState struct {
	Users int
	// Digest is equal on all nodes that have received the same definitions. It does not depend on
	// passwords.
	Digest uint64
	// LocalChanges is the number of users with node-local changes.
	LocalChanges int
}

// SharedState returns a summary of the shared users.
func (u *Users) SharedState() (state SharedState) {
	u.mu.Lock()
	defer u.mu.Unlock()
	sum := fnv.New64a()
	for _, name := range slices.Sorted(maps.Keys(u.shared)) {
		s := u.shared[name]
		fmt.Fprintln(sum, name, s.version)
		if s.Rules != "" {
			state.Users++
		}
		if u.differs(s) {
			state.LocalChanges++
		}
	}
	if len(u.shared) > 0 {
		state.Digest = sum.Sum64()
	}
	return state
}

// SharedRules returns the rules of each shared user, which are empty for a deleted one.
func (u *Users) SharedRules() map[string]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	rules := make(map[string]string, len(u.shared))
	for name, s := range u.shared {
		rules[name] = s.Rules
	}
	return rules
}

// SharedText returns the shared definitions, merged with any newer updates, in the format that
// ParseShared reads. Each user has one line:
//
//	version [own] user name rules…
//	version [own] deleted name
//
// If includeLocal is false, the text is identical on all nodes that have the same definitions.
func (u *Users) SharedText(includeLocal bool, updates ...*Shared) string {
	u.mu.Lock()
	all := maps.Clone(u.shared)
	u.mu.Unlock()
	for _, s := range updates {
		if s.newer(all[s.Name]) {
			all[s.Name] = s
		}
	}
	var text strings.Builder
	for _, name := range slices.Sorted(maps.Keys(all)) {
		s := all[name]
		fmt.Fprint(&text, s.version)
		if includeLocal && s.localChange {
			text.WriteString(" own")
		}
		if s.Rules == "" {
			fmt.Fprintf(&text, " deleted %s\n", name)
		} else {
			fmt.Fprintf(&text, " user %s %s\n", name, s.Rules)
		}
	}
	return text.String()
}

var errShared = errors.New("malformed cluster-wide user definition")

// ParseShared parses the output of SharedText. It skips malformed lines and returns their errors
// joined.
func (u *Users) ParseShared(text string) (updates []*Shared, err error) {
	var errs []error
	number := 0
	for line := range strings.Lines(text) {
		number++
		s, err := u.parseShared(strings.FieldsFunc(line, isSpace))
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %w", number, err))
			continue
		}
		updates = append(updates, s)
	}
	return updates, errors.Join(errs...)
}

func (u *Users) parseShared(words []string) (*Shared, error) {
	if len(words) < 3 {
		return nil, errShared
	}
	version, err := strconv.ParseUint(words[0], 10, 63)
	if err != nil {
		return nil, errShared
	}
	s := &Shared{version: version, localChange: words[1] == "own"}
	if words = words[1:]; s.localChange {
		words = words[1:]
	}
	switch {
	case len(words) == 2 && words[0] == "deleted" && words[1] != Default:
		s.Name = words[1]
		return s, nil
	case len(words) < 3 || words[0] != "user":
		return nil, errShared
	}
	s.Name, s.Rules = words[1], strings.Join(words[2:], " ")
	if s.perms, err = u.with(newPermissions(u.table), s.Name, u.supportedRules(words[2:])); err != nil {
		s.perms = newPermissions(u.table)
	}
	return s, nil
}

// supportedRules removes the rules that name a command unknown to this release. A later release may
// know that command, and the restrictions in the other rules must still apply.
func (u *Users) supportedRules(rules []string) []string {
	rules = slices.Clone(rules)
	scratch := newSelector(u.table)
	for i, rule := range rules {
		bare := strings.TrimSuffix(strings.TrimPrefix(rule, "("), ")")
		if len(bare) < 2 || bare[0] != '+' && bare[0] != '-' || bare[1] == '@' {
			continue
		}
		if scratch.command(bare, u.table) == errUnknown {
			rules[i] = strings.Replace(rule, bare, "", 1)
		}
	}
	return rules
}

// HasUnsupportedRules reports whether this release cannot apply all of a user's cluster-wide rules,
// so that the user has fewer permissions on this node.
func (u *Users) HasUnsupportedRules(name string) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.shared[name]
	if s == nil || s.perms == nil {
		return false
	}
	_, err := u.with(newPermissions(u.table), name, strings.Split(s.Rules, " "))
	return err != nil
}
