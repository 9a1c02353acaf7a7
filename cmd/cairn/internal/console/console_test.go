package console

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	_ "github.com/cairndb/cairn/server/handlers" // registers the data types of the binary
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	buckettest.Credentials()
	testnode.Main(m)
}

// testClient is a browser with the console's page open.
type testClient struct {
	t      *testing.T
	server *httptest.Server
	prefix string // the console's path on a reverse proxy
	client *http.Client
	token  string
}

// openConsole opens the console of the nodes at the addresses.
func openConsole(t *testing.T, o Options, seeds ...string) *testClient {
	t.Helper()
	o.Seeds, o.Timeout, o.Logger = seeds, time.Minute, slog.New(slog.DiscardHandler)
	c := New(o)
	server := httptest.NewServer(c)
	t.Cleanup(func() { server.Close(); c.Close() })
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	v := &testClient{t: t, server: server, client: &http.Client{Jar: jar}}
	v.fetchSession()
	return v
}

func (v *testClient) fetchSession() (w sessionInfo) {
	v.t.Helper()
	if status := v.send(http.MethodGet, "session", nil, nil, &w); status != http.StatusOK {
		v.t.Fatalf("session: %d", status)
	}
	v.token = w.Token
	return w
}

// request sends a request as the page does, with the given headers overridden.
func (v *testClient) request(method, path string, headers map[string]string, body io.Reader) *http.Response {
	v.t.Helper()
	r, err := http.NewRequestWithContext(v.t.Context(), method, v.server.URL+v.prefix+"/api/"+path, body)
	if err != nil {
		v.t.Fatal(err)
	}
	r.Header.Set("Origin", v.server.URL)
	r.Header.Set("Sec-Fetch-Site", "same-origin")
	r.Header.Set(tokenHeader, v.token)
	for name, value := range headers {
		if name == "Host" {
			r.Host = value
		} else {
			r.Header.Set(name, value)
		}
	}
	response, err := v.client.Do(r)
	if err != nil {
		v.t.Fatal(err)
	}
	return response
}

// send is like request, but encodes the body and decodes the response.
func (v *testClient) send(method, path string, headers map[string]string, body, answer any) int {
	v.t.Helper()
	content, err := json.Marshal(body)
	if err != nil {
		v.t.Fatal(err)
	}
	response := v.request(method, path, headers, bytes.NewReader(content))
	defer response.Body.Close()
	all, err := io.ReadAll(response.Body)
	if err != nil {
		v.t.Fatal(err)
	}
	if answer != nil {
		if err := json.Unmarshal(all, answer); err != nil {
			v.t.Fatalf("%s: invalid response %s", path, all)
		}
	}
	return response.StatusCode
}

// mustPost returns the response to a request that must succeed.
func mustPost[T any](v *testClient, path string, body any) (answer T) {
	v.t.Helper()
	if status := v.send(http.MethodPost, path, nil, body, &answer); status != http.StatusOK {
		v.t.Fatalf("%s %v: %d %+v", path, body, status, answer)
	}
	return answer
}

// failure returns the error message of a request that must fail.
func (v *testClient) failure(path string, body any) string {
	v.t.Helper()
	var answer struct{ Error string }
	if status := v.send(http.MethodPost, path, nil, body, &answer); status == http.StatusOK {
		v.t.Fatalf("%s %v succeeded, want an error", path, body)
	}
	return answer.Error
}

func (v *testClient) run(line string) string {
	v.t.Helper()
	out := mustPost[[]output](v, "command", map[string]any{"line": line, "confirmed": true})
	return out[0].Text
}

type m = map[string]any

