package acl

import (
	"slices"
	"strings"
	"testing"
)

// replicate sends one node's shared users to another, in their wire format.
func replicate(t *testing.T, from, to *Users) {
	t.Helper()
	shared, err := to.ParseShared(from.SharedText(false))
	if err != nil {
		t.Fatal(err)
	}
	to.Merge(shared)
}

func share(t *testing.T, u *Users, name string, rules ...string) {
	t.Helper()
	s, err := u.DraftSet(name, rules)
	if err != nil {
		t.Fatal(err)
	}
	u.Merge([]*Shared{s})
}

func names(u *Users) string {
	var all []string
	for _, user := range u.All() {
		all = append(all, user.Name)
	}
	return strings.Join(all, " ")
}

// TestConcurrentChanges checks that two nodes that receive concurrent changes converge in any
// delivery order. Both nodes keep both changes. If the changes affect the same user, both keep the
// same change.
func TestConcurrentChanges(t *testing.T) {
	t.Parallel()
	a, b := New(table), New(table)
	share(t, a, "ann", "on", ">one", "+get")
	share(t, a, "both", "+get")
	share(t, b, "bob", "on", "~b*", "(~c* +set)")
	share(t, b, "both", "+set")
	replicate(t, a, b)
	replicate(t, b, a)
	if a.Text() != b.Text() || names(a) != "ann bob both default" {
		t.Errorf("one node has\n%s\nand the other one\n%s", a.Text(), b.Text())
	}
	if x, y := a.SharedState(), b.SharedState(); x != y || x.Users != 3 {
		t.Errorf("%+v and %+v", x, y)
	}
}

// TestDeletedUserStaysDeleted checks that neither a node that was unreachable nor an older file
// brings a deleted user back.
func TestDeletedUserStaysDeleted(t *testing.T) {
	t.Parallel()
	here, unreachable := New(table), New(table)
	share(t, here, "eve", "on", "nopass", "+@all")
	replicate(t, here, unreachable)
	deletions, err := here.DraftDelete([]string{"eve", "no body", "", "eve"})
	if err != nil || len(deletions) != 1 {
		t.Fatalf("%v, %v", deletions, err)
	}
	here.Merge(deletions)
	replicate(t, unreachable, here)
	if _, err := here.Load("file", "user eve on nopass +@all\nuser own on\n"); err != nil {
		t.Fatal(err)
	}
	replicate(t, here, unreachable)
	if got := names(here) + ", " + names(unreachable); got != "default own, default" {
		t.Error(got)
	}
	if _, err := here.DraftDelete([]string{Default}); err == nil {
		t.Error("deleting the default user succeeded")
	}
}

// TestDeleteUserOfOtherNode checks that a node can delete a user that exists only on another node.
func TestDeleteUserOfOtherNode(t *testing.T) {
	t.Parallel()
	here, there := New(table), New(table)
	if _, err := there.Set("eve", []string{"on", "nopass", "+@all"}); err != nil {
		t.Fatal(err)
	}
	for i, want := range []int{1, 0} { // the second time, the deletion is already known
		deletions, err := here.DraftDelete([]string{"eve"})
		if err != nil || len(deletions) != want {
			t.Fatalf("attempt %d: %v, %v", i+1, deletions, err)
		}
		if changes := here.Merge(deletions); len(changes) != 0 {
			t.Errorf("got changes for nonexistent users: %v", changes)
		}
	}
	replicate(t, here, there)
	if got := names(there); got != "default" {
		t.Error(got)
	}
}

// TestLocalChange checks that a saved node-local change survives a restart, until the user is set
// cluster-wide again.
func TestLocalChange(t *testing.T) {
	t.Parallel()
	restart := func(u *Users) *Users {
		again := New(table)
		if _, err := again.Load("file", u.Text()); err != nil {
			t.Fatal(err)
		}
		shared, err := again.ParseShared(u.SharedText(true))
		if err != nil {
			t.Fatal(err)
		}
		again.Merge(shared)
		return again
	}
	u := New(table)
	share(t, u, "ann", "+get")
	set := func(rules ...string) {
		if _, err := u.Set("ann", rules); err != nil {
			t.Fatal(err)
		}
	}
	commands := func() string { return u.Get("ann").Permissions().Selectors()[0].Commands }
	set("+set")
	if u = restart(u); commands() != "-@all +get" {
		t.Errorf("unsaved change, after the restart: got %s", commands())
	}
	set("+set")
	if !u.MarkLocalChanges() || u.MarkLocalChanges() {
		t.Error("want MarkLocalChanges to report the change exactly once")
	}
	if u = restart(u); commands() != "-@all +get +set" || u.SharedState().LocalChanges != 1 {
		t.Errorf("saved change, after the restart: got %s", commands())
	}
	share(t, u, "ann", "+config")
	if u = restart(u); commands() != "-@all +get +config" {
		t.Errorf("after a new cluster-wide change: got %s", commands())
	}
}

