package keymigrate

import (
	"context"
	"testing"
)

// termHost is a Host that only has a term.
type termHost struct {
	Host
	term context.Context
}

func (h termHost) PrimaryTerm() context.Context { return h.term }

func TestFenceOrdersKeysAndErasures(t *testing.T) {
	t.Parallel()
	term, demote := context.WithCancel(t.Context())
	m := New(Options{Host: termHost{term: term}})
	defer m.Close()
	valid := func(token uint64) bool {
		_, err := m.checkToken(7, token)
		return err == nil
	}
	failed := m.BeginTransfer()
	first, second := m.newFence(term, 7), m.newFence(term, 7)
	if m.AdmitKey(failed, 7) || !m.AdmitKey(failed, 8) {
		t.Error("a fence must reject earlier transfers, in its slot only")
	}
	if valid(first) || !valid(second) {
		t.Error("only the latest fence may erase keys")
	}
	retry := m.BeginTransfer()
	if !m.AdmitKey(retry, 7) || valid(second) || valid(0) {
		t.Error("a key that is migrated again must revoke the token")
	}
	third := m.newFence(term, 7)
	demote()
	if valid(third) || m.AdmitKey(retry, 8) {
		t.Error("tokens and transfers must end with their term")
	}
}
