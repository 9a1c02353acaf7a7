package proxy

import (
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/cairndb/cairn/internal/secret"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestPasswordRotation(t *testing.T) {
	testnode.Parallel(t)
	nodes := testnode.StartCluster(t, 2)
	var admins []testClient
	for _, n := range nodes {
		c := connect(t, n.Addr())
		c.play("ACL SETUSER default >old => OK; ACL SETUSER other on >old +@all => OK")
		admins = append(admins, c)
	}
	path := filepath.Join(t.TempDir(), "password")
	check(t, os.WriteFile(path, []byte("old"), 0o600))
	source, err := secret.OpenPassword(path, "", func(error) {})
	check(t, err)
	p := startProxy(t, nodes[0].Addr(), func(o *Options) { o.Access = wire.Access{Password: "old", Source: source} })
	early := connect(t, p.addr)
	early.play("AUTH old => OK") // it has a link to only one node

	check(t, os.WriteFile(path, []byte("new"), 0o600))
	poll.Until(t, "the proxy has read the file", func() bool { return ownPasswords(p.o.Access)[0] == "new" })
	for range 5 {
		for _, login := range []string{"AUTH old", "AUTH new", "HELLO 3 SETNAME auth AUTH default new"} {
			connect(t, p.addr).play(login + " => ...; MSET a 1 b 2 => OK")
		}
	}
	for _, c := range admins {
		c.play("INFO stats => ...slowed_logins:0...")
	}
	connect(t, p.addr).play("AUTH wrong => -WRONGPASS ...; AUTH other new => -WRONGPASS ...; GET a => -NOAUTH ...")

	for _, c := range admins {
		c.play("ACL SETUSER default resetpass >new => OK")
	}
	if early.play("MGET a b => -WRONGPASS ...") {
		early.expect(closed)
	}
	connect(t, p.addr).play("AUTH old => -WRONGPASS ...; AUTH new => OK; MGET a b => [1 2]")
}

// stallingSource blocks reads while mu is held.
type stallingSource struct {
	wire.PasswordSource
	mu sync.Mutex
}

func (s *stallingSource) History() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.PasswordSource.History()
}

func TestStalledPasswordFile(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	connect(t, node.Addr()).play("CONFIG SET requirepass secret => OK")
	file, err := secret.OpenPassword(filepath.Join(t.TempDir(), "password"), "secret", func(error) {})
	check(t, err)
	source := &stallingSource{PasswordSource: file}
	p := startProxy(t, node.Addr(), func(o *Options) { o.Access = wire.Access{Password: "secret", Source: source} })
	source.mu.Lock()
	defer source.mu.Unlock()
	connect(t, p.addr).play("AUTH secret => OK; SET a 1 => OK")
}
