package console

import (
	"fmt"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/tools/browser"
	"github.com/cairndb/cairn/tools/poll"
)

// This file has the steps of TestBrowser that work with data. They share its browser, which is
// slow to start.

// tab is the console in a browser, with a second client that checks the results.
type tab struct {
	*browser.Page
	*testClient
}

// until waits for a script to return true.
func (b tab) until(format string, args ...any) {
	b.t.Helper()
	script := fmt.Sprintf(format, args...)
	poll.Succeeds(b.t, 30*time.Second, func() error {
		if got := b.Eval(script); got != "true" {
			return fmt.Errorf("%s returns %s; the page shows:\n%s\n%s", script, got, b.Eval(`document.body.innerText`), b.Errors())
		}
		return nil
	})
}

func (b tab) shows(text string) {
	b.t.Helper()
	b.until(`document.body.innerText.includes(%q)`, text)
}

// usable is a script for the visible elements that match a selector and that no dialog covers.
const usable = `[...(document.querySelector('dialog[open]') ?? document).querySelectorAll(%q)].filter((e) => e.checkVisibility() && !e.disabled)`

// click presses the last button with the given label.
func (b tab) click(label string) {
	b.t.Helper()
	b.until(`!`+usable+`.findLast((e) => (e.ariaLabel ?? e.textContent) === %q).click()`, "button", label)
}

// fill sets the last field that matches selector, and gives it the focus.
func (b tab) fill(selector, text string) {
	b.t.Helper()
	b.until(`{ const e = `+usable+`.at(-1); e.focus(); e.value = %q; e.dispatchEvent(new Event('change', { bubbles: true })) }`, selector, text)
}

// confirm presses a button of the dialog, and waits for the dialog to close.
func (b tab) confirm(label string) {
	b.t.Helper()
	b.until(`document.querySelector('dialog').open`)
	b.click(label)
	b.until(`!document.querySelector('dialog').open`)
}

func (b tab) visit(view string) {
	b.t.Helper()
	b.until(`location.hash = %[1]q; document.getElementById('part-' + %[1]q).innerText !== '' && !document.getElementById('part-' + %[1]q).hidden`, view)
}

func (b tab) openKey(key string) {
	b.t.Helper()
	b.visit("keys")
	b.fill("[name=pattern]", key)
	b.click("Search")
	b.click(key)
	b.showsKey(key)
}

func (b tab) showsKey(key string) {
	b.t.Helper()
	b.until(`document.querySelector('#part-keys .value h2').textContent === %q`, key)
}

// fits checks that neither the page nor a dialog scrolls horizontally.
func (b tab) fits() {
	b.t.Helper()
	b.until(`[...document.querySelectorAll('html, nav, dialog[open]')].every((e) => e.scrollWidth <= e.clientWidth)`)
}

func (b tab) editDocument() {
	b.visit("keys")
	b.click("New key")
	b.fill("[name=type]", jsonType)
	b.fill("textarea", `{"<b>a.b":[9007199254740993,"x"]}`)
	b.fill("[name=key]", "new")
	b.fits()
	b.Press("Enter", 13)
	b.shows(`"<b>a.b":`)
	b.click(`Edit $["<b>a.b"][1]`)
	b.fill("textarea", "18446744073709551615")
	b.confirm("Save")
	b.shows("1: 18446744073709551615")
	b.fits()
	b.click("Rename")
	b.fill("input", "renamed")
	b.confirm("Rename")
	b.showsKey("renamed")
	b.expect("JSON.GET renamed", human.Quote(`{"<b>a.b":[9007199254740993,18446744073709551615]}`))
	b.run("DEL renamed")
}

func (b tab) removeShiftedRow() {
	b.click("New key")
	b.fill("[name=type]", "list")
	b.fill("[name=key]", "queue")
	for _, text := range []string{"a", "b"} {
		b.fill("textarea", text)
		b.click("Add element") // the last row stays blank, and must not be stored
	}
	b.confirm("Create")
	b.showsKey("queue")
	b.run("RPUSH queue c")
	b.run("LPOP queue")
	b.click("Remove")
	b.confirm("Remove")
	b.shows("1 element")
	b.expect("LPOP queue 9", `1) "c"`)
}

func (b tab) selectRange() {
	b.run("TS.ADD temperature 1000 -1.5")
	b.run("TS.ADD temperature 9000000 20")
	b.openKey("temperature")
	b.shows("2 samples.")
	b.Drag(".series svg", 0.3, 0.6)
	b.shows("This range has no samples.")
	b.click("1 h")
	b.shows("1 sample.")
	b.fits()
	b.run("DEL temperature")
}

func (b tab) receiveMessage() {
	b.visit("pubsub")
	b.click("Subscribe")
	b.shows("Subscribed")
	b.fill("[name=channel]", strings.Repeat("long", 30))
	b.fill("[name=message]", "<i>hello</i>")
	b.Press("Enter", 13)
	b.shows("<i>hello</i>")
	b.fits()
	b.visit("cluster")
	poll.Until(b.t, "the subscription ends", func() bool { return b.run("PUBSUB NUMPAT") == "(integer) 0\n" })
}

func (b tab) dropFile(name, content string) {
	b.visit("import")
	b.Eval(fmt.Sprintf(`{
		const dataTransfer = new DataTransfer();
		dataTransfer.items.add(new File([%q], %q));
		document.querySelector('.drop').dispatchEvent(new DragEvent('drop', { dataTransfer, bubbles: true }));
	}`, content, name))
}

func (b tab) importFile() {
	b.dropFile("products.csv", "id,name,price\n007,<s>lamp</s>,3\n")
	b.shows("product:007")
	b.fill("[aria-label='Type of price']", "skip")
	b.shows("name: <s>lamp</s>")
	b.fits()
	b.click("Import …")
	b.confirm("Import")
	b.shows("Imported 1 key.")
	b.expect("HLEN product:007", "(integer) 2")
	b.run("DEL product:007")
}
