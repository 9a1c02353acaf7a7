// Package config implements the server's configuration: Redis's file format and directive names,
// Cairn's additional directives, and CONFIG GET, SET and REWRITE. A single table declares all
// directives. The package is not a stable API.
package config

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/glob"
)

// Config is the live configuration of a node. Its typed getters cost one atomic load, which is
// cheap enough for the hot path. Set changes several values as one all-or-nothing operation.
type Config struct {
	// values[i] is the current value of all[i].
	values []atomic.Pointer[value]
	// sources, renames, warnings and digest are results of loading; they never change.
	sources
	renames  []Rename
	warnings []error
	digest   string
	// users holds the user directives. It never changes after loading.
	users []UserLine
	// overrides, savedPath and savedNames are also results of loading; see persist.go.
	overrides  map[*Directive]override
	savedPath  string // "" if the node does not use SavedFile
	savedNames []string
	// pendingNames is separate from pending so that INFO does not wait for a file to be synced.
	pendingNames atomic.Pointer[[]string]
	// shared is separate from state so that a lease renewal does not wait for one either.
	shared atomic.Pointer[sharedState]
	// secretFiles never changes after loading; see secretfiles.go.
	secretFiles []*secretFile
	secretErr   atomic.Pointer[error]
	// mu serializes Set, Persist and Rewrite and guards the fields below.
	mu       wake.Mutex
	watchers []watcher
	state    state
	// pending holds the persisted values of directives that change only at startup.
	pending map[*Directive]*value
	// checkStart validates the configuration of the next start; see OnPersist.
	checkStart func(next *Config) error
	// rewriteUsers returns the users for Rewrite; see OnRewrite.
	rewriteUsers func(OtherSources) (SavedUsers, error)
}

// UserLine is a "user name rules…" directive.
type UserLine struct {
	FileError
	Words []string // without "user"
}

// watcher is a callback for changes to some directives.
type watcher struct {
	on []*Directive
	fn func() error
}

// newConfig returns a configuration with default values.
func newConfig() *Config {
	c := &Config{values: make([]atomic.Pointer[value], len(all)), state: state{entries: map[*Directive]entry{}}}
	for i, d := range all {
		args := []string{d.defaultOn(runtime.GOMAXPROCS(0))}
		if d.Kind == List && d.Default != "" {
			args = strings.Fields(d.Default)
		}
		v, err := d.parse(args, value{})
		if err != nil {
			panic(fmt.Sprintf("config: default of %s: %v", d.Name, err))
		}
		v.automatic = d.Flags&Automatic != 0
		c.values[i].Store(&v)
	}
	c.shared.Store(new(sharedState))
	return c
}

// Default returns the default configuration.
func Default() *Config { return newConfig() }

func (c *Config) value(d *Directive) *value { return c.values[index[d]].Load() }

// Get returns the name/value pairs of the directives that match any of the glob patterns, ignoring
// case and sorted by name. Aliases count as separate names. Hidden directives and the names used by
// other versions match only a pattern without wildcards.
func (c *Config) Get(patterns []string) [][2]string {
	found := map[string][2]string{}               // by lower-case name
	for _, p := range slices.Backward(patterns) { // the first match decides the spelling
		if !strings.ContainsAny(p, "[*?") {
			if d := find(p); d != nil {
				found[strings.ToLower(p)] = [2]string{p, c.value(d).text} // spelled as requested, as in Redis
			}
			continue
		}
		for name, d := range byName {
			if d.Flags&Hidden == 0 && glob.Match([]byte(p), []byte(name), true) {
				found[name] = [2]string{name, c.value(d).text}
			}
		}
	}
	out := slices.Collect(maps.Values(found))
	slices.SortFunc(out, func(a, b [2]string) int { return strings.Compare(a[0], b[0]) })
	return out
}

// Set applies name/value pairs atomically. Its error has the text that Redis sends, without the
// "ERR " prefix.
func (c *Config) Set(pairs [][2]string) error { return c.SetFromClient(pairs, false) }

// SetFromClient is Set for a client's CONFIG SET. local reports whether the client is on this
// machine, which enable-protected-configs may require.
func (c *Config) SetFromClient(pairs [][2]string, local bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	changes, err := c.plan(pairs, func(d *Directive) error { return c.settable(d, local) })
	if err != nil {
		return err
	}
	if err := c.apply(changes); err != nil {
		return err
	}
	if err := c.record(c.proposals(changes)); err != nil {
		c.revert(changes)
		return setError(changes[0].name, fmt.Errorf("failed to save the cluster-wide directives: %w", err))
	}
	return nil
}

// apply makes all of the changes, or none if a watcher fails.
func (c *Config) apply(changes []change) error {
	c.swap(changes)
	if err := c.notify(changes); err != nil {
		c.revert(changes)
		return setError(changes[0].name, err)
	}
	return nil
}

// revert undoes changes that have been swapped in.
func (c *Config) revert(changes []change) {
	c.swap(changes)
	// Let the watchers that applied the change revert it. A second error cannot be reported.
	_ = c.notify(changes)
}

// change is a directive with its new value or, once applied, its previous value.
type change struct {
	name string // as the caller wrote it
	d    *Directive
	v    *value
}

