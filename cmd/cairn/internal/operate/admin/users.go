package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
)

// UsersReport reports whether the nodes of a cluster have the same ACL users. It contains no
// passwords or password hashes.
type UsersReport struct {
	// Base is the node that the others are compared with, and Users is its number of users.
	Base  string
	Users int
	Nodes int
	// Problems has a line for each node that has different users or did not respond.
	Problems []string
}

var errNoSharedUsers = errors.New("the node's release does not support cluster-wide users: upgrade it, or use another node")

// ChangeUsers sends SETUSER, DELUSER or SHARE to a node, which applies it to its whole cluster.
func (a *Client) ChangeUsers(ctx context.Context, addr string, change []string) error {
	err := a.Session(ctx, addr, func(conn *wire.Conn) error {
		v, err := conn.Do(append([]string{"CAIRN.ACL"}, change...)...)
		if err != nil {
			return err
		}
		if strings.HasPrefix(v.Text, "ERR unknown command") {
			return errNoSharedUsers
		}
		return v.Err()
	})
	if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	return nil
}

// Users compares the users of all nodes of a cluster with those of the node at addr.
func (a *Client) Users(ctx context.Context, addr string) (*UsersReport, error) {
	answers, err := a.Cluster(ctx, []string{addr})
	if err != nil {
		return nil, err
	}
	lists := make([]userList, len(answers))
	var wg sync.WaitGroup
	for i := range answers {
		wg.Go(func() { lists[i] = a.userList(ctx, &answers[i]) })
	}
	wg.Wait()
	base := lists[0]
	if base.unsupported {
		base.err = errNoSharedUsers
	}
	if base.err != nil {
		return nil, fmt.Errorf("%s: %w", addr, base.err)
	}
	r := &UsersReport{Base: addr, Users: len(base.users), Nodes: len(lists)}
	for _, l := range lists[1:] {
		if problem := l.diff(base); problem != "" {
			r.Problems = append(r.Problems, l.addr+"  "+problem)
		}
	}
	slices.Sort(r.Problems)
	return r, nil
}

// userList is one node's reply to ACL LIST, by user name.
type userList struct {
	addr  string
	users map[string]userRules
	// unsupported is set if the node's release does not support cluster-wide users.
	unsupported bool
	err         error
}

// userRules holds a user's rules, and separately its password hashes.
type userRules struct{ rules, passwords string }

func (a *Client) userList(ctx context.Context, answer *NodeState) userList {
	l := userList{addr: answer.Addr, users: map[string]userRules{}, err: answer.Err}
	if l.err != nil {
		return l
	}
	if _, shares := answer.fields["cluster_users"]; !shares {
		l.unsupported = true
		return l
	}
	l.err = a.Session(ctx, answer.Addr, func(conn *wire.Conn) error {
		v, err := conn.Must("ACL", "LIST")
		for _, line := range v.Elems {
			name, rules := parseUser(line.Text)
			l.users[name] = rules
		}
		return err
	})
	return l
}

// parseUser parses a line of ACL LIST.
func parseUser(line string) (name string, u userRules) {
	words := strings.Split(strings.TrimPrefix(line, "user "), " ")
	var rules, passwords []string
	for _, word := range words[1:] {
		switch {
		case strings.HasPrefix(word, "#"):
			passwords = append(passwords, word)
		case word != "sanitize-payload" && word != "skip-sanitize-payload": // no effect in Cairn
			rules = append(rules, word)
		}
	}
	slices.Sort(passwords)
	return words[0], userRules{strings.Join(rules, " "), strings.Join(passwords, " ")}
}

// diff describes how a node's users differ from base, or returns "" if they are equal.
func (l userList) diff(base userList) string {
	if l.unsupported {
		return "runs a release without cluster-wide users; it will receive them after an upgrade"
	}
	if l.err != nil {
		return "no answer: " + l.err.Error() + "; it will receive the users when it returns"
	}
	var differ []string
	for _, name := range slices.Sorted(maps.Keys(base.users)) {
		want := base.users[name]
		switch u, ok := l.users[name]; {
		case !ok:
			differ = append(differ, name+" (missing)")
		case u.rules != want.rules:
			differ = append(differ, name+" (rules)")
		case u.passwords != want.passwords:
			differ = append(differ, name+" (passwords)")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(l.users)) {
		if _, ok := base.users[name]; !ok {
			differ = append(differ, name+" (only there)")
		}
	}
	if len(differ) == 0 {
		return ""
	}
	return "has different users: " + strings.Join(differ, ", ")
}

// String formats the report for display.
func (r *UsersReport) String() string {
	if len(r.Problems) == 0 {
		return fmt.Sprintf("%s the same users: %d\n", human.Count(r.Nodes, "node has", "nodes have"), r.Users)
	}
	return fmt.Sprintf("compared with %s (users: %d):\n%s\n", r.Base, r.Users, strings.Join(r.Problems, "\n"))
}
