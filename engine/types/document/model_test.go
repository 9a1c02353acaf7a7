package document

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/tools/seeds"
)

// node is the model of a value.
type node struct {
	kind     json.Kind // Null for all scalars except strings
	text     string    // the content of a string, or the text of another scalar
	name     string    // set for an object member
	children []*node
}

func quote(s string) string { return string(json.AppendQuoted(nil, []byte(s))) }

func (n *node) String() string {
	var items []string
	for _, c := range n.children {
		if n.kind == json.Object {
			items = append(items, quote(c.name)+":"+c.String())
		} else {
			items = append(items, c.String())
		}
	}
	switch n.kind {
	case json.String:
		return quote(n.text)
	case json.Array:
		return "[" + strings.Join(items, ",") + "]"
	case json.Object:
		return "{" + strings.Join(items, ",") + "}"
	}
	return n.text
}

func (n *node) step(i int) json.Step {
	if n.kind == json.Object {
		return json.Step{Name: []byte(n.children[i].name)}
	}
	return json.Step{Index: i}
}

func (n *node) find(name string) int {
	return slices.IndexFunc(n.children, func(c *node) bool { return c.name == name })
}

func (n *node) assign(v *node) { n.kind, n.text, n.children = v.kind, v.text, v.children }

func (n *node) isNull() bool { return n.kind == json.Null && n.text == "null" }

// merge is the algorithm of RFC 7396.
func (n *node) merge(patch *node) {
	if patch.kind != json.Object {
		n.assign(patch)
		return
	}
	if n.kind != json.Object {
		n.assign(&node{kind: json.Object})
	}
	for _, c := range patch.children {
		switch i := n.find(c.name); {
		case c.isNull() && i >= 0:
			n.removeMember(i)
		case i >= 0:
			n.children[i].merge(c)
		case !c.isNull():
			n.children = append(n.children, &node{name: c.name})
			n.children[len(n.children)-1].merge(c)
		}
	}
}

func (n *node) removeMember(i int) {
	last := len(n.children) - 1
	n.children[i] = n.children[last]
	n.children = n.children[:last]
}

// remove removes the marked descendants, and returns the number of outermost ones.
func (n *node) remove(marked map[*node]bool) (removed int) {
	before := len(n.children)
	if n.kind == json.Object { // DeleteAll deletes members in descending order of their names
		for _, c := range slices.SortedFunc(slices.Values(n.children), func(a, b *node) int { return strings.Compare(b.name, a.name) }) {
			if marked[c] {
				n.removeMember(n.find(c.name))
			}
		}
	}
	n.children = slices.DeleteFunc(n.children, func(c *node) bool { return marked[c] })
	for _, c := range n.children {
		removed += c.remove(marked)
	}
	return removed + before - len(n.children)
}

type generator struct{ *rand.Rand }

func (g generator) name() string {
	if g.IntN(20) == 0 {
		return strings.Repeat("long", 20*g.IntN(2)) + strings.Repeat("\"", g.IntN(3))
	}
	return strconv.Itoa(g.IntN(60))
}

func (g generator) characters(n int) string {
	var b strings.Builder
	for range n {
		b.WriteRune([]rune("abc]\"\\\x01é€😀")[g.IntN(10)])
	}
	return b.String()
}

func (g generator) float() *node {
	return &node{kind: json.Null, text: fmt.Sprint(g.IntN(100), ".", []int{5, 5, 25, 5, 5, 1}[g.IntN(6)])}
}

// value returns a value with about size descendants or characters.
func (g generator) value(size int) *node {
	n, kind := &node{kind: json.Array}, g.IntN(8)
	switch {
	case kind == 0:
		return &node{kind: json.String, text: g.characters(3 * size)}
	case kind == 1:
		for range size {
			n.children = append(n.children, g.float())
		}
		return n
	case size == 0 && kind < 4:
		return g.float()
	case size == 0 && kind < 7:
		return &node{kind: json.Null, text: []string{"null", "true", "7", "-123456789012"}[g.IntN(4)]}
	case g.IntN(2) == 0:
		n.kind = json.Object
	}
	for size > 0 {
		share := 0
		if g.IntN(6) == 0 {
			share = g.IntN(size)
		}
		c := g.value(share)
		if c.name = g.name(); n.kind == json.Array || n.find(c.name) < 0 {
			n.children = append(n.children, c)
		}
		size -= 1 + share
	}
	return n
}