// plan parses and checks the pairs without changing anything.
func (c *Config) plan(pairs [][2]string, permitted func(*Directive) error) ([]change, error) {
	var changes []change
	for _, p := range pairs {
		d := find(p[0])
		if d == nil {
			name, _, _ := strings.Cut(p[0], "\x00") // Redis quotes C strings
			return nil, message(fmt.Sprintf("Unknown option or number of arguments for CONFIG SET - '%s'", name))
		}
		if err := permitted(d); err != nil {
			return nil, setError(p[0], err)
		}
		if slices.ContainsFunc(changes, func(ch change) bool { return strings.EqualFold(ch.name, p[0]) }) {
			return nil, setError(p[0], errors.New("duplicate parameter"))
		}
		changes = append(changes, change{name: p[0], d: d})
	}
	for i, p := range pairs {
		d := changes[i].d
		args := []string{p[1]}
		if d.splits() && p[1] != "" {
			args = strings.Split(p[1], " ")
		}
		v, err := d.parse(args, *c.value(d))
		if err != nil {
			return nil, setError(strings.ToLower(p[0]), err)
		}
		changes[i].v = &v
	}
	return changes, nil
}

// splits reports whether a single-argument value is split into words.
func (d *Directive) splits() bool { return d.Kind == List && d.Flags&Unsplit == 0 }

var errProtected = errors.New("can't set protected config")

func (c *Config) allowsProtected(local bool) bool {
	allowed := c.value(protectedConfigs).text
	return allowed == "yes" || allowed == "local" && local
}

func (c *Config) settable(d *Directive, local bool) error {
	if d.Flags&Protected != 0 && !c.allowsProtected(local) {
		return errProtected
	}
	if d.Flags&Hot == 0 {
		return errors.New("can't set immutable config")
	}
	return nil
}

// message is an error with Redis's exact text, including capitalization and punctuation.
type message string

func (m message) Error() string { return string(m) }

func setError(name string, err error) error {
	return message(fmt.Sprintf("CONFIG SET failed (possibly related to argument '%s') - %v", name, err))
}

// swap exchanges the current values with those in changes, so a second call undoes the first.
func (c *Config) swap(changes []change) {
	for i := range changes {
		changes[i].v = c.values[index[changes[i].d]].Swap(changes[i].v)
	}
	// A directive may appear twice, by its name and its alias, so undo in reverse order.
	slices.Reverse(changes)
}

// notify calls the watchers of changes that have been swapped in, until one fails.
func (c *Config) notify(changes []change) error {
	for _, w := range c.watchersOf(changes) {
		if err := w.fn(); err != nil {
			return err
		}
	}
	return nil
}

// watchersOf returns the watchers of the directives whose value changed or is no longer automatic,
// or that are Volatile or Automatic.
func (c *Config) watchersOf(changes []change) []watcher {
	changed := func(d *Directive) bool {
		return slices.ContainsFunc(changes, func(ch change) bool {
			v := c.value(d)
			return ch.d == d && (ch.v.text != v.text || ch.v.automatic != v.automatic || d.Flags&(Volatile|Automatic) != 0)
		})
	}
	return slices.DeleteFunc(slices.Clone(c.watchers), func(w watcher) bool { return !slices.ContainsFunc(w.on, changed) })
}

// OnChange registers fn to be called after a Set that changes any of the named directives. If fn
// returns an error, the Set is rolled back. fn reads the new values with the getters and must not
// call Set.
func (c *Config) OnChange(names []string, fn func() error) {
	w := watcher{fn: fn}
	for _, n := range names {
		d := byName[n]
		if d == nil {
			panic("config: unknown directive " + n)
		}
		w.on = append(w.on, d)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.watchers = append(c.watchers, w)
}

// Rename is a line "rename-command From To". An empty To disables the command.
type Rename struct{ From, To string }

// Renames returns the rename-command lines in the order in which they apply.
func (c *Config) Renames() []Rename { return c.renames }

// Warnings describes the loaded lines that request an unsupported feature.
func (c *Config) Warnings() []error { return c.warnings }

// Digest returns a hash of the lines that were loaded.
func (c *Config) Digest() string { return c.digest }

// UserLines returns the user directives.
func (c *Config) UserLines() []UserLine { return c.users }

// OtherSources is the part of the configuration that stays in effect if Rewrite removes the users
// and requirepass from the configuration file.
type OtherSources struct {
	Users       []UserLine
	RequirePass string
}

// SavedUsers describes the users in a rewritten configuration file.
type SavedUsers struct {
	// Lines replaces the file's user directives, and its comments that start with ReplacedPrefix.
	Lines []string
	// DropRequirePass removes requirepass from the file, because the default user has replaced it.
	DropRequirePass bool
}

// ReplacedPrefix starts the comment that records which requirepass a saved default user replaces.
const ReplacedPrefix = "# The default user replaces the requirepass with the SHA-256 hash "

// OnRewrite sets the function from which Rewrite gets the users. It must not lock the Config.
func (c *Config) OnRewrite(fn func(OtherSources) (SavedUsers, error)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rewriteUsers = fn
}

// File returns the path of the configuration file, or "" if there is none.
func (c *Config) File() string { return c.path }
