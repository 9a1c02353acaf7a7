package acl

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Users is the set of a server's users.
type Users struct {
	table Table
	// AllChannels reports whether new users may use all channels (acl-pubsub-default).
	AllChannels func() bool
	// Log records denied requests and logins.
	Log Log

	defaultUser *User
	// password is the last value passed to SetPassword or RotatePassword.
	password string

	mu     sync.Mutex // guards the fields below and serializes permission changes
	byName map[string]*User
	shared map[string]*Shared
}

// User is an ACL user.
type User struct {
	Name  string
	perms atomic.Pointer[Permissions]
}

// Permissions returns the user's current permissions.
func (u *User) Permissions() *Permissions { return u.perms.Load() }

// Change describes a change to a user.
type Change struct {
	User *User
	// After is nil if the user was deleted.
	Before, After *Permissions
}

// New returns a set that contains only the default user, who is unrestricted and needs no password.
func New(table Table) *Users {
	u := &Users{table: table, AllChannels: func() bool { return false }, byName: map[string]*User{}, shared: map[string]*Shared{}}
	u.defaultUser = &User{Name: Default}
	u.defaultUser.perms.Store(u.unrestricted())
	u.byName[Default] = u.defaultUser
	return u
}

func (u *Users) unrestricted() *Permissions {
	r := newPermissions(u.table)
	if err := r.apply([]string{"on", "nopass", "~*", "&*", "+@all"}, u.table, false); err != nil {
		panic(err)
	}
	return r
}

// Default returns the default user.
func (u *Users) Default() *User { return u.defaultUser }

// Open reports whether connections may run commands without authenticating.
func (u *Users) Open() bool {
	r := u.defaultUser.Permissions()
	return r.On && r.NoPass
}

// Restricted reports whether a client needs a login to get the generated secret of the cluster bus,
// and with it full access.
func (u *Users) Restricted() bool { return u.restricts(u.defaultUser.Permissions()) }

// RestrictedClusterWide is like Restricted, for a node that has received the cluster-wide users.
func (u *Users) RestrictedClusterWide() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	s := u.shared[Default]
	return s != nil && s.perms != nil && u.restricts(s.perms)
}

func (u *Users) restricts(r *Permissions) bool {
	if open := r.On && r.NoPass; !open || r.all {
		return !open
	}
	c, found := u.table.Find("cairn.bussecret")
	return !found || !slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.allCommands || s.has(c.Number) })
}

// Get returns the named user, or nil.
func (u *Users) Get(name string) *User {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.byName[name]
}

// All returns the users, sorted by name.
func (u *Users) All() []*User {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.SortedFunc(maps.Values(u.byName), func(a, b *User) int { return strings.Compare(a.Name, b.Name) })
}

// Authenticate returns the named user if it may log in with the password, and nil otherwise.
func (u *Users) Authenticate(name string, password []byte) *User {
	user := u.Get(name)
	if user == nil || !user.Permissions().accepts(password) {
		return nil
	}
	return user
}

// ErrName indicates an invalid user name.
var ErrName = message("Usernames can't contain spaces or null characters")

const errNoName = message("Usernames can't be empty")

// Set applies rules to a user, creating it if necessary. If any rule is invalid, nothing changes.
func (u *Users) Set(name string, rules []string) (Change, error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.current(name)
	after, err := u.with(before, name, rules)
	if err != nil {
		return Change{}, err
	}
	return u.put(name, before, after), nil
}

// current returns a user's permissions, or those of a new user if it does not exist. The caller
// must hold mu.
func (u *Users) current(name string) *Permissions {
	if user := u.byName[name]; user != nil {
		return user.Permissions()
	}
	r := newPermissions(u.table)
	r.selectors[0].allChannels = u.AllChannels()
	return r
}

// with returns the result of applying rules to a copy of before.
func (u *Users) with(before *Permissions, name string, rules []string) (*Permissions, error) {
	switch {
	case name == "":
		return nil, errNoName
	case hasSpaces(name):
		return nil, ErrName
	}
	rules, err := mergeSelectors(rules)
	if err != nil {
		return nil, err
	}
	after := before.clone()
	return after, after.apply(rules, u.table, u.AllChannels())
}

// put sets a user's permissions, creating the user if necessary. The caller must hold mu.
func (u *Users) put(name string, before, after *Permissions) Change {
	user := u.byName[name]
	if user == nil {
		user = &User{Name: name}
		u.byName[name] = user
	}
	user.perms.Store(after)
	return Change{user, before, after}
}

// SetPassword sets the default user's password (requirepass). An empty password removes it.
func (u *Users) SetPassword(password string) {
	rules := []string{"resetpass", ">" + password}
	if password == "" {
		rules = []string{"nopass"}
	}
	if _, err := u.Set(Default, rules); err != nil {
		panic(err) // password rules are always valid
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.password = password
}

// OnlyPassword reports whether the default user is exactly as SetPassword(password) would leave a
// new one.
func (u *Users) OnlyPassword(password string) bool {
	r := u.defaultUser.Permissions()
	if !r.On || !r.All() || len(r.selectors) > 1 || r.SkipSanitize {
		return false
	}
	if password == "" {
		return r.NoPass
	}
	return len(r.passwords) == 1 && r.passwords[0] == hash([]byte(password))
}

// ErrDeleteDefault is returned for an attempt to delete the default user.
var ErrDeleteDefault = message("The 'default' user cannot be removed")

// Delete deletes the named users. It ignores names that do not exist.
func (u *Users) Delete(names []string) ([]Change, error) {
	if slices.Contains(names, Default) {
		return nil, ErrDeleteDefault
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	var deleted []Change
	for _, name := range names {
		if user := u.byName[name]; user != nil {
			delete(u.byName, name)
			deleted = append(deleted, u.revoke(user))
		}
	}
	return deleted, nil
}

// revoke removes all permissions from a deleted user, whose connections may still have requests in
// progress.
func (u *Users) revoke(user *User) Change {
	before := user.Permissions()
	user.perms.Store(newPermissions(u.table))
	return Change{User: user, Before: before}
}

// replace replaces all users with the given ones, except for cluster-wide users. A user in both
// sets keeps its identity and gets the new permissions.
func (u *Users) replace(with map[string]*Permissions) (changes []Change) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if with[Default] == nil {
		with[Default] = u.unrestricted()
		if u.password != "" {
			with[Default].NoPass, with[Default].passwords = false, []string{hash([]byte(u.password))}
		}
	}
	u.applyShared(with)
	for name, user := range u.byName {
		if with[name] == nil {
			delete(u.byName, name)
			changes = append(changes, u.revoke(user))
		}
	}
	for name, perms := range with {
		user := u.byName[name]
		if user == nil {
			user = &User{Name: name}
			user.perms.Store(perms)
			u.byName[name] = user
			continue
		}
		changes = append(changes, Change{user, user.perms.Swap(perms), perms})
	}
	return changes
}
