package console

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/browser"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestBrowserState checks that no state of the page outlives the request or the choice that it
// belongs to. Each case starts with a new page and an empty node.
func TestBrowserState(t *testing.T) {
	testnode.Parallel(t)
	page := browser.Open(t, 1200, 800)
	page.TimeZone("Asia/Kathmandu")
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t, "--databases", "32").Addr())
	for _, c := range []struct {
		name string
		run  func(tab)
	}{
		{"SwitchDatabase", tab.switchDatabase},
		{"LateReplies", tab.lateReplies},
		{"DeletePrefix", tab.deletePrefix},
		{"KeepExpiry", tab.keepExpiry},
		{"WriteOnce", tab.writeOnce},
		{"PasteLines", tab.pasteLines},
		{"Keyboard", tab.keyboardOnly},
		{"SeriesTimes", tab.seriesTimes},
		{"ImportAgain", tab.importAgain},
		{"ImportRefusals", tab.importRefusals},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := *v
			client.t = t
			b := tab{page, &client}
			b.run("FLUSHALL")
			b.load(v.server.URL)
			c.run(b)
			for _, text := range b.Errors() {
				if strings.Contains(text, "exceptionDetails") {
					t.Errorf("the page threw %s", text)
				}
			}
		})
	}
}

// load opens the console in a new document.
func (b tab) load(url string) {
	b.t.Helper()
	b.Go("about:blank")
	b.until(`location.href === 'about:blank'`)
	b.Go(url)
	b.until(`document.getElementById('nav').checkVisibility() && document.getElementById('health').innerText !== ''`)
}

// enter replaces the text of a field, as if it were typed.
func (b tab) enter(selector, text string) {
	b.t.Helper()
	b.until(`{ const e = `+usable+`.at(-1); e.focus(); e.select(); true }`, selector)
	b.Type(text)
}

func (b tab) lacks(text string) {
	b.t.Helper()
	b.until(`!document.body.innerText.includes(%q)`, text)
}

func (b tab) hasFocus(selector string) {
	b.t.Helper()
	b.until(`document.activeElement.matches(%q)`, selector)
}

// hold delays the replies to an endpoint's requests from now on, until release is called.
func (b tab) hold(endpoint string) (release func()) {
	b.Eval(fmt.Sprintf(`{
		const real = fetch, gate = Promise.withResolvers(), replies = [];
		window.fetch = (path, options) => {
			if (path !== %q) return real(path, options);
			replies.push(real(path, options));
			return Promise.all([replies.at(-1), gate.promise]).then(([reply]) => reply);
		};
		window.bypass = () => { window.fetch = real; };
		window.release = async () => { bypass(); await Promise.allSettled(replies); gate.resolve(); await real('icon.svg'); };
	}`, "api/"+endpoint))
	return func() { b.Eval(`release()`) }
}

func (v *testClient) expectIn(db int, line, want string) {
	v.t.Helper()
	if got := strings.TrimSpace(mustPost[[]output](v, "command", m{"db": db, "line": line})[0].Text); got != want {
		v.t.Errorf("%s in database %d: got %s, want %s", line, db, got, want)
	}
}

func (b tab) switchDatabase() {
	b.expectIn(0, "SET k zero", "OK")
	b.expectIn(20, "SET k twenty", "OK")
	b.openKey("k")
	b.enter("[name=db]", "20")
	b.shows("Choose a key")
	b.click("k")
	b.shows("twenty")
	b.click("Edit")
	b.shows("database 20 › k")
	b.fill("textarea", "edited")
	b.confirm("Save")
	b.shows("edited")
	b.expectIn(0, "GET k", `"zero"`)
	b.expectIn(20, "GET k", `"edited"`)

	b.click("Use in a command")
	b.hasFocus("[role=combobox]")
	b.enter("[role=combobox]", "APPEND k !")
	b.Press("Enter", 13)
	b.shows("(integer) 7")
	b.visit("keys")
	b.shows("edited!")
}

func (b tab) lateReplies() {
	b.expect("MSET a first b second", "OK")
	b.expectIn(1, "SET other 1", "OK")
	b.expect("RPUSH list"+strings.Repeat(" x", rowsPageSize+1), "(integer) "+strconv.Itoa(rowsPageSize+1))
	b.visit("keys")
	b.click("a")
	b.shows("first")

	release := b.hold("value")
	b.click("b")
	b.until(`!document.querySelector('#part-keys .value button')`) // they would change key a
	b.Eval(`bypass()`)
	b.click("list")
	b.showsKey("list")
	release()
	b.showsKey("list")

	release = b.hold("value")
	b.click("Show more")
	b.click("Show more")
	release()
	b.lacks("Show more")
	b.until(`document.querySelectorAll('.value tbody tr').length === %d`, rowsPageSize+1)

	release = b.hold("keys")
	b.click("Search")
	b.Eval(`bypass()`)
	b.enter("[name=db]", "1")
	b.shows("other")
	release()
	b.until(`document.querySelectorAll('#part-keys .found tbody tr').length === 1`)

	// Closing a dialog does not undo its request, so the page must show the result.
	b.click("other")
	b.click("Edit")
	b.fill("textarea", "saved anyway")
	release = b.hold("edit")
	b.click("Save")
	b.confirm("Cancel")
	release()
	b.shows("saved anyway")

	b.expect("FT.CREATE notes SCHEMA body TEXT", "OK")
	b.expect("HSET note body lamp", "(integer) 1")
	b.visit("search")
	b.shows("body text")
	b.click("Run query")
	b.shows("lamp")
	b.enter("[name=db]", "1")
	b.shows("no index")
	b.lacks("lamp")
}

