package proxy

import (
	"sync"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func testReuse(t *testing.T, f fixture) {
	f.onNodes(t, "ACL SETUSER web reset on >first ~a ~b ~c +@all => OK")
	visit := func(script string) {
		t.Helper()
		c := connect(t, f.addr)
		c.play(script)
		c.Close()
		f.awaitSessions(t, 1)
	}
	visit("MSET a 1 b 2 c 3 x 4 => OK")
	for _, state := range []string{
		"SELECT 1", "HELLO 3 SETNAME previous", "AUTH web first", "WATCH a => OK; SET a 1", "MULTI => OK; DEL a", "SUBSCRIBE x",
	} {
		visit("MGET a b c => [1 2 3]; " + state + " => ...")
		visit(`MGET a b c x => [1 2 3 4]; CLIENT GETNAME => nil; HELLO => ...proto 2...
			MULTI => OK; GET a => QUEUED; EXEC => [1]`)
	}
	before := f.stats.reusedLinks.Load()
	for range 5 {
		visit("AUTH web first => OK; MGET a b c => [1 2 3]; GET x => -NOPERM ...")
	}
	if f.stats.reusedLinks.Load() == before {
		t.Error("no link was reused")
	}
	f.onNodes(t, "ACL SETUSER web resetpass >second => OK")
	visit("AUTH web first => -WRONGPASS ...; ACL WHOAMI => default; GET x => 4")
}

func TestIdleLinksGrantNoAccess(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	p, admin := startProxy(t, node.Addr()), connect(t, node.Addr())
	for _, script := range []string{"GET a => nil", "GET a => -NOAUTH ...", "AUTH secret => OK", "AUTH wrong => -WRONGPASS ...; GET a => -NOAUTH ..."} {
		connect(t, p.addr).play(script + "; QUIT => OK")
		p.awaitSessions(t, 0)
		admin.play("CONFIG SET requirepass secret => OK")
	}
}

// testConcurrentLogins has enough short connections for their logins to travel in batches.
func testConcurrentLogins(t *testing.T, f fixture) {
	for _, password := range []string{"old", "new"} {
		f.onNodes(t, "ACL SETUSER a reset on ~a +get >"+password+" => OK; ACL SETUSER b reset on ~b +get >old => OK")
		scripts := []string{"AUTH a old => OK; GET a => nil; GET b => -NOPERM ...", "AUTH b old => OK; GET a => -NOPERM ..."}
		visits := 60
		if password == "new" {
			scripts[0], visits = "AUTH a old => -WRONGPASS ...", 1
		}
		var wg sync.WaitGroup
		for id := range 2 * minBatchingClients {
			wg.Go(func() {
				for range visits {
					c := connect(t, f.addr)
					c.play(scripts[id%2])
					c.Close()
				}
			})
		}
		wg.Wait()
	}
}