// TestGuards checks that only the console's own page can read data or run actions.
func TestGuards(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true, Hosts: []string{"cairn.example"}}, node.Addr())
	for name, c := range map[string]struct {
		headers map[string]string
		want    int
	}{
		"own page":                           {nil, http.StatusOK},
		"allowed host name without a cookie": {map[string]string{"Host": "cairn.example:7900", "Origin": "https://cairn.example:7900"}, http.StatusUnauthorized},
		"DNS rebinding":                      {map[string]string{"Host": "attacker.example", "Origin": "http://attacker.example"}, http.StatusMisdirectedRequest},
		"other origin":                       {map[string]string{"Origin": "http://attacker.example"}, http.StatusForbidden},
		"other port":                         {map[string]string{"Origin": "http://127.0.0.1:1"}, http.StatusForbidden},
		"null origin":                        {map[string]string{"Origin": "null"}, http.StatusForbidden},
		"no origin":                          {map[string]string{"Origin": ""}, http.StatusForbidden},
		"same-site page":                     {map[string]string{"Sec-Fetch-Site": "same-site"}, http.StatusForbidden},
		"no token":                           {map[string]string{tokenHeader: ""}, http.StatusUnauthorized},
		"a wrong token":                      {map[string]string{tokenHeader: "x" + v.token}, http.StatusUnauthorized},
	} {
		if got := v.send(http.MethodPost, "state", c.headers, m{}, nil); got != c.want {
			t.Errorf("%s: got status %d, want %d", name, got, c.want)
		}
	}
	for name := range new(Console).endpoints() {
		for header, want := range map[string]int{tokenHeader: http.StatusUnauthorized, "Origin": http.StatusForbidden} {
			if got := v.send(http.MethodPost, name, map[string]string{header: ""}, m{}, nil); got != want {
				t.Errorf("%s without %s: got status %d, want %d", name, header, got, want)
			}
		}
	}
	anonymous := *v
	anonymous.client = &http.Client{}
	if got := anonymous.send(http.MethodPost, "state", nil, m{}, nil); got != http.StatusUnauthorized {
		t.Errorf("without the cookie: %d", got)
	}
	if got := v.send(http.MethodGet, "session", map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "no-cors"}, m{}, nil); got != http.StatusForbidden {
		t.Errorf("cross-site request for the token: got status %d", got)
	}
	link := map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate"}
	if got := v.send(http.MethodGet, "session", link, m{}, nil); got != http.StatusForbidden {
		t.Errorf("cross-site navigation to the session endpoint: got status %d", got)
	}
	page, err := http.NewRequestWithContext(t.Context(), http.MethodGet, v.server.URL+"/", nil)
	if err != nil {
		t.Fatal(err)
	}
	for name, value := range link {
		page.Header.Set(name, value)
	}
	response, err := v.client.Do(page)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("cross-site link to the console: got status %d", response.StatusCode)
	}
	if csp := response.Header.Get("Content-Security-Policy"); !strings.Contains(csp, "default-src 'none'") || strings.Contains(csp, "unsafe") {
		t.Errorf("policy: %s", csp)
	}
}

// TestDataPermissions checks that the user's ACL applies to the endpoints that work with data.
func TestDataPermissions(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	v.expect("JSON.SET k $ []", "OK")
	v.expect("ACL SETUSER reader on >secret %R~k +@all", "OK")
	v.token = mustPost[sessionInfo](v, "login", Account{"reader", "secret"}).Token
	for path, body := range map[string]m{
		"create":        {"name": "k", "type": "string", "rows": []newElement{{}}},
		"rename":        {"key": []byte("k"), "type": jsonType, "to": "other"},
		"json/edit":     {"key": []byte("k"), "op": "add", "text": "1"},
		"json/children": {"key": []byte("other")},
		"json/element":  {"key": []byte("other")},
		"chart":         {"key": []byte("other")},
		"subscribe":     {"kind": "pattern", "names": "*"},
		"publish":       {"channel": "c"},
	} {
		v.rejects(path, body, "NOPERM")
	}
}

