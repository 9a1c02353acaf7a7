package console

import (
	"context"
	"net/http"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/keytool"
	"github.com/cairndb/cairn/server/wire"
)

const prefixesShown = 30 // children of each prefix

// prefixTree is the page's view of the space that key prefixes use.
type prefixTree struct {
	Exact bool        `json:"exact"`
	Root  *prefixNode `json:"root"`
}

// prefixNode is a keytool.Prefix that can encode binary names in JSON without loss.
type prefixNode struct {
	Word        string        `json:"word"`
	Search      string        `json:"search"` // finds its keys; see searchPattern
	Merged      bool          `json:"merged"` // Word has an asterisk for many IDs, and Search is unset
	Keys        int64         `json:"keys"`
	KeysMargin  int64         `json:"keysMargin"`
	Bytes       int64         `json:"bytes"`
	BytesMargin int64         `json:"bytesMargin"`
	WithoutTTL  int64         `json:"withoutTTL"` // keys
	Children    []*prefixNode `json:"children"`
}

func prefixNodeOf(p *keytool.Prefix) *prefixNode {
	n := &prefixNode{
		Word: human.Word(p.Prefix), Search: human.Word(p.Pattern), Merged: p.Merged, Children: []*prefixNode{},
		Keys: p.Keys, KeysMargin: p.KeysMargin, Bytes: p.Bytes, BytesMargin: p.BytesMargin, WithoutTTL: p.KeysWithoutTTL,
	}
	for _, child := range p.Children {
		n.Children = append(n.Children, prefixNodeOf(child))
	}
	return n
}

// usage returns the prefix tree of a database from a sample of its keys.
func (c *Console) usage(s *session, r *http.Request) (any, error) {
	var req struct{ DB int }
	if err := read(r, &req); err != nil {
		return nil, err
	}
	u, err := c.measure(r.Context(), s, keytool.UsageOptions{DB: req.DB, Top: prefixesShown})
	if err != nil {
		return nil, err
	}
	return prefixTree{Exact: u.Exact, Root: prefixNodeOf(u.Root)}, nil
}

func (c *Console) measure(ctx context.Context, s *session, o keytool.UsageOptions) (*keytool.Usage, error) {
	client, err := keytool.Open(ctx, c.endpoint(s))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	client.Wait = c.Timeout // the user is waiting
	return client.Usage(ctx, o)
}

// endpoint returns a node that has recently responded, with the session's credentials.
func (c *Console) endpoint(s *session) wire.Endpoint {
	return s.account.Apply(c.Access).Endpoint(c.addresses()[0])
}
