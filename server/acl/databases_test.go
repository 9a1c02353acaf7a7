package acl

import (
	"strings"
	"testing"
)

func TestDatabaseRules(t *testing.T) {
	t.Parallel()
	for rules, want := range map[string]string{
		"alldbs":           "resetchannels -@all",
		"DB=3,1,02,1":      "resetchannels db=1,2,3 -@all",
		"db=1 db=2":        "resetchannels db=2 -@all",
		"resetdbs":         "resetchannels resetdbs -@all",
		"db=1 reset":       "resetchannels -@all",
		"db=1 (db=2) (~a)": "resetchannels db=1 -@all (resetchannels db=2 -@all) (~a resetchannels -@all)",
		"db=":              errSyntax.Error(),
		"db=1,":            errSyntax.Error(),
		"db=-1":            errDatabaseRange.Error(),
		"(db=2147483648 )": errDatabaseRange.Error(),
	} {
		users := New(table)
		_, err := users.Load("file", "# a comment\nuser u "+rules)
		if err != nil && !strings.Contains(err.Error(), want) || err == nil && !strings.HasSuffix(users.Get("u").String(), " "+want) {
			t.Errorf("%s: got %v, %v; want %s", rules, users.Get("u"), err, want)
		}
	}
}

// One selector has to allow the command and all of its databases.
func TestDatabasesOfSelectors(t *testing.T) {
	t.Parallel()
	change, err := New(table).Set("u", strings.Fields("+@all ~* &* db=1 (+get db=2)"))
	if err != nil || change.After.All() {
		t.Fatalf("unrestricted, or %v", err)
	}
	const get, set = 0, 1
	for _, c := range []struct {
		q    Request
		want Reason
	}{
		{Request{Command: set}, Allowed},
		{Request{Command: set, Databases: []Database{{ID: 1}}}, Allowed},
		{Request{Command: get, Databases: []Database{{ID: 2}}}, Allowed},
		{Request{Command: set, Databases: []Database{{ID: 2}}}, DeniedCommand},
		{Request{Command: get, Databases: []Database{{ID: 1}, {ID: 2, At: 1}}}, DeniedDatabase},
		{Request{Command: get, AllDatabases: true}, DeniedDatabase},
	} {
		if got, _ := change.After.Check(&c.q); got != c.want {
			t.Errorf("%+v: got %v, want %v", c.q, got, c.want)
		}
	}
}
