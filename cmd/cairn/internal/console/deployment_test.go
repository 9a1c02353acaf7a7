package console

import (
	"context"
	"io"
	"log"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"github.com/cairndb/cairn/cmd/cairn/internal/backup/namedbackup"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/browser"
	"github.com/cairndb/cairn/tools/testnode"
)

// behindProxy returns a client that reaches v's console under /cairn/ on an HTTPS reverse proxy.
// Unless keepHost is set, the proxy replaces the Host header, as nginx does by default.
func (v *testClient) behindProxy(keepHost bool) *testClient {
	v.t.Helper()
	target, err := url.Parse(v.server.URL)
	if err != nil {
		v.t.Fatal(err)
	}
	quiet := log.New(io.Discard, "", 0)
	proxy := httptest.NewUnstartedServer(http.StripPrefix("/cairn", &httputil.ReverseProxy{ErrorLog: quiet, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.SetXForwarded()
		if keepHost {
			r.Out.Host = r.In.Host
		}
	}}))
	proxy.EnableHTTP2, proxy.Config.ErrorLog = true, quiet
	proxy.StartTLS()
	v.t.Cleanup(func() { proxy.CloseClientConnections(); proxy.Close() })
	client := proxy.Client()
	if client.Jar, err = cookiejar.New(nil); err != nil {
		v.t.Fatal(err)
	}
	return &testClient{t: v.t, server: proxy, prefix: "/cairn", client: client}
}

func TestReverseProxy(t *testing.T) {
	testnode.Parallel(t)
	node := testnode.StartCairn(t)
	direct := openConsole(t, Options{Open: true, Hosts: []string{"127.0.0.1"}}, node.Addr())
	direct.expect("ACL SETUSER ada on >secret ~* &* +@all", "OK")
	for _, keepHost := range []bool{true, false} {
		v := direct.behindProxy(keepHost)
		if v.fetchSession().Token != "" {
			t.Error("got a session without a login, which only local users may have")
		}
		response := v.request(http.MethodPost, "login", nil, strings.NewReader(`{"user":"ada","password":"secret"}`))
		_ = response.Body.Close()
		if all := response.Cookies(); len(all) != 1 || !all[0].Secure || !all[0].HttpOnly || all[0].Path != "" {
			t.Errorf("got the cookies %v, want one that is secure and limited to the API", all)
		}
		v.token = mustPost[sessionInfo](v, "login", Account{"ada", "secret"}).Token
		for _, headers := range []map[string]string{
			{"Origin": "https://other.example"},
			{"Origin": "https://127.0.0.1:1", "Sec-Fetch-Site": "same-site"},
			{"Origin": "https://127.0.0.1:1", "Sec-Fetch-Site": ""},
			{"Origin": ""},
		} {
			if got := v.send(http.MethodPost, "state", headers, m{}, nil); got != http.StatusForbidden {
				t.Errorf("%v: got status %d, want %d", headers, got, http.StatusForbidden)
			}
		}

		next, stream := v.subscribe("channel", "news")
		v.run("PUBLISH news hello")
		if got := next(); len(got.Messages) != 1 {
			t.Errorf("got %+v, want one message", got)
		}
		_ = stream.Close()

		v.imports(v.upload("notes.csv", "id,text\n1,"+strings.Repeat("x", 2<<20)+"\n"), "note:#{id}", done, "Imported 1 key")
		if _, file := v.download(v.start(m{"kind": "export", "format": "jsonl", "pattern": "note:"}).ID); len(file) < 2<<20 {
			t.Errorf("got an export of %d bytes, want the complete value", len(file))
		}
		v.await(done)
		mustPost[m](v, "logout", m{})
		v.rejects("state", m{}, "log in")
	}
}

func TestBrowserBehindReverseProxy(t *testing.T) {
	testnode.Parallel(t)
	page := browser.Open(t, 1200, 800)
	page.TrustTestServers()
	v := openConsole(t, Options{Open: true, Hosts: []string{"127.0.0.1"}}, testnode.StartCairn(t).Addr())
	v.expect("ACL SETUSER ada on >secret ~* &* +@all", "OK")
	b, address := tab{page, v}, v.behindProxy(false).server.URL+"/cairn/"
	b.Go(address)
	b.enter("[name=user]", "ada")
	b.enter("[name=password]", "secret")
	b.Press("Enter", 13)
	b.shows("No problems.")
	b.load(address) // the session outlasts the page
	b.receiveMessage()
	b.importFile()
	b.click("Log out")
	b.shows("Log in as an ACL user")
}

// TestEncryptedBackups backs up to an S3 server, and restores a key from it in a browser whose time
// zone is not the console's.
func TestEncryptedBackups(t *testing.T) {
	testnode.Parallel(t)
	page := browser.Open(t, 1200, 800)
	page.TimeZone("Asia/Kathmandu")
	storage := buckettest.StartServer(t, "")
	identity, recipient := newIdentity(t)
	node := testnode.StartCairn(t, "--backup-url", storage.URL(), "--backup-recipients", recipient)
	backUp := func(ctx context.Context, _ Account, addr, name string, _ func(string)) error {
		_, err := namedbackup.Make(ctx, namedbackup.Request{Addr: addr, Name: name, Progress: io.Discard})
		return err
	}
	v := openConsole(t, Options{Open: true, Identities: []string{identity}, BackUp: backUp}, node.Addr())
	v.expect("SET k original", "OK")
	b := tab{page, v}
	b.load(v.server.URL)
	b.openKey("k")
	b.enter("[name=pattern]", "*k")
	b.click("Search")

	b.visit("backups")
	b.click("Back up …")
	b.fill("input", "before")
	b.click("Continue")
	b.confirm("Start")
	b.click("before")
	b.shows(", encrypted")
	v.expect("SET k changed", "OK")
	b.enter("[name=key]", "k")
	b.click("Show value")
	b.shows("original")
	for _, button := range []string{"Restore as a copy …", "Overwrite the key …"} {
		b.click(button)
		b.until(`document.querySelector('dialog[open] pre').innerText.includes('+05:45')`)
		b.confirm("Restore")
		v.await(done)
	}
	b.until(`/^k now has the value of .* \+05:45$/m.test(document.body.innerText)`)
	b.visit("keys")
	b.shows("restored:k")
	v.expect("MGET k restored:k", "1) \"original\"\n2) \"original\"")

	v.rejects("plan", m{"kind": "restore", "key": "k", "at": "before", "prefix": "restored:"}, "already exists")
	v.expect("DEL k", "(integer) 1")
	plan := mustPost[jobState](v, "plan", m{"kind": "restore", "key": "k", "at": "before"})
	v.expect("SET k newer", "OK")
	mustPost[m](v, "start", m{"id": plan.ID})
	v.await(failed)
	v.expect("GET k", `"newer"`)

	other, _ := newIdentity(t)
	for _, identities := range [][]string{nil, {other}} {
		locked := openConsole(t, Options{Open: true, Identities: identities}, node.Addr())
		if got := mustPost[backupsView](locked, "backups", m{}); got.Locked != (identities == nil) || len(got.Catalog.Backups) != 1 {
			t.Errorf("with the identities %v: got %+v", identities, got)
		}
		locked.rejects("plan", m{"kind": "restore", "key": "k", "at": "before"}, "identit")
	}
}

// newIdentity returns the file of a new private key, and its public key.
func newIdentity(t *testing.T) (path, recipient string) {
	t.Helper()
	key, err := age.GenerateX25519Identity()
	if err == nil {
		path = filepath.Join(t.TempDir(), "identity")
		err = os.WriteFile(path, []byte(key.String()+"\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	return path, key.Recipient().String()
}
