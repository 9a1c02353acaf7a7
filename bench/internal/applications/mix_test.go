package applications

import (
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestMix checks that the workloads can share a cluster behind a proxy.
func TestMix(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2, "--user", MixUser, "on", ">"+MixUser, "~{"+MixUser+"}*", "+@all")
	proxy := testnode.StartProxy(t, nodes[0], "--namespace", MixUser+"="+MixUser)
	m := &Mix{Addr: proxy.Addr(), Scale: 0.001, Speed: 1}
	if err := m.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, p := range mixParts {
		op := p.newOperation(m.items(p))
		err := m.withClient(p, 0, func(c *client) {
			for range 20 {
				op(c)
			}
		})
		if err != nil {
			t.Error(err)
		}
	}
}