func (b tab) deletePrefix() {
	b.expect("MSET user:1 1 user:2 2 superuser:1 3 audit:user:1 4", "OK")
	b.visit("keys")
	b.fill("[name=pattern]", "user:")
	b.click("Search")
	b.until(`document.querySelectorAll('#part-keys .found tbody tr').length === 2`)
	b.click("Delete matches …")
	b.confirm("Delete keys")
	b.shows("No matching keys.")
	b.expect("EXISTS superuser:1 audit:user:1", "(integer) 2")
	b.expect("DBSIZE", "(integer) 2")
	b.click("Match anywhere in the name")
	b.until(`document.querySelectorAll('#part-keys .found tbody tr').length === 2`)
}

func (b tab) keepExpiry() {
	b.expect("SET k old EX 3600", "OK")
	expiry := strings.TrimSpace(b.run("PEXPIRETIME k"))
	b.openKey("k")
	b.shows("expires in 60 min")
	b.Eval(`{ const now = Date.now; Date.now = () => now() + 30 * 60_000; }`)
	b.shows("expires in 30 min")
	b.click("Edit")
	b.fill("textarea", "new")
	b.confirm("Save")
	b.click("TTL")
	b.confirm("Save")
	b.expect("GET k", `"new"`)
	b.expect("PEXPIRETIME k", expiry)

	b.click("TTL")
	b.fill("[name=ttl]", "2")
	b.fill("select", "days")
	b.confirm("Save")
	b.until(`/expires in (48 h|2 days)/.test(document.body.innerText)`)
}

func (b tab) writeOnce() {
	twice := func(endpoint string) {
		release := b.hold(endpoint)
		b.Press("Enter", 13)
		b.Press("Enter", 13)
		release()
	}
	b.visit("commands")
	b.enter("[role=combobox]", "INCR n")
	twice("command")
	b.shows("(integer) 1")
	b.expect("GET n", `"1"`)

	b.run("XADD events * f v")
	b.openKey("events")
	b.click("Add")
	b.enter("input", "field")
	twice("edit")
	b.shows("2 elements")
	b.expect("XLEN events", "(integer) 2")

	b.visit("pubsub")
	b.click("Subscribe")
	b.shows("Subscribed")
	b.fill("[name=channel]", "news")
	b.enter("[name=message]", "two\nlines")
	twice("publish")
	b.shows("two\nlines")
	b.run("PUBLISH news last")
	b.shows("last")
	b.shows("2 messages")
}

func (b tab) pasteLines() {
	b.visit("commands")
	b.enter("[role=combobox]", "RPUSH l a\r\n\r\nRPUSH l b\nINCR l\nRPUSH l c\n")
	b.Press("Enter", 13)
	b.shows("1 further command was not run.")
	b.expect("LRANGE l 0 -1", "1) \"a\"\n2) \"b\"")
	b.Press("Enter", 13)
	b.shows("(integer) 3")
}

func (b tab) keyboardOnly() {
	b.expect("MSET a 1 b 2", "OK")
	b.visit("keys")
	b.Eval(`document.querySelector('.skip').focus()`)
	b.Press("Enter", 13)
	b.hasFocus("main")
	b.Press("Tab", 9)
	b.hasFocus("#part-keys *")

	b.until(`!document.querySelector('#part-keys .found td button').focus()`)
	b.Press("Enter", 13)
	b.shows("Use in a command")
	b.Press("Tab", 9)
	b.hasFocus(".value button")
	b.Press("Escape", 27)
	b.hasFocus(".found td button")
	b.click("a")
	b.click("Edit")
	b.hasFocus("dialog textarea")
	b.confirm("Cancel")

	// Each control follows the previous one in reading order: to its right, or below it.
	for _, width := range []int{375, 900, 1200} {
		b.Resize(width, 800, false)
		b.until(`[...document.querySelectorAll('header a, header button, #part-keys form :is(input, select, button)')]
			.filter((e) => e.checkVisibility()).map((e) => e.getBoundingClientRect())
			.every((box, i, all) => i === 0 || box.top >= all[i - 1].bottom - 1 || (box.bottom > all[i - 1].top && box.left > all[i - 1].left))`)
	}
}

