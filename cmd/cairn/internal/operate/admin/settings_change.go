package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
)

// Values of NodeChange.State.
const (
	changePlanned = "planned"
	changeApplied = "applied" // and saved
	changeFailed  = "failed"  // the node is unchanged
	changeUnknown = "unknown" // the reply was lost
	changeSkipped = "skipped"
)

// Assignment is a directive and its new value.
type Assignment struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// SettingsChange is the plan for setting directives on all nodes and, after Apply, its result. Its
// exported fields contain no secrets.
type SettingsChange struct {
	Set      []Assignment  `json:"set"`
	Previous []Setting     `json:"previous"`
	Nodes    []*NodeChange `json:"nodes"`
	// NeedRestart lists the nodes on which a value takes effect only after a restart.
	NeedRestart []string `json:"need_restart"`
	Warnings    []string `json:"warnings"`

	client *Client
	set    []Assignment // not masked
}

// NodeChange is the part of a SettingsChange that concerns one node.
type NodeChange struct {
	Address string `json:"address"`
	// State is "planned", "applied", "failed", "unknown" (the reply was lost) or "skipped".
	State string `json:"state"`
	Error string `json:"error,omitempty"`
	File  string `json:"file,omitempty"` // where the node saves the values
	// Restart lists the directives that take effect at the node's next start.
	Restart []string `json:"restart,omitempty"`
	// Overridden maps a directive to the source that overrides the saved value at startup.
	Overridden map[string]string `json:"overridden,omitempty"`

	client  *Client // has the credentials that the node accepts
	values  map[string]string
	ignored []string
}

// ParseAssignments validates NAME VALUE pairs that are meant for all nodes.
func ParseAssignments(words []string) ([]Assignment, error) {
	if len(words) == 0 || len(words)%2 != 0 {
		return nil, errors.New("expected NAME VALUE [NAME VALUE ...]; quote a value that contains spaces")
	}
	var set []Assignment
	for pair := range slices.Chunk(words, 2) {
		name, err := config.Canonical(pair[0])
		switch {
		case err != nil:
			return nil, fmt.Errorf("%s: %w", displayValue(pair[0]), err)
		case config.PerNode(name):
			return nil, fmt.Errorf("%s is specific to each node, so it cannot be set on all of them: edit the node's configuration", name)
		case assigned(set, name) != nil:
			return nil, fmt.Errorf("%s is given more than once", name)
		}
		set = append(set, Assignment{name, pair[1]})
	}
	return set, nil
}

func assigned(set []Assignment, name string) *Assignment {
	if i := slices.IndexFunc(set, func(a Assignment) bool { return a.Name == name }); i >= 0 {
		return &set[i]
	}
	return nil
}

// PlanSettings asks every node to validate the assignments, and changes nothing. An unreachable
// node is an error, unless skipUnreachable is set.
func (a *Client) PlanSettings(ctx context.Context, addr string, set []Assignment, skipUnreachable bool) (*SettingsChange, error) {
	c := &SettingsChange{client: a, set: slices.Clone(set), NeedRestart: []string{}, Warnings: []string{}}
	nodes, err := c.discover(ctx, addr)
	if err != nil {
		return nil, err
	}
	problems := map[string][]string{} // addresses by problem
	c.readValues(ctx, nodes)
	c.pairPasswords()
	for i, n := range c.Nodes {
		switch err := nodes[i].Err; {
		case err == nil:
			if err := c.persist(ctx, n, true); err != nil {
				problems[err.Error()] = append(problems[err.Error()], n.Address)
			}
		case skipUnreachable && !nodes[i].authFailed():
			n.State, n.Error = changeSkipped, err.Error()
		default:
			why := err.Error()
			if !nodes[i].authFailed() {
				why = "unreachable (" + why + "); to change only the other nodes, pass --skip-unreachable"
			}
			problems[why] = append(problems[why], n.Address)
		}
	}
	if len(problems) > 0 {
		return nil, fmt.Errorf("nothing was changed:%s", groupedLines(problems, len(nodes)))
	}
	if err := c.checkDatabases(nodes); err != nil {
		return nil, err
	}
	c.describe(nodes)
	c.warnAboutEffects(ctx, nodes)
	return c, nil
}

