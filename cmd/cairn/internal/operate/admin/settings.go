package admin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/wire"
)

// Settings compares the directives of several nodes. It contains no secrets.
type Settings struct {
	Nodes    []string      `json:"nodes"`    // the addresses of the nodes that were read, sorted
	Settings []Setting     `json:"settings"` // sorted by name
	Failed   []NodeFailure `json:"failed"`   // the nodes that could not be read
}

// Setting holds the values of one directive.
type Setting struct {
	Name string `json:"name"`
	// Values has an entry for each distinct value, the most common first. A node whose release
	// lacks the directive appears in none.
	Values []SettingValue `json:"values"`
	// Differs is set if there are several values, unless the directive is PerNode.
	Differs bool `json:"differs"`
	PerNode bool `json:"per_node,omitempty"`
	Secret  bool `json:"secret,omitempty"` // values other than "" are masked
	// NeedRestart lists the nodes that have saved another value for their next start.
	NeedRestart []string `json:"need_restart,omitempty"`
}

// SettingValue is a value and the addresses of the nodes that have it.
type SettingValue struct {
	Value string   `json:"value"`
	Nodes []string `json:"nodes"`
}

// NodeFailure is the reason why a request to a node failed.
type NodeFailure struct {
	Address string `json:"address"`
	Error   string `json:"error"`
}

// Settings reads the directives that match the glob patterns, or all directives if there are no
// patterns, from the nodes that Cluster or Poll has returned.
func (a *Client) Settings(ctx context.Context, nodes []NodeState, patterns ...string) *Settings {
	if len(patterns) == 0 {
		patterns = []string{"*"}
	}
	nodes = sortedByAddress(nodes)
	values := make([]map[string]string, len(nodes))
	var wg sync.WaitGroup
	for i := range nodes {
		if n := &nodes[i]; n.Err == nil {
			wg.Go(func() {
				n.Err = a.Session(ctx, n.Addr, func(conn *wire.Conn) (err error) {
					values[i], err = readSettings(conn, patterns...)
					return err
				})
			})
		}
	}
	wg.Wait()
	return compareSettings(nodes, values)
}

func sortedByAddress(nodes []NodeState) []NodeState {
	return slices.SortedFunc(slices.Values(nodes), func(x, y NodeState) int { return strings.Compare(x.Addr, y.Addr) })
}

// readSettings returns a node's directives by their main names.
func readSettings(conn *wire.Conn, patterns ...string) (map[string]string, error) {
	v, err := conn.Do(append([]string{"CONFIG", "GET"}, patterns...)...)
	if err = cmp.Or(err, v.Err()); err != nil {
		return nil, err
	}
	values := map[string]string{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		name, _ := config.Canonical(v.Elems[i].Text) // a later release has names that are unknown here
		values[cmp.Or(name, v.Elems[i].Text)] = v.Elems[i+1].Text
	}
	return values, nil
}

// compareSettings groups the nodes by value. values[i] holds the directives of nodes[i].
func compareSettings(nodes []NodeState, values []map[string]string) *Settings {
	s := &Settings{Nodes: []string{}, Settings: []Setting{}, Failed: []NodeFailure{}}
	holders, pending := map[string]map[string][]string{}, map[string][]string{}
	for i, n := range nodes {
		if n.Err != nil {
			s.Failed = append(s.Failed, NodeFailure{n.Addr, n.Err.Error()})
			continue
		}
		s.Nodes = append(s.Nodes, n.Addr)
		for name, value := range values[i] {
			if holders[name] == nil {
				holders[name] = map[string][]string{}
			}
			holders[name][value] = append(holders[name][value], n.Addr)
		}
		for _, name := range n.pendingRestart() {
			pending[name] = append(pending[name], n.Addr)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(holders)) {
		one := Setting{Name: name, PerNode: config.PerNode(name), Secret: config.Secret(name), NeedRestart: pending[name]}
		for value, addrs := range holders[name] {
			one.Values = append(one.Values, SettingValue{masked(name, value), addrs})
		}
		slices.SortFunc(one.Values, func(x, y SettingValue) int {
			return cmp.Or(len(y.Nodes)-len(x.Nodes), strings.Compare(x.Nodes[0], y.Nodes[0]))
		})
		one.Differs = len(one.Values) > 1 && !one.PerNode
		s.Settings = append(s.Settings, one)
	}
	return s
}

// pendingRestart returns the directives whose saved values take effect at the node's next start.
func (answer *NodeState) pendingRestart() []string {
	return strings.FieldsFunc(answer.fields["config_pending_restart"], func(r rune) bool { return r == ',' })
}

// masked hides a password, including one in a URL.
func masked(name, value string) string {
	if config.Secret(name) && value != "" {
		return "********"
	}
	if u, err := url.Parse(value); err == nil && u.User != nil {
		return u.Redacted()
	}
	return value
}

// displayValue quotes a value that is empty or could control a terminal.
func displayValue(value string) string {
	if value == "" || !utf8.ValidString(value) || strings.ContainsFunc(value, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(value)
	}
	return value
}

// Differences returns the settings that differ between nodes, except for those that must differ.
func (s *Settings) Differences() []Setting {
	return slices.DeleteFunc(slices.Clone(s.Settings), func(one Setting) bool { return !one.Differs })
}

// String lists each directive with its value, or with each value and its nodes.
func (s *Settings) String() string {
	var b strings.Builder
	writeSettings(&b, "", s.Settings, len(s.Nodes))
	return b.String()
}

// writeSettings formats settings that were read from the given number of nodes.
func writeSettings(b *strings.Builder, indent string, settings []Setting, nodes int) {
	width := 0
	for _, s := range settings {
		width = max(width, len(s.Name))
	}
	for _, s := range settings {
		name := displayValue(s.Name)
		for _, v := range s.Values {
			fmt.Fprintf(b, "%s%-*s  %s", indent, width, name, displayValue(v.Value))
			if len(v.Nodes) < nodes {
				fmt.Fprintf(b, "  on %s", nodeList(v.Nodes, nodes))
			}
			b.WriteByte('\n')
			name = ""
		}
		if len(s.NeedRestart) > 0 {
			fmt.Fprintf(b, "%s%-*s  (changes at the next restart of %s)\n", indent, width, "", strings.Join(s.NeedRestart, " "))
		}
	}
}

// nodeList formats a subset of total nodes. If the subset is a large majority, it prints only their
// number, so that the exceptions stand out.
func nodeList(addrs []string, total int) string {
	if len(addrs) > 3 && len(addrs) > total/2 {
		return human.Count(len(addrs), "node", "nodes")
	}
	return strings.Join(addrs, " ")
}