// TestUsers checks that a user has an ACL user's permissions, for as long as the cluster accepts
// that user.
func TestUsers(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	if _, err := node.Do("ACL", "SETUSER", "reader", "on", ">secret", "~*", "+@read", "+info", "+ping"); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"ACL SETUSER admin on >other +@all ~* &*", "ACL SETUSER default off"} {
		conn, err := node.Dial()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := conn.Must(strings.Fields(line)...); err != nil {
			t.Fatal(err)
		}
		_ = conn.Close()
	}
	v := openConsole(t, Options{Open: true}, node.Addr())
	if v.token != "" {
		t.Fatal("got a session without a password")
	}
	if got := v.failure("login", Account{"reader", "wrong"}); got != "invalid user name or password" {
		t.Errorf("wrong password: %s", got)
	}
	w := mustPost[sessionInfo](v, "login", Account{"reader", "secret"})
	v.token = w.Token
	if !w.Named || w.User != "reader" {
		t.Errorf("%+v", w)
	}
	if v.fetchSession().Token != w.Token {
		t.Error("reloading the page ended the session")
	}
	if v.token = ""; v.fetchSession().Token != "" {
		t.Error("the cookie alone resumed the session")
	}
	v.token = w.Token
	if got := v.run("SET a 1"); !strings.Contains(got, "NOPERM") {
		t.Errorf("a reader's SET: %s", got)
	}
	if got := v.run("GET a"); got != "(nil)\n" {
		t.Errorf("a reader's GET: %s", got)
	}
	u, _ := http.NewRequest(http.MethodGet, v.server.URL+"/api/state", nil)
	for _, cookie := range v.client.Jar.Cookies(u.URL) {
		if strings.Contains(cookie.Value, "secret") {
			t.Error("the password is in the cookie")
		}
	}
	other := openConsole(t, Options{}, node.Addr())
	other.token = mustPost[sessionInfo](other, "login", Account{"admin", "other"}).Token
	if got := other.run("ACL SETUSER reader resetpass >new"); got != "OK\n" {
		t.Fatal(got)
	}
	poll.Until(t, "the user is logged out after a password change", func() bool {
		return v.send(http.MethodPost, "docs", nil, m{}, nil) == http.StatusUnauthorized
	})
	mustPost[m](other, "logout", m{})
	if got := other.send(http.MethodPost, "state", nil, m{}, nil); got != http.StatusUnauthorized {
		t.Errorf("after the logout: %d", got)
	}
}