// discover finds the nodes and the credentials for each. After an interrupted change of
// requirepass, some nodes have the new password.
func (c *SettingsChange) discover(ctx context.Context, addr string) ([]NodeState, error) {
	clients := []*Client{c.client}
	if p := assigned(c.set, "requirepass"); p != nil && cmp.Or(c.client.Access.User, "default") == "default" {
		next := *c.client
		next.Access.Password = p.Value
		clients = append(clients, &next)
	}
	nodes, err := clients[0].Cluster(ctx, []string{addr})
	if err != nil && len(clients) > 1 {
		slices.Reverse(clients)
		nodes, _ = clients[0].Cluster(ctx, []string{addr}) // the first error is the one to report
	}
	if len(nodes) == 0 {
		return nil, err
	}
	nodes = sortedByAddress(nodes)
	for i := range nodes {
		n := &NodeChange{Address: nodes[i].Addr, State: changePlanned, client: clients[0]}
		if nodes[i].Err != nil && len(clients) > 1 {
			if again := clients[1].Node(ctx, n.Address); again.Err == nil {
				nodes[i], n.client = again, clients[1]
			}
		}
		c.Nodes = append(c.Nodes, n)
	}
	return nodes, nil
}

// readValues reads the current directives. It records a failure in the node's Err.
func (c *SettingsChange) readValues(ctx context.Context, nodes []NodeState) {
	for i, n := range c.Nodes {
		if nodes[i].Err == nil {
			nodes[i].Err = n.client.Session(ctx, n.Address, func(conn *wire.Conn) (err error) {
				n.values, err = readSettings(conn, "*")
				return err
			})
		}
	}
}

// pairPasswords keeps replication working. Nodes that log in to each other as the default user need
// masterauth to equal requirepass.
func (c *SettingsChange) pairPasswords() {
	password, auth := assigned(c.set, "requirepass"), assigned(c.set, "masterauth")
	usesDefault := func(n *NodeChange) bool {
		user := n.values["masteruser"]
		if u := assigned(c.set, "masteruser"); u != nil {
			user = u.Value
		}
		return n.values != nil && cmp.Or(user, "default") == "default"
	}
	if len(c.Nodes) < 2 || !slices.ContainsFunc(c.Nodes, usesDefault) || password == nil && auth == nil {
		return
	}
	ownUser := slices.ContainsFunc(c.Nodes, func(n *NodeChange) bool { return n.values != nil && !usesDefault(n) })
	if auth == nil && !ownUser {
		c.set = append(c.set, Assignment{"masterauth", password.Value})
		return
	}
	if slices.ContainsFunc(c.Nodes, func(n *NodeChange) bool {
		return usesDefault(n) && c.next(n, "masterauth") != c.next(n, "requirepass")
	}) {
		c.Warnings = append(c.Warnings, "masterauth will differ from requirepass: replication and slot migration fail unless the default user accepts it")
	}
}

// next returns the value that a node has for a directive after the change.
func (c *SettingsChange) next(n *NodeChange, name string) string {
	if a := assigned(c.set, name); a != nil {
		return a.Value
	}
	return n.values[name]
}

// checkDatabases rejects a number of databases that excludes one with keys.
func (c *SettingsChange) checkDatabases(nodes []NodeState) error {
	for _, n := range nodes {
		a := assigned(c.set, map[bool]string{true: "databases", false: "cluster-databases"}[n.standalone])
		if a == nil {
			continue
		}
		if n.keysErr != nil {
			return fmt.Errorf("nothing was changed: failed to check which databases of %s have keys: %w", n.Addr, n.keysErr)
		}
		if count, err := strconv.Atoi(a.Value); err == nil && count < n.databases {
			return fmt.Errorf("nothing was changed: %s has keys in database %d, so %s must be at least %d", n.Addr, n.databases-1, a.Name, n.databases)
		}
	}
	return nil
}

