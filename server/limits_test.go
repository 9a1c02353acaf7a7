package server

import (
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/config"
)

func TestFileLimitBudget(t *testing.T) {
	for _, c := range []struct{ limit, storeWanted, store, clients int }{
		{256, 1000, 64, 64},
		{1024, 1000, 256, 640},
		{1024, 100, 100, 796},
		{20_000, 1000, 1000, 18_872},
		{100, 1000, 64, 1},
	} {
		if n := storeFiles(c.storeWanted, c.limit); n != c.store {
			t.Errorf("file limit %d: got %d for the store, want %d", c.limit, n, c.store)
		}
		if n := clientLimit(c.storeWanted, 2, c.limit); n != c.clients {
			t.Errorf("file limit %d: got %d clients, want %d", c.limit, n, c.clients)
		}
	}
	if n := clientLimit(1000, 64, 1024); n != 416 {
		t.Errorf("64 loops: got %d clients, want 416", n)
	}
	if n := waitingThreads(256, 100); n != 25 {
		t.Errorf("thread limit 100: got %d waiting threads, want 25", n)
	}
}

// maxclients is capped by the open file limit.
func TestMaxClientsFitsFileLimit(t *testing.T) {
	srv := start(t, setup{args: []string{"--maxclients", "2000000000"}})
	maxClients := srv.conf.MaxClients()
	if maxClients != clientLimit(srv.conf.StoreOpenFiles(), srv.conf.ColdIOThreads(), config.OpenFileLimit()) {
		t.Errorf("%d clients", maxClients)
	}
	c := srv.dial()
	expect(t, c, "CONFIG SET maxclients "+strconv.Itoa(maxClients-1), "+OK")
	v, err := c.Do("CONFIG", "SET", "maxclients", strconv.Itoa(maxClients+1))
	want := "The operating system is not able to handle the specified number of clients, try with " + strconv.Itoa(maxClients)
	if err != nil || !v.IsError() || !strings.HasSuffix(v.Text, want) {
		t.Errorf("%v, %v", v, err)
	}
	if n := srv.conf.MaxClients(); n != maxClients-1 {
		t.Errorf("got maxclients %d after a rejected change", n)
	}
}