// TestOneNode covers a standalone node: its state, keys of each type, and commands.
func TestOneNode(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	var p clusterView
	poll.Until(t, "the console reports the node", func() bool { p = mustPost[clusterView](v, "state", m{}); return p.Report != nil })
	if !p.Standalone || p.Report.Health != "healthy" || len(p.Report.Shards) != 1 || p.Nodes[node.Addr()].Memory == 0 || len(p.Problems) != 0 {
		t.Errorf("%+v", p)
	}
	for _, line := range []string{
		`SET "bin\x00\xff\"ary" "\x01\x02"`, `SET text "Grüße\n<b>1</b>"`, "RPUSH list a b c", "HSET hash f v", "SADD set m", "ZADD zset 1.5 m", "XADD stream 1-1 f v", "SET other 1 EX 100",
	} {
		if got := v.run(line); strings.Contains(got, "error") {
			t.Fatalf("%s: %s", line, got)
		}
	}
	found := mustPost[foundKeys](v, "keys", m{"pattern": "*"})
	if len(found.Keys) != 8 || found.Next != nil {
		t.Fatalf("%+v", found)
	}
	want := map[string]string{
		`"bin\x00\xff\"ary"`: `string "\x01\x02"`, "text": "string Grüße\n<b>1</b>", "list": "list a b c", "hash": "hash f v", "set": "set m", "zset": "zset m 1.5", "stream": "stream 1-1 f=v", "other": "string 1",
	}
	for _, key := range found.Keys {
		part := mustPost[value](v, "value", m{"key": key.Key})
		got := part.Type
		for _, row := range part.Rows {
			for _, c := range row {
				got += " " + c.Text
			}
		}
		if got != want[key.Word] || part.Next != "" {
			t.Errorf("%s: got %q, want %q", key.Word, got, want[key.Word])
		}
		if all := v.run(part.Command); strings.Contains(all, "error") || strings.Contains(all, "(nil)") || strings.Contains(all, "(empty") {
			t.Errorf("%s: %s", part.Command, all)
		}
		if del := v.run("DEL " + key.Word); del != "(integer) 1\n" {
			t.Errorf("DEL %s, as displayed: got %s", key.Word, del)
		}
	}
	if got := v.failure("value", m{"key": []byte("gone")}); !strings.Contains(got, "no longer exists") {
		t.Error(got)
	}
	if got := v.failure("command", m{"line": "MONITOR"}); !strings.Contains(got, "cairn cli") {
		t.Error(got)
	}
	if got := v.failure("command", m{"line": json.RawMessage(`"SET half \ud83d"`)}); !strings.Contains(got, "surrogate") {
		t.Error(got)
	}
	v.rejects("command", m{"line": "DEL a\nDEL b"}, "one line")
	if got := v.failure("node", m{"node": "127.0.0.1:1"}); !strings.Contains(got, "no node of this cluster") {
		t.Error(got)
	}
	docs := mustPost[[]commandDoc](v, "docs", m{})
	i := slices.IndexFunc(docs, func(d commandDoc) bool { return d.Name == "ZADD" })
	if i < 0 || docs[i].Syntax != "key [NX | XX] [GT | LT] [CH] [INCR] score member [score member …]" {
		t.Errorf("ZADD: %+v", docs[max(i, 0)])
	}
}

// TestEachTypeIsShown checks that the page can read and search for values of each type.
func TestEachTypeIsShown(t *testing.T) {
	testnode.Parallel(t)
	page, err := files.ReadFile("page/types.js")
	if err != nil {
		t.Fatal(err)
	}
	_, filter, _ := strings.Cut(string(page), "const types = ")
	filter, _, _ = strings.Cut(filter, ";")
	for d := range types.All() {
		name := d.Name
		if row := datatype.ByName[name]; row == nil || row.Example == "" {
			t.Errorf("datatype.ByName lacks %s", name)
		}
		if !strings.Contains(filter, "'"+name+"'") {
			t.Errorf("types in page/types.js lacks %s", name)
		}
	}
}

// TestPagination checks that long values are paginated, with fewer elements per page if they are
// large.
func TestPagination(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	long := strings.Repeat("ä", stringPageSize)
	large := strings.Repeat("x", 1<<20)
	conn, err := node.Dial()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Must("SET", "long", "-"+long); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		if _, err := conn.Must("RPUSH", "large", large); err != nil {
			t.Fatal(err)
		}
	}
	text := ""
	for from := ""; ; {
		part := mustPost[value](v, "value", m{"key": []byte("long"), "from": from})
		text += part.Rows[0][0].Text
		if from = part.Next; from == "" {
			break
		}
	}
	if text != "-"+long {
		t.Error("the concatenated pages differ from the value")
	}
	part := mustPost[value](v, "value", m{"key": []byte("large")})
	if len(part.Rows) == 0 || part.Next == "" || !part.Rows[0][0].Cut || part.Rows[0][0].Size != len(large) || part.Length != 20 {
		t.Errorf("%d rows of %d, next %q", len(part.Rows), part.Length, part.Next)
	}
	if got := v.run("LRANGE large 0 -1"); !strings.Contains(got, errLargeReply.Error()) {
		t.Errorf("%.200s", got)
	}
}

