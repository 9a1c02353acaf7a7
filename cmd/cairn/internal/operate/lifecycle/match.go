package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
)

// NewNode is a node to add.
type NewNode struct {
	Addr string
	// Access applies until the node has received the cluster's users.
	Access wire.Access
}

// profile is a node's state, including all properties that a new node must share with the others.
type profile struct {
	NewNode
	state admin.NodeState
	// The replies to profileCommands, which may be errors.
	server, config, functions, users wire.Value
}

func (p *profile) String() string { return p.Addr }

func (p *profile) id() string { return p.state.Self().ID }

func (p *profile) info(field string) string { return wire.Fields(p.server.Text)[field] }

func (p *profile) setting(name string) string { return p.config.Field(name).Text }

// hasDirective reports whether the node's release has a directive.
func (p *profile) hasDirective(name string) bool { return p.config.Field(name).Kind != 0 }

// errNotEmpty returns the error for a new node that has keys, or does not report their number.
func (p *profile) errNotEmpty() error {
	if p.state.KeyCount() < 0 {
		return fmt.Errorf("failed to check that %s is empty: %w", p, p.state.KeyCountErr())
	}
	return fmt.Errorf("%s is not empty: start it with a new data directory, and keep the old one if it may have the only copy of its keys", p)
}

// backupTuning lists the backup settings that may safely differ between nodes: the backups can
// still be restored.
var backupTuning = []string{"backup-log-interval", "backup-snapshot-interval", "backup-keep"}

func profileCommands() [][]string {
	get := []string{
		"CONFIG", "GET", "backup-url", "backup-recipients", "masterauth", "cluster-bus-secret", "cluster-sentinel-name", "databases",
		"cluster-replica-no-failover",
		"maxdisk", "maxmemory-policy", "min-replicas-max-lag",
	}
	return [][]string{{"INFO", "server"}, slices.Concat(get, backupTuning, admin.SharedDirectives()), {"FUNCTION", "LIST", "WITHCODE"}, {"ACL", "LIST"}}
}

// describe queries a node's profile.
func (o *Operator) describe(ctx context.Context, n NewNode) (*profile, error) {
	client := o.client(n.Access)
	client.Extra = profileCommands()
	p := &profile{NewNode: n, state: client.Node(ctx, n.Addr)}
	if p.state.Err != nil {
		return p, fmt.Errorf("%s: %w", n.Addr, p.state.Err)
	}
	p.server, p.config, p.functions, p.users = p.state.Extra[0], p.state.Extra[1], p.state.Extra[2], p.state.Extra[3]
	// Only this reply identifies a standalone node, and names its configuration file.
	if err := p.server.Err(); err != nil && p.state.Standalone() {
		return p, fmt.Errorf("%s: INFO: %w", n.Addr, err)
	}
	return p, nil
}

// describeNew queries a node that may not have the cluster's users yet, or may have received them
// in an earlier run.
func (o *Operator) describeNew(ctx context.Context, n NewNode) (*profile, error) {
	n.Access.Pin.ExpectEmpty(n.Addr)
	o.Access.Pin.ExpectEmpty(n.Addr)
	anonymous := n.Access
	anonymous.User, anonymous.Password = "", ""
	for _, access := range []wire.Access{n.Access, o.Access, anonymous} {
		// Test the login with short commands: a node disconnects an unauthenticated client that
		// sends a command as long as those in profileCommands. A node without a password answers
		// AUTH with a plain ERR.
		switch state := o.client(access).Node(ctx, n.Addr); {
		case state.Err == nil:
			return o.describe(ctx, NewNode{n.Addr, access})
		case strings.Contains(state.Err.Error(), "does not look like a TLS handshake"):
			return nil, fmt.Errorf("%s does not use TLS on this port, unlike the cluster: give its tls-port", n.Addr)
		case !state.RejectsLogin() && !strings.Contains(state.Err.Error(), "AUTH"):
			return nil, fmt.Errorf("%s: %w: start the node, and check that this machine can reach it", n.Addr, state.Err)
		}
	}
	return nil, fmt.Errorf("%s rejects this user or password: configure it with the cluster's credentials, or pass its password with --new-node-password-file, and its user as redis://USER@%[1]s", n.Addr)
}

// compare records how a new node differs from ref, a primary. Replicas receive their primary's
// functions, and new primaries receive the functions that they lack.
func (o *Operator) compare(p *Plan, n, ref *profile, replica bool) {
	for _, x := range []*profile{n, ref} {
		if err := cmp.Or(x.server.Err(), x.config.Err(), x.functions.Err(), x.users.Err()); err != nil {
			o.rejectUnlessForced(p, "failed to compare %s with the other nodes: %v", x, err)
			return
		}
	}
	if have, want := n.info("cairn_version"), ref.info("cairn_version"); !strings.Contains(n.server.Text, "cairn_version:") {
		p.reject("%s is not a Cairn node", n)
	} else if o.reconciling && replica {
		// A shard that has lost a member must not wait for the end of a rolling upgrade, which in
		// turn waits for the shard.
		if have != want {
			p.warn("%s runs version %s, but %s runs %s.", n, have, ref, want)
		}
	} else if have != want {
		o.rejectUnlessForced(p, "%s runs version %s, but %s runs %s: install the same version", n, have, ref, want)
	} else if len(n.config.Elems) != len(ref.config.Elems) { // builds from source may have no version
		o.rejectUnlessForced(p, "%s runs a different build than %s, with different directives: install the same version", n, ref)
	}
	o.compareSettings(p, n, ref)
	o.compareFunctions(p, n, ref, replica)
	o.compareUsers(p, n, ref)
}

