package console

import (
	"errors"
	"net/http"

	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
)

// settings compares the directives of all nodes. Passwords are masked.
func (c *Console) settings(s *session, r *http.Request) (any, error) {
	client := admin.Client{Access: s.account.Apply(c.Access), Timeout: c.Timeout, AllowStandalone: true}
	nodes, err := client.Cluster(r.Context(), c.addresses())
	if err != nil {
		return nil, err
	}
	all := client.Settings(r.Context(), nodes)
	if len(all.Nodes) == 0 {
		return nil, errors.New(all.Failed[0].Error)
	}
	return all, nil
}