// TestConfirmation checks that a dangerous command is described before it runs.
func TestConfirmation(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	v.run("SET a 1")
	for _, line := range []string{
		"FLUSHALL", "config set maxclients 7", "CLUSTER MIGRATION IMPORT 0 99", "CLUSTER MIGRATION CANCEL ALL", "CLUSTER RECOVER",
		"CLUSTER CANCELSLOTMIGRATIONS", "CAIRN.ACL SETUSER bob on >secret ~* +@all", "cairn.acl deluser bob", "ACL LOG RESET", "ACL LATER bob",
		"CLIENT UNPAUSE", "FUNCTION LOAD x", "MODULE LOAD x", "CAIRN.BACKUP START x", "HOTKEYS RESET", "SENTINEL SET x y z",
	} {
		if out := mustPost[[]output](v, "command", m{"line": line}); out[0].Confirm == "" || out[0].Text != "" {
			t.Errorf("%s requires no confirmation: %+v", line, out)
		}
	}
	for _, line := range []string{
		"GET a", "INFO", "CONFIG GET maxclients", "CLUSTER INFO", "CLUSTER MIGRATION STATUS ALL", "ACL LOG", "ACL LOG 5", "ACL HELP", "ACL", "CLIENT LIST",
		"SLOWLOG GET 5", "COMMANDLOG GET 5 large-reply", "XINFO HELP",
	} {
		if out := mustPost[[]output](v, "command", m{"line": line}); out[0].Confirm != "" {
			t.Errorf("%s requires confirmation: %+v", line, out)
		}
	}
	c := consoleOf(v)
	if s := onlySession(t, c); !c.describe(t.Context(), s, []string{"ACL", "SETUSER", "bob"}).dangerous() {
		t.Error("the node's flags for a subcommand were ignored")
	}
	if got := v.run("GET a"); got != "\"1\"\n" {
		t.Errorf("GET after unconfirmed commands: got %s", got)
	}
}

// TestClusterUnreachable checks that the page reports an outage, keeps the last state, and resumes
// afterwards.
func TestClusterUnreachable(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	v := openConsole(t, Options{Open: true}, node.Addr())
	seen := func(condition string, ok func(p clusterView) bool) {
		t.Helper()
		poll.Until(t, condition, func() bool { return ok(mustPost[clusterView](v, "state", m{})) })
	}
	seen("the node is reported", func(p clusterView) bool { return p.Report != nil })
	node.Kill()
	seen("the node is reported unreachable", func(p clusterView) bool { return strings.Contains(p.Lost, "refused") && p.Report != nil })
	if got := v.run("GET a"); !strings.Contains(got, "refused") {
		t.Errorf("command while the node is down: got %s", got)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	seen("the node is reported reachable", func(p clusterView) bool { return p.Lost == "" && len(p.Events) == 2 })
}

// TestJobs checks that planning changes nothing, and that a job runs once and reports its progress
// and result.
func TestJobs(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	made := make(chan string, 1)
	v := openConsole(t, Options{Open: true, BackUp: func(_ context.Context, _ Account, addr, name string, report func(string)) error {
		report("made\n")
		made <- name + " at " + addr
		return nil
	}}, node.Addr())
	plan := mustPost[jobState](v, "plan", m{"kind": "backup", "name": "first"})
	if plan.State != planned || !strings.Contains(plan.Plan, "first") || len(made) != 0 {
		t.Errorf("%+v", plan)
	}
	mustPost[m](v, "start", m{"id": plan.ID})
	if got := <-made; got != "first at "+node.Addr() {
		t.Error(got)
	}
	poll.Until(t, "the job is done", func() bool {
		jobs := mustPost[clusterView](v, "state", m{}).Jobs
		return len(jobs) == 1 && jobs[0].State == done && slices.Equal(jobs[0].Lines, []string{"made"})
	})
	if got := v.failure("start", m{"id": plan.ID}); !strings.Contains(got, "out of date") {
		t.Error(got)
	}
	if got := v.failure("plan", m{"kind": "failover", "node": node.Addr()}); !strings.Contains(got, "not a replica") {
		t.Error(got)
	}
}
