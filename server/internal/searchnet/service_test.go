package searchnet

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/search/aggregate"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/budget"
)

// plainHost is a standalone primary that never delays anything.
type plainHost struct{ Host }

func (plainHost) BeginStoreWide(*engine.Store)                                  {}
func (plainHost) WaitFinal(context.Context, *engine.Store, engine.Offset) error { return nil }
func (plainHost) WriteDelay([][]byte) <-chan struct{}                           { return nil }
func (plainHost) CheckReplicas() error                                          { return nil }
func (plainHost) Importing() bool                                               { return false }
func (plainHost) ReplicaReports() (known, delay time.Duration)                  { return time.Hour, 0 }

var admin = Caller{Permit: func([]string, bool) bool { return true }}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newService returns a Service with an index for each name, whose prefix is that name.
func newService(t *testing.T, indexes ...string) (*Service, *engine.Store) {
	conf, _, err := config.Load("", []string{"--search-timeout", "0"})
	must(t, err)
	fs := vfs.NewMem()
	store, err := engine.Open("data", engine.Options{FS: fs, FreeSpaceReserve: 1, MemTableBytes: 1 << 20, CacheBytes: 8 << 20})
	must(t, err)
	s := New(Options{Config: conf, Memory: config.MinSearchMemory, ClientMemory: budget.New(1 << 30), FS: fs, Host: plainHost{}, Logger: slog.New(slog.DiscardHandler)})
	s.Attach(store)
	t.Cleanup(func() {
		s.Close()
		must(t, store.Close())
		if used := s.buffers.Used(); used != 0 {
			t.Errorf("closed aggregations hold %d bytes", used)
		}
	})
	for _, name := range indexes {
		sc, err := schema.Parse([]string{"PREFIX", "1", name, "SCHEMA", "n", "NUMERIC"})
		must(t, err)
		must(t, s.Create(t.Context(), admin, name, sc))
	}
	return s, store
}

func TestAliasMovesAfterThePermissionCheck(t *testing.T) {
	s, _ := newService(t, "mine", "public", "secret")
	ctx := t.Context()
	user := Caller{Permit: func(prefixes []string, _ bool) bool {
		if prefixes[0] == "public" {
			must(t, s.SetAlias(ctx, admin, "alias", "secret", true))
		}
		return prefixes[0] != "secret"
	}}
	for _, change := range []func() error{
		func() error { return s.DeleteAlias(ctx, user, "alias") },
		func() error { return s.SetAlias(ctx, user, "alias", "mine", true) },
	} {
		must(t, s.SetAlias(ctx, admin, "alias", "public", true))
		if err := change(); !errors.Is(err, ErrNoPermission) {
			t.Errorf("got %v", err)
		}
	}
}

func TestListFailsWithoutIndexes(t *testing.T) {
	s, _ := newService(t, "b", "a")
	if names, err := s.List(admin); err != nil || !slices.Equal(names, []string{"a", "b"}) {
		t.Errorf("got %q, %v", names, err)
	}
	s.Detach()
	if names, err := s.List(admin); !errors.Is(err, errLoading) {
		t.Errorf("without a store: got %q, %v", names, err)
	}
}

func TestSynonymsAreBounded(t *testing.T) {
	s, _ := newService(t, "i")
	must(t, s.UpdateSynonyms(t.Context(), admin, "i", "a", []string{"x"}))
	terms := []string{strings.Repeat("x", maxDefinitionBytes)}
	if err := s.UpdateSynonyms(t.Context(), admin, "i", "b", terms); !errors.Is(err, errDefinitionTooLarge) {
		t.Errorf("got %v", err)
	}
}

// Inside a transaction, an aggregation reads all rows immediately, and its cursor then holds them
// in memory.
func TestCursorsOfTransactionsAreBounded(t *testing.T) {
	s, store := newService(t, "i")
	c := admin
	c.Txn = store.NewTxn()
	c.Txn.LockWorld()
	defer c.Txn.Discard()
	for i := range 10 {
		h, err := types.OpenHash(c.Txn, store.Key("i"+strconv.Itoa(i)))
		must(t, err)
		_, err = h.Set([]byte("large"), make([]byte, 150_000), false)
		must(t, errors.Join(err, h.Save()))
	}
	open := func() (uint64, error) {
		q := matchAllQuery("i")
		stream, err := s.Aggregate(t.Context(), c, &q, aggregate.Spec{Args: []string{"LOAD", "*"}})
		must(t, err)
		return s.OpenCursor(c, &Cursor{Stream: stream})
	}
	first, err := open()
	must(t, err)
	if _, err = open(); !errors.Is(err, errNestedTooLarge) {
		t.Fatalf("3 MB of rows with a budget of 2 MiB: got %v", err)
	}
	must(t, s.DeleteCursor(c, first))
	_, err = open()
	must(t, err)
}
