package proxy

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
)

// A namespace prefixes a user's keys with a hash tag. The first tag in a name determines its slot,
// so all these keys share one. The user's ACL rules reject any key that the proxy cannot rewrite,
// such as one that a script builds.
type namespace struct {
	prefix []byte
	slot   int
}

func newNamespace(n remote.Namespace) *namespace {
	prefix := []byte(n)
	return &namespace{prefix, int(keys.Slot(prefix))}
}

func (n *namespace) key(name []byte) []byte { return slices.Concat(n.prefix, name) }

// namespaceRules lists the commands that concern all keys of a database.
func namespaceRules() []rule {
	return []rule{
		{special, (*session).scan, "scan"},
		{special, (*session).listNamespace, "keys"},
		{special, (*session).countNamespace, "dbsize"},
		{special, (*session).flushNamespace, "flushdb flushall"},
		{refused, nil, "randomkey swapdb"},
	}
}

// inNamespace returns the route that replaces r in a namespace.
func inNamespace(r route, rules map[string]rule) *route {
	r.names = keyNamesOf(r.Command)
	if rule, listed := rules[r.Name]; listed {
		r.class, r.run = rule.class, rule.run
	} else if r.Flags&command.UsesIndexes != 0 || r.Group == "search" {
		r.class = refused
	}
	return &r
}

// addPrefix rewrites a request in place. A malformed one can still have some keys.
func (s *session) addPrefix(r *route, args [][]byte) error {
	if s.keys, _ = r.KeysOf(s.keys[:0], args); r.Flags&command.Pubsub != 0 {
		s.keys = s.keys[:0]
	}
	if r.Name == "sort" || r.Name == "sort_ro" {
		s.keys = appendSortPatterns(s.keys, args)
	}
	slices.Sort(s.keys)
	for _, i := range slices.Compact(s.keys) {
		if !s.scratch.reserve(len(s.namespace.prefix) + len(args[i])) {
			return errMemory
		}
		args[i] = s.namespace.key(args[i])
	}
	return nil
}

// appendSortPatterns appends the indexes of the patterns with which SORT forms keys.
func appendSortPatterns(indexes []int, args [][]byte) []int {
	for i := 2; i+1 < len(args); i++ {
		switch strings.ToLower(string(args[i])) {
		case "by", "get":
			if i++; slices.Contains(args[i], '*') {
				indexes = append(indexes, i)
			}
		case "store":
			i++
		}
	}
	return indexes
}

// confine verifies that a link's user has no access outside the session's namespace. If it has none,
// confine protects those of others.
func (s *session) confine(l *link) error {
	if s.namespace == nil {
		return s.protectNamespaces(l)
	}
	l.send(append(words("CAIRN.PROXY", "CONFINE"), s.namespace.prefix))
	text, err := l.status()
	if err != nil || text == "" {
		return err
	}
	if errorCode(text) != "NOPERM" {
		return errors.New(text)
	}
	return s.denyOn(l, fmt.Sprintf("NOPERM User %s has a namespace in cairn proxy, and must be limited to the key pattern ~%s*",
		s.userName(), s.namespace.prefix))
}