func (o *Operator) compareSettings(p *Plan, n, ref *profile) {
	required := []string{"backup-url", "backup-recipients", "cluster-databases"}
	if ref.state.Standalone() {
		required[2] = "databases"
	}
	names := slices.Concat(required, backupTuning, admin.SharedDirectives(), []string{"cluster-sentinel-name", "maxdisk", "maxmemory-policy"})
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		have, want := n.setting(name), ref.setting(name)
		inherited := config.ClusterWide(name) && !ref.state.Standalone()
		if have == want || inherited || !n.hasDirective(name) || !ref.hasDirective(name) {
			continue
		}
		text := fmt.Sprintf("%s has %s %q, but %s has %q", n, name, redact(have), ref, redact(want))
		if slices.Contains(required, name) {
			o.rejectUnlessForced(p, "%s: restart it with the same value", text)
		} else {
			p.warn("%s.", text)
		}
	}
	if !ref.state.Standalone() && n.setting("cluster-bus-secret") != ref.setting("cluster-bus-secret") {
		o.rejectUnlessForced(p, "%s has a different cluster-bus-secret than %s: restart it with the same value", n, ref)
	}
	if n.setting("masterauth") == "" && (ref.setting("masterauth") != "" || ref.needsPassword()) {
		o.rejectUnlessForced(p, "%s has no masterauth, so it cannot log in to a primary: set masterauth on it", n)
	}
}

// needsPassword reports whether the node rejects a replica that sends no password.
func (p *profile) needsPassword() bool {
	return slices.ContainsFunc(p.users.Strings(), func(line string) bool {
		words := strings.Fields(line)
		return strings.HasPrefix(line, "user default ") && (!slices.Contains(words, "nopass") || slices.Contains(words, "off"))
	})
}

// redact hides the password of a URL.
func redact(value string) string {
	if u, err := url.Parse(value); err == nil && u.User != nil {
		return u.Redacted()
	}
	return value
}

func (o *Operator) compareFunctions(p *Plan, n, ref *profile, replica bool) {
	have, want := admin.Libraries(n.functions), admin.Libraries(ref.functions)
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if have[name] != want[name] {
			o.rejectUnlessForced(p, "%s has function library %q, which %s lacks or has in another version: run FUNCTION FLUSH on it", n, name, ref)
		}
	}
	missing := slices.DeleteFunc(slices.Sorted(maps.Keys(want)), func(name string) bool { return have[name] != "" })
	switch {
	case len(missing) == 0:
	case replica:
		p.note("%s will receive function libraries from its primary: %s.", n, quote(missing))
	default:
		p.note("Function libraries will be copied to %s: %s.", n, quote(missing))
	}
}

// compareUsers accepts differences that the cluster-wide users can account for. Nodes report only
// the number of cluster-wide users, so checkUsers decides after the node has joined.
func (o *Operator) compareUsers(p *Plan, n, ref *profile) {
	differ, extra := admin.DifferentUsers(ref.users, n.users)
	if len(extra) > 0 {
		o.rejectUnlessForced(p, "%s has users that %s lacks: %s: delete them from its configuration", n, ref, quote(extra))
	}
	switch {
	case len(differ) == 0:
	case int64(len(differ)) <= admin.Number(ref.state.Fields()["cluster_users"]):
		p.note("%s will receive cluster-wide users when it joins: %s.", n, quote(differ))
	default:
		o.rejectUnlessForced(p, "%v", usersError(n.Addr, ref, differ))
	}
}

func usersError(addr string, ref *profile, differ []string) error {
	advice := "configure the same users as on the other nodes"
	if !ref.state.Standalone() {
		advice += ", or make the users cluster-wide with cairn cluster acl"
	}
	return fmt.Errorf("%s lacks these users of %s, or defines them differently: %s: %s", addr, ref, quote(differ), advice)
}

// checkUsers returns an error if a node that has joined does not have the users of ref.
func (o *Operator) checkUsers(ctx context.Context, addr string, ref *profile) error {
	if o.Force || ref == nil {
		return nil
	}
	want, err := o.client(o.Access).Call(ctx, ref.Addr, "ACL", "LIST")
	if err != nil {
		want = ref.users // ref may have failed since the plan was made
	}
	have, err := o.client(o.Access).Call(ctx, addr, "ACL", "LIST")
	if err != nil {
		return fmt.Errorf("%s: ACL LIST: %w", addr, err)
	}
	if differ, _ := admin.DifferentUsers(want, have); len(differ) > 0 {
		return usersError(addr, ref, differ)
	}
	return nil
}

// quote formats names that users have chosen.
func quote(names []string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = fmt.Sprintf("%q", name)
	}
	return strings.Join(quoted, ", ")
}

// requiredReplicas returns the number of replicas without which the node rejects writes as a
// primary, and the directive that demands them.
func (p *profile) requiredReplicas() (count int, directive string) {
	return admin.RequiredReplicas(p.setting)
}