func (b tab) seriesTimes() {
	b.run("TS.ADD temperature 86400000 20")
	b.openKey("temperature")
	b.until(`['.series time', '.value .rows:not(.properties)'].every((s) => document.querySelector(s).innerText.includes('1970-01-02 05:30:00'))`)
	b.lacks("UTC")
}

func (b tab) startImport() {
	b.t.Helper()
	b.click("Import …")
	b.confirm("Import")
	b.await(done)
}

func (b tab) importAgain() {
	const table = "id,name\n1,lamp\n2,desk\n"
	b.dropFile("products.csv", table)
	b.shows("2 new, 0 replaced")
	b.startImport()
	b.shows("2 keys (0 new, 2 replaced)")

	b.load(b.server.URL)
	b.dropFile("products.csv", table)
	b.shows("imported before")
	b.startImport()
	b.expect("DBSIZE", "(integer) 2")

	// Another file of that name may or may not have the same records.
	b.dropFile("products.csv", table+"3,sofa\n")
	b.click("Update those records")
	b.shows("3 keys (1 new, 2 replaced)")

	// The suggested key follows the columns.
	b.dropFile("parts.csv", "id,name\nsku,label\na,b\n")
	b.shows("part:a")
	b.Eval(`document.querySelector('.options details').open = true`)
	b.enter("[name=header]", "2")
	b.shows("label: b")
	b.until(`!document.querySelector('#part-import [name=key]').value.includes('#{id}')`)
}

func (b tab) importRefusals() {
	b.visit("import")
	b.Eval(`{
		const dataTransfer = new DataTransfer();
		dataTransfer.items.add(new File(['id,name\n1,', new Uint8Array([0xa3, 0xf3, 0x64, 0x9f]), '\n,none\n'], 'towns.csv'));
		document.querySelector('.drop').dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true }));
	}`)
	b.shows("is not UTF-8")
	b.enter("[name=encoding]", "windows-1250")
	b.enter("[name=key]", "town:#{id}")
	b.shows("would be left out")
	b.click("Accept the loss")
	b.shows("1 record left out")
	b.startImport()
	b.shows("Done, with accepted losses")
	b.expect("HGET town:1 name", `"Łódź"`)
}

// TestSearchAcrossTopologyChanges checks that a search lists every key once if its slots fail over
// or move between two pages.
func TestSearchAcrossTopologyChanges(t *testing.T) {
	testnode.Parallel(t)
	page := browser.Open(t, 1200, 800)
	nodes := testnode.StartClusterNodes(t, 3)
	first, second, replica := nodes[0], nodes[1], nodes[2]
	if err := testnode.FormCluster(nodes[:2], time.Minute); err != nil {
		t.Fatal(err)
	}
	succeeds := func(n *testnode.Node, request ...string) (text string) {
		poll.Succeeds(t, time.Minute, func() error {
			v, err := n.Do(request...)
			if text = v.Text; err != nil {
				return err
			}
			return v.Err()
		})
		return text
	}
	succeeds(replica, "CLUSTER", "MEET", first.Host(), strconv.Itoa(first.Port))
	succeeds(replica, "CLUSTER", "REPLICATE", succeeds(second, "CLUSTER", "MYID"))
	v := openConsole(t, Options{Open: true}, first.Addr())
	const total = 300
	for i := range total {
		key := "user:" + strconv.Itoa(i)
		// The owner can reply CLUSTERDOWN while the Raft group forms.
		succeeds(nodes[keys.Slot([]byte(key))/(keys.Slots/2)], "SET", key, "1")
	}
	v.expect("CAIRN.ACL SETUSER ada on >secret ~* +@read +cluster|info", "OK")
	b := tab{page, v}
	b.load(v.server.URL)
	b.visit("keys")
	search := func(change func()) {
		b.click("Search")
		b.shows("Scan more")
		change()
		b.until(`[...document.querySelectorAll('button')].find((e) => e.textContent === 'Scan more')?.click();
			document.querySelector('#part-keys .browse h2').textContent === '%d keys'`, total)
	}
	search(func() { testnode.Promote(t, replica) })

	// This user cannot list the shards, so the search depends on redirections.
	reader := openConsole(t, Options{}, second.Addr())
	reader.token = mustPost[sessionInfo](reader, "login", Account{"ada", "secret"}).Token
	part := mustPost[foundKeys](reader, "keys", m{})
	listed := len(part.Keys)

	search(func() {
		v.start(m{"kind": "drain", "by": "slots", "node": first.Addr()})
		v.await(done)
	})
	for part.Next != nil {
		part = mustPost[foundKeys](reader, "keys", m{"from": part.Next})
		listed += len(part.Keys)
	}
	if listed != total {
		t.Errorf("got %d keys, want %d", listed, total)
	}
}
