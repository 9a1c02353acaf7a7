package console

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestEditJSON(t *testing.T) {
	testnode.Parallel(t)
	v := openConsole(t, Options{Open: true}, testnode.StartCairn(t).Addr())
	store := func(text string) { v.expect("JSON.SET d $ "+human.Quote(text), "OK") }
	stored := func(text string) { t.Helper(); v.expect("JSON.GET d", human.Quote(text)) }
	// at expands the tree along the given rows, and returns an edit of the last one.
	at := func(op, text string, rows ...int) jsonEdit {
		req := jsonEdit{Key: []byte("d"), Op: op, Text: text}
		for _, i := range rows {
			child := mustPost[jsonPage](v, "json/children", req.jsonRef).Children[i]
			req.Steps, req.Version = append(slices.Clone(req.Steps), child.Step), child.Version
		}
		return req
	}
	apply := func(req jsonEdit) { t.Helper(); mustPost[m](v, "json/edit", req) }

	store(`{"x":1.0}`)
	for _, name := range []string{"", "*", "a.b", `"]['\`, `\'`, "0", "$..x", "<\n\x00\u2028😀"} {
		add := at("add", "1")
		add.Member = &name
		apply(add)
		v.rejects("json/edit", add, "already exists")
		apply(at("set", "18446744073709551615", 1))
		remove := at("remove", "", 1)
		if got := mustPost[element](v, "json/element", remove).Text; got != "18446744073709551615" || *remove.Steps[0].Member != name {
			t.Errorf("%q: got %q: %s", name, *remove.Steps[0].Member, got)
		}
		apply(remove)
		stored(`{"x":1.0}`)
	}
	v.rejects("json/edit", at("set", "[18446744073709551616]", 0), "would be rounded")
	v.rejects("json/edit", at("remove", ""), "delete the key")
	set, remove := at("set", "2", 0), at("remove", "", 0)
	store(`{"x":3}`)
	v.rejects("json/edit", set, "another client")
	v.rejects("json/edit", remove, "another client")
	apply(at("remove", "", 0))
	stored(`{}`)

	store(`[{"id":1,"n":0},{"id":2,"n":0},{"id":3,"n":0},4]`)
	popped, set, remove := at("set", "9", 0, 1), at("set", "9", 1, 1), at("remove", "", 2)
	v.run("JSON.ARRPOP d $ 0")
	v.rejects("json/edit", popped, "another client")
	apply(set)
	apply(remove)
	apply(at("add", "5"))
	stored(`[{"id":2,"n":9},4,5]`)
	v.rejects("json/children", m{"key": []byte("d"), "base": "$[*]"}, "matches 3")

	large := `,"` + strings.Repeat("x", maxDocument) + `"]`
	store(`[[1` + large + `,[2` + large + `,[3` + large + `,[4` + large + `]`)
	remove = at("remove", "", 1)
	v.run("JSON.ARRPOP d $ 0")
	v.rejects("json/edit", remove, "go to the path $[1]")
	remove.Base, remove.Steps = "$[0]", nil
	apply(remove)
	v.expect("JSON.GET d $[*][0]", `"[3,4]"`)

	// The removed array has the same length as its parent, the root's only child.
	for _, rest := range []string{"]", large, strings.Repeat(",0", maxDocument) + "]"} {
		store(`{"a":[[0` + rest + rest + `}`)
		apply(at("remove", "", 0, 0))
		v.expect("JSON.OBJKEYS d", `1) "a"`)
	}
	store(`[[[0` + large + `]]`)
	apply(at("remove", "", 0, 0))
	stored(`[[]]`)

	store(`{"a":[` + strings.Repeat(`"`+strings.Repeat("x", 1000)+`",`, 120) + `7]}`)
	apply(at("remove", "", 0, 3))
	page := mustPost[jsonPage](v, "json/children", m{"key": []byte("d"), "base": "a", "from": 100})
	if page.Value.Preview != "" || len(page.Children) != 20 || page.Children[19].Preview != "7" || len(page.Children[0].Preview) > 2*maxPreview {
		t.Errorf("last page of a large array: %+v", page)
	}
}
