package console

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/browser"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestBrowser drives the page in a real browser: it logs in, sees the node, finds a key whose name
// and value look like HTML, edits JSON, runs a query, and deletes all keys after a confirmation.
func TestBrowser(t *testing.T) {
	testnode.Parallel(t)
	page := browser.Open(t, 1200, 800)
	node := testnode.StartCairn(t)
	for _, request := range [][]string{{"SET", "<img src=x onerror=alert(1)>", "<b>text</b>\x00"}, {"ACL", "SETUSER", "ada", "on", ">secret", "+@all", "~*", "&*"}} {
		if v, err := node.Do(request...); err != nil || v.IsError() {
			t.Fatal(v, err)
		}
	}
	v := openConsole(t, Options{Access: wire.Access{User: "ada"}}, node.Addr())
	page.Go(v.server.URL)
	b := tab{page, v}
	shows, click := b.shows, b.click
	shows("Log in")
	page.Eval(`document.querySelector('input[type=password]').focus()`)
	page.Type("secret")
	page.Press("Enter", 13)
	shows("No problems.")
	shows(node.Addr())
	click("Scrub …")
	shows("Scrub all nodes")
	click("Start")
	shows("All data is intact")

	page.Eval(`location.hash = 'keys'`)
	shows("<img src=x onerror=alert(1)>")
	page.Eval(`document.querySelector('.found td button').click()`)
	shows(`"<b>text</b>\x00"`)

	// Parsing and serializing this value would change its numbers and the order of its members.
	const document = `{"id":12345678901234567891,"2":1.0,"1":"a, \"b\": [","none":{}}`
	v.token = mustPost[sessionInfo](v, "login", Account{"ada", "secret"}).Token
	v.expect("SET user:doc:1 "+human.Quote(document), "OK")
	page.Eval(`document.querySelector('[name=pattern]').value = 'user:doc'`)
	click("Search")
	shows("Delete matches")
	click("user:doc:1")
	shows("{\n  \"id\": 12345678901234567891,")
	click("Edit")
	shows("Validate as JSON")
	page.Eval(`{ const t = document.querySelector('textarea'); t.value = t.value.replace('none', 'edited') }`)
	click("Save")
	shows(`"edited": {}`)
	v.expect("GETDEL user:doc:1", human.Quote(strings.Replace(document, "none", "edited", 1)))

	v.expect("FT.CREATE <i>notes</i> PREFIX 1 note: SCHEMA body TEXT "+strings.Repeat("long", 20)+" TAG", "OK")
	v.expect("HSET note:1 body <u>lamp</u>", "(integer) 1")
	page.Eval(`location.hash = 'search'`)
	shows("body text")
	shows("<i>notes</i>")
	page.Eval(`document.querySelector('[name=query]').value = 'lamp'`)
	click("Run query")
	shows("<u>lamp</u>")
	v.expect("DEL note:1", "(integer) 1")

	page.Resize(375, 700, false)
	for view := range strings.FieldsSeq(page.Eval(`[...document.querySelectorAll('nav a')].map((a) => a.hash.slice(1)).join(' ')`)) {
		b.visit(view)
		b.fits()
	}
	b.editDocument()
	b.removeShiftedRow()
	b.selectRange()
	b.receiveMessage()
	b.importFile()

	page.Eval(`location.hash = 'commands'`)
	poll.Until(t, "the command line has the focus", func() bool { return page.Eval(`document.activeElement.getAttribute('role')`) == "combobox" })
	page.Type("FLUSHALL")
	page.Press("Enter", 13)
	shows("Deletes all keys of all databases on the node.")
	shows("It runs on: " + node.Addr() + ".")
	if n, err := node.Do("DBSIZE"); err != nil || n.Int() != 1 {
		t.Errorf("before it was confirmed: %v, %v", n, err)
	}
	page.Eval(`document.querySelector('dialog button.main').click()`)
	shows("OK")
	if n, err := node.Do("DBSIZE"); err != nil || n.Int() != 0 {
		t.Errorf("after it was confirmed: %v, %v", n, err)
	}
	// Returning to the Keys tab reloads its open key, which some steps have deleted.
	keyGone := func(text string) bool { return strings.Contains(text, "404") && strings.Contains(text, "api/value") }
	if all := slices.DeleteFunc(page.Errors(), keyGone); len(all) > 0 {
		t.Errorf("browser reported errors: %s", strings.Join(all, "\n"))
	}
	if url := page.Eval(`location.href + document.cookie + JSON.stringify(localStorage)`); strings.Contains(url, "secret") || strings.Contains(url, "cairn-console") {
		t.Errorf("secrets are readable from the page: %s", url)
	}
}