// TestRulesOfLaterRelease checks that a node that does not support some of a user's rules applies
// the others or disables the user, including after a restart. It forwards the rules verbatim.
func TestRulesOfLaterRelease(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ rules, want string }{
		{"on nopass ~a* -@all +later +get +config|later", "on nopass sanitize-payload ~a* resetchannels -@all +get"},
		{"on nopass -@all (~a* -@all +get +later) (+later)",
			"on nopass sanitize-payload resetchannels -@all (~a* resetchannels -@all +get) (resetchannels -@all)"},
		{"on nopass ~a* +@all -@later", "off sanitize-payload resetchannels -@all"},
		{"on nopass later +@all", "off sanitize-payload resetchannels -@all"},
		{"on nopass +@all (~a*", "off sanitize-payload resetchannels -@all"},
	} {
		u := New(table)
		share(t, u, "ann", "on", "nopass", "~*", "+@all")
		text := "9000000000000000 user ann " + c.rules + "\n"
		for range 2 {
			shared, err := u.ParseShared(text)
			if err != nil {
				t.Fatal(err)
			}
			u.Merge(shared)
			if got := u.Get("ann").Permissions().String(); got != c.want || !u.HasUnsupportedRules("ann") {
				t.Errorf("%s gives the permissions %s", c.rules, got)
			}
			if got := u.SharedText(true); got != text {
				t.Errorf("%s is forwarded as %s", text, got)
			}
			u = New(table)
		}
	}
}

// TestSharePreservesUnsupportedRules checks that sharing users preserves rules that only later
// releases support.
func TestSharePreservesUnsupportedRules(t *testing.T) {
	t.Parallel()
	u := New(table)
	shared, err := u.ParseShared("5 user ann on -@all +later +get\n")
	if err != nil {
		t.Fatal(err)
	}
	u.Merge(shared)
	again, err := u.DraftPresent([]string{"ann"})
	if err != nil || len(again) != 1 || again[0].Rules != "on -@all +later +get" {
		t.Errorf("%v, %v", again, err)
	}
}

// TestConfigPasswordAndSharedDefaultUser checks that a new requirepass takes effect after all users
// were shared, which leaves out the default user. If the default user was shared by name, the
// shared password stays in effect, and OverridesPassword reports this.
func TestConfigPasswordAndSharedDefaultUser(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		share []string
		valid string
	}{{nil, "new"}, {[]string{Default}, "leaked"}} {
		before, after := New(table), New(table)
		before.SetPassword("leaked")
		if _, err := before.Set("ann", []string{"on"}); err != nil {
			t.Fatal(err)
		}
		shared, err := before.DraftPresent(c.share)
		if err != nil || len(shared) != 1 {
			t.Fatalf("%v, %v", shared, err)
		}
		before.Merge(shared)
		after.SetPassword("new")
		replicate(t, before, after)
		for _, password := range []string{"leaked", "new"} {
			valid := after.Authenticate(Default, []byte(password)) != nil
			if valid != (password == c.valid) || after.OverridesPassword(password) != (c.share != nil && !valid) {
				t.Errorf("shared users %v: password %s accepted = %v", c.share, password, valid)
			}
		}
	}
}

// FuzzShared checks that input from another node is at worst rejected, and that accepted
// definitions are forwarded verbatim.
func FuzzShared(f *testing.F) {
	f.Add("5 user ann on #" + strings.Repeat("0", 64) + " ~a* resetchannels -@all +get\n6 own user bob off\n7 deleted eve\n")
	f.Add("x\n1 deleted default\n1 own\n9 user")
	f.Fuzz(func(t *testing.T, text string) {
		u := New(table)
		shared, _ := u.ParseShared(text)
		u.Merge(shared)
		again, err := New(table).ParseShared(u.SharedText(true))
		if err != nil {
			t.Fatal(err)
		}
		if i := slices.IndexFunc(again, func(s *Shared) bool { return s.newer(u.shared[s.Name]) }); i >= 0 {
			t.Fatalf("%+v is newer than itself", again[i])
		}
	})
}