func (g generator) anyValue() *node { return g.value([]int{0, 0, 0, 2, 8, 60}[g.IntN(6)]) }

// pick returns a descendant of n, or n itself.
func (g generator) pick(n *node) (_ *node, l json.Location) {
	for len(n.children) > 0 && g.IntN(3) > 0 {
		i := g.IntN(len(n.children))
		if n.children[i].kind == json.Null && g.IntN(2) == 0 {
			break
		}
		n, l = n.children[i], append(l, n.step(i))
	}
	return n, l
}

// edit applies a random edit to both the model and the document.
func (g generator) edit(t *testing.T, root *node, d *Document) error {
	n, l := g.pick(root)
	v, op := g.anyValue(), g.IntN(40)
	value := parse(t, v.String())
	switch {
	case op == 0 && n.kind >= json.Array:
		n.children = nil
		return d.Clear(l)
	case op < 4:
		return g.deleteSome(t, root, d)
	case op < 8 && !v.isNull() && (len(l) > 0 || v.kind == root.kind):
		n.merge(v)
		return d.Merge(l, value)
	case n.kind == json.Null || op == 8:
		n.assign(v)
		return d.Set(l, value)
	case n.kind == json.String:
		s := g.characters(g.IntN(40))
		n.text += s
		return d.AppendString(l, []byte(s))
	case n.kind == json.Object && op < 20 && len(n.children) > 0:
		i := g.IntN(len(n.children))
		l = append(l, n.step(i))
		n.removeMember(i)
		return d.Delete(l)
	case n.kind == json.Object:
		v.name = g.name()
		if i := n.find(v.name); i >= 0 {
			n.children[i] = v
		} else {
			n.children = append(n.children, v)
		}
		return d.Set(append(l, at(v.name)...), value)
	}
	from := g.IntN(len(n.children) + 1)
	if op < 20 {
		to := from + g.IntN(len(n.children)-from+1)
		n.children = slices.Delete(n.children, from, to)
		return d.DeleteRange(l, from, to)
	}
	if op < 28 {
		from = len(n.children)
	}
	values := []json.Value{value}
	n.children = slices.Insert(n.children, from, v)
	for i := range g.IntN(2) * g.IntN(30) {
		v = g.float()
		n.children, values = slices.Insert(n.children, from+1+i, v), append(values, parse(t, v.String()))
	}
	return d.Insert(l, from, values...)
}

func (g generator) deleteSome(t *testing.T, root *node, d *Document) error {
	var locations []json.Location
	marked := map[*node]bool{}
	for range 3 {
		n, l := g.pick(root)
		for i, c := range n.children {
			if g.IntN(3) == 0 {
				marked[c], locations = true, append(locations, append(slices.Clip(l), n.step(i)))
			}
		}
	}
	got, err := d.DeleteAll(locations)
	if want := root.remove(marked); got != want {
		t.Fatalf("deleted %d values, want %d: %v", got, want, err)
	}
	return err
}

// compare checks that v equals n, looking up every descendant by its name or index.
func compare(t *testing.T, n *node, v json.Value) {
	if n.kind < json.Array {
		if v.String() != n.String() {
			t.Fatalf("found %s, want %s", v, n)
		}
		return
	}
	if v.Kind() != n.kind || v.Len() != len(n.children) || v.Member([]byte("missing")).Exists() {
		t.Fatalf("found %s, want %s", v, n)
	}
	for i, c := range n.children {
		compare(t, c, v.Child(n.step(i)))
	}
}

func TestModel(t *testing.T) {
	t.Parallel()
	g := generator{rand.New(rand.NewPCG(seeds.Next(t), 0))}
	f := newFixture(t, &tinyLimits)
	for range seeds.Cases(20) {
		root := g.value(g.IntN(200))
		f.set(root.String())
		for range 30 {
			f.update(func(d *Document) error {
				for range 1 + g.IntN(8) {
					must(t, g.edit(t, root, d))
				}
				compare(t, root, d.Root())
				return nil
			})
			if got, want := f.text(), root.String(); got != want {
				t.Fatalf("the document is\n%s, want\n%s", got, want)
			}
		}
		f.check()
	}
}
