package standby

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
)

// users are a cluster's cluster-wide users.
type users struct {
	rules map[string]string // by name; empty for a deleted user
	// reserved names the users that belong to one site.
	reserved []string
}

func readUsers(conn *remote.Conn) (users, error) {
	v, err := conn.Must("CAIRN.STANDBY", "USERS")
	u := users{rules: map[string]string{}, reserved: v.Field("reserved").Strings()}
	for pair := range slices.Chunk(v.Field("users").Strings(), 2) {
		u.rules[pair[0]] = pair[len(pair)-1]
	}
	return u, err
}

// copyUsers deletes only the users that the source has deleted, so the target can have its own.
func copyUsers(ctx context.Context, source, target *Cluster) error {
	err := reconcile(ctx, source, target, readUsers, func(conn *remote.Conn, wanted, present users) error {
		for name, rules := range wanted.rules {
			if present.rules[name] == rules || slices.Contains(wanted.reserved, name) || slices.Contains(present.reserved, name) {
				continue
			}
			args := []string{"CAIRN.ACL", "DELUSER", name}
			if rules != "" {
				args = append([]string{"CAIRN.ACL", "SETUSER", name, "reset"}, strings.Split(rules, " ")...)
			}
			if _, err := conn.Must(args...); err != nil {
				return fmt.Errorf("user %.100q: %w", name, err)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("failed to copy the users: %w", err)
	}
	return nil
}
