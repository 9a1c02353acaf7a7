package console

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/keyhistory"
	"github.com/cairndb/cairn/cmd/cairn/internal/backup/namedbackup"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// start plans a job and starts it.
func (v *testClient) start(request m) jobState {
	v.t.Helper()
	plan := mustPost[jobState](v, "plan", request)
	mustPost[m](v, "start", m{"id": plan.ID})
	return plan
}

// await waits for the latest job to end, and checks its state.
func (v *testClient) await(want string) {
	v.t.Helper()
	var job jobState
	poll.Within(v.t, "the job has ended", 3*time.Minute, func() bool {
		job = mustPost[clusterView](v, "state", m{}).Jobs[0]
		return job.State != running
	})
	if job.State != want {
		v.t.Errorf("got %+v, want the state %s", job, want)
	}
}

func (v *testClient) download(id string) (status int, body string) {
	v.t.Helper()
	response, err := v.client.Get(v.server.URL + v.prefix + "/api/download/" + id)
	if err != nil {
		v.t.Fatal(err)
	}
	defer response.Body.Close()
	all, err := io.ReadAll(response.Body)
	if err != nil {
		v.t.Fatal(err)
	}
	return response.StatusCode, string(all)
}

// TestRestrictedUser checks the prefix tree, exports, bulk deletes and restores as a user who may
// write own:*, read shared:*, and write but not read inbox:*.
func TestRestrictedUser(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t, "--backup-url", "file://"+t.TempDir(), "--backup-recipients", "none")
	root := openConsole(t, Options{Open: true}, node.Addr())
	root.expect("MSET own:1 first own:2 second shared:1 common hidden:1 secret inbox:1 secret", "OK")
	root.expect("ACL SETUSER ada on >pw +@all ~own:* %R~shared:* %W~inbox:*", "OK")
	root.expect("CONFIG SET masterauth secret", "OK")
	if _, err := namedbackup.Make(t.Context(), namedbackup.Request{Addr: node.Addr(), Name: "before", Progress: io.Discard}); err != nil {
		t.Fatal(err)
	}
	v := openConsole(t, Options{}, node.Addr())
	v.token = mustPost[sessionInfo](v, "login", Account{"ada", "pw"}).Token

	var prefixes []string
	for _, p := range mustPost[prefixTree](v, "usage", m{}).Root.Children {
		prefixes = append(prefixes, p.Search)
	}
	if !slices.Contains(prefixes, "own:*") || slices.Contains(prefixes, "hidden:*") {
		t.Errorf("prefixes: %q", prefixes)
	}

	id := v.start(m{"kind": "export", "format": "jsonl", "pattern": "own:"}).ID
	if status, _ := root.download(id); status != http.StatusNotFound {
		t.Errorf("download by another session: got status %d", status)
	}
	// The export blocks further jobs on keys, but only those of the same user.
	v.rejects("start", m{"id": mustPost[jobState](v, "plan", m{"kind": "delete", "pattern": "none:"}).ID}, "another job")
	root.start(m{"kind": "delete", "pattern": "none:"})
	root.await(done)
	if _, file := v.download(id); strings.Count(file, "\n") != 2 || !strings.Contains(file, "second") {
		t.Errorf("export: %s", file)
	}
	v.await(done)
	if status, _ := v.download(id); status != http.StatusNotFound {
		t.Errorf("second download: got status %d", status)
	}

	v.rejects("plan", m{"kind": "delete", "pattern": ""}, "empty")
	for _, kind := range []string{"delete", "export"} {
		var refusal struct{ Error, Option string }
		if v.send(http.MethodPost, "plan", nil, m{"kind": kind, "format": "jsonl", "pattern": "*"}, &refusal); refusal.Option != "--partial" {
			t.Errorf("%s of keys that the user may not access: got %+v, want a refusal", kind, refusal)
		}
	}
	if plan := v.start(m{"kind": "delete", "pattern": "*", "accept": []string{"--partial"}}); !strings.Contains(plan.Warning, "ALL keys") {
		t.Errorf("no warning: %+v", plan)
	}
	v.await(done)
	if job := mustPost[clusterView](v, "state", m{}).Jobs[0]; !job.Incomplete {
		t.Errorf("got %+v, want an incomplete result", job)
	}
	root.expect("EXISTS own:1 own:2", "(integer) 0")
	root.expect("EXISTS shared:1 hidden:1", "(integer) 2")
	v.rejects("edit", v.loadForEdit("string", "shared:1", ""), "NOPERM")

	if all := mustPost[backupsView](v, "backups", m{}).Catalog; len(all.Backups) != 1 || all.Backups[0].Name != "before" {
		t.Errorf("catalog: %+v", all)
	}
	if past := mustPost[keyhistory.Value](v, "past", pastKey{Key: "own:1", At: "before"}); !strings.Contains(past.Text, "first") {
		t.Errorf("earlier value: %+v", past)
	}
	for _, key := range []string{"hidden:1", "inbox:1"} {
		v.rejects("past", pastKey{Key: key, At: "before"}, "NOPERM")
		v.rejects("plan", m{"kind": "restore", "key": key, "at": "before", "prefix": "own:"}, "NOPERM")
	}
	v.start(m{"kind": "restore", "key": "own:1", "at": "before"})
	v.await(done)
	root.expect("GET own:1", `"first"`)
	root.expect("SET shared:1 newer", "OK")
	v.start(m{"kind": "restore", "key": "shared:1", "at": "before"})
	v.await(failed)
	root.expect("GET shared:1", `"newer"`)

	all := mustPost[admin.Settings](v, "settings", m{}).Settings
	if i := slices.IndexFunc(all, func(s admin.Setting) bool { return s.Name == "masterauth" }); i < 0 || all[i].Values[0].Value == "secret" {
		t.Error("masterauth is missing or not masked")
	}
	root.expect("ACL SETUSER ada -config", "OK")
	for _, path := range []string{"settings", "backups", "past"} {
		v.rejects(path, pastKey{Key: "own:1", At: "before"}, "NOPERM")
	}
}