// rejectedError is a node's error reply, which means that the node is unchanged.
type rejectedError struct{ reply string }

func (e rejectedError) Error() string {
	text := strings.TrimPrefix(e.reply, "ERR ")
	if rest, ok := strings.CutPrefix(text, "CONFIG SET failed (possibly related to argument '"); ok {
		text = strings.Replace(rest, "') - ", ": ", 1)
	}
	switch {
	case strings.HasPrefix(text, "unknown subcommand"):
		return "the node's release cannot persist directives: upgrade it"
	case strings.HasSuffix(text, "can't set protected config"):
		return text + "; edit the configuration file, or start the node with enable-protected-configs"
	}
	return text
}

// persist sends CONFIG PERSIST and records the node's reply. The command is atomic, so no new
// connection is needed between setting a password and saving it.
func (c *SettingsChange) persist(ctx context.Context, n *NodeChange, dryRun bool) error {
	request := []string{"CONFIG", "PERSIST"}
	if dryRun {
		request = append(request, "DRYRUN")
	}
	for _, a := range c.set {
		request = append(request, a.Name, a.Value)
	}
	var reply wire.Value
	connected := false
	err := n.client.Session(ctx, n.Address, func(conn *wire.Conn) (err error) {
		connected = true
		reply, err = conn.Do(request...)
		return err
	})
	switch {
	case err != nil && connected:
		return err
	case err != nil:
		return rejectedError{err.Error()}
	case reply.IsError():
		return rejectedError{reply.Text}
	}
	n.Restart, n.ignored, n.Overridden = nil, nil, map[string]string{}
	for _, effect := range reply.Elems {
		name := effect.Field("name").Text
		n.File = effect.Field("file").Text
		if effect.Field("restart").Text == "yes" {
			n.Restart = append(n.Restart, name)
		}
		if effect.Field("ignored").Text == "yes" {
			n.ignored = append(n.ignored, name)
		}
		if source := effect.Field("overridden-by").Text; source != "" {
			n.Overridden[name] = source
		}
	}
	return nil
}

// Apply changes the nodes one at a time, and calls progress with the number that it has tried. Some
// values, such as the name of a certificate file, fail only when they are applied, so it stops if
// the first node fails. It returns an error unless all nodes have the values.
func (c *SettingsChange) Apply(ctx context.Context, progress func(done int64)) error {
	applied, stopped := 0, false
	for i, n := range c.Nodes {
		switch {
		case n.State != changePlanned:
		case ctx.Err() != nil:
			n.State, n.Error = changeSkipped, "interrupted"
		case stopped:
			n.State, n.Error = changeSkipped, "the first node failed"
		default:
			// An interruption must not hide the outcome of a request that was sent.
			err := c.persist(context.WithoutCancel(ctx), n, false)
			if err == nil {
				n.State = changeApplied
				applied++
				break
			}
			n.State, n.Error, stopped = changeUnknown, err.Error(), applied == 0
			if errors.As(err, new(rejectedError)) {
				n.State = changeFailed
			}
		}
		progress(int64(i + 1))
	}
	c.listRestarts()
	if applied < len(c.Nodes) {
		return fmt.Errorf("%d of %d nodes were changed; fix the cause and run the command again", applied, len(c.Nodes))
	}
	return nil
}

func (c *SettingsChange) listRestarts() {
	c.NeedRestart = []string{}
	for _, n := range c.Nodes {
		if len(n.Restart) > 0 && (n.State == changePlanned || n.State == changeApplied) {
			c.NeedRestart = append(c.NeedRestart, n.Address)
		}
	}
}
