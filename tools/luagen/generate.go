package luagen

import (
	_ "embed" // the prologue
	"fmt"
	"math/rand/v2"
	"strings"
)

// prologue gives a program a budget of calls (its fuel) that is below the C stack depth limit,
// because the depth at which a program reaches that limit depends on its host.
//
//go:embed prologue.lua
var prologue string

// Program returns the program for a seed.
func Program(seed uint64) string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 51))}
	g.text.WriteString(prologue)
	for range 2 + g.IntN(5) {
		k := kind(g.IntN(int(kinds)))
		value := g.atom(k)
		g.line("local %s = %s", g.declare(k), value)
	}
	for range 2 + g.IntN(6) {
		g.protected()
	}
	g.line("log(%s)", strings.Join(g.visible(), ", "))
	g.line(`return table.concat(out, "\n")`)
	return g.text.String()
}

// kind is the probable type of a variable's value.
type kind int

const (
	number kind = iota
	text
	table
	function
	anything
	kinds
)

type variable struct {
	name string
	kind kind
	// parameters holds the kinds of a function's parameters, if known.
	parameters []kind
}

type generator struct {
	*rand.Rand
	text    strings.Builder
	scope   []variable
	made    int // number of variables declared
	depth   int // block nesting depth
	loops   int // enclosing loops within the current function
	varargs bool
	inside  int // enclosing functions
	yields  int // enclosing coroutines
}

// maxScope keeps functions below Lua's limit of 60 upvalues.
const maxScope = 40

func (g *generator) line(format string, args ...any) {
	g.text.WriteString(strings.Repeat("  ", g.depth))
	fmt.Fprintf(&g.text, format, args...)
	g.text.WriteByte('\n')
}

func (g *generator) pick(from ...string) string { return from[g.IntN(len(from))] }

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

// visible returns the names in scope.
func (g *generator) visible() (names []string) {
	for _, v := range g.scope {
		names = append(names, v.name)
	}
	if names == nil {
		return []string{"nil"}
	}
	return names
}

// declare adds a variable to the scope, sometimes shadowing another.
func (g *generator) declare(k kind) string {
	if len(g.scope) > 0 && (len(g.scope) >= maxScope || g.chance(5)) {
		i := g.IntN(len(g.scope))
		g.scope[i].kind, g.scope[i].parameters = k, nil
		return g.scope[i].name
	}
	g.made++
	name := fmt.Sprintf("%c%d", "nstfa"[k], g.made)
	g.scope = append(g.scope, variable{name: name, kind: k})
	return name
}

// fresh declares a variable with a new name.
func (g *generator) fresh(k kind) string {
	g.made++
	name := fmt.Sprintf("%c%d", "nstfa"[k], g.made)
	g.scope = append(g.scope, variable{name: name, kind: k})
	return name
}

// variable returns a name in scope, usually of kind k, or "" if there is none.
func (g *generator) variable(k kind) string {
	var of []string
	for _, v := range g.scope {
		if v.kind == k || k == anything || g.chance(1) {
			of = append(of, v.name)
		}
	}
	if of == nil {
		return ""
	}
	return g.pick(of...)
}

// block writes statements in a nested scope.
func (g *generator) block(before ...string) {
	scope := append([]variable(nil), g.scope...)
	g.depth++
	for _, line := range before {
		g.line("%s", line)
	}
	for range 1 + g.IntN(max(1, 5-g.depth)) {
		g.statement()
	}
	g.depth--
	g.scope = scope
}

// function writes head, a parameter list and a body. The caller writes the "end". It returns the
// kinds of the parameters.
func (g *generator) function(head string) (expects []kind) {
	scope, loops, varargs := append([]variable(nil), g.scope...), g.loops, g.varargs
	g.loops, g.inside = 0, g.inside+1
	var parameters []string
	for range g.IntN(4) {
		k := kind(g.IntN(int(kinds)))
		parameters, expects = append(parameters, g.fresh(k)), append(expects, k)
	}
	g.varargs = g.chance(30)
	if g.varargs {
		parameters = append(parameters, "...")
	}
	g.line("%s(%s)", head, strings.Join(parameters, ", "))
	g.block("burn()")
	g.depth++
	if g.chance(70) {
		g.returns()
	}
	g.depth--
	g.scope, g.loops, g.varargs, g.inside = scope, loops, varargs, g.inside-1
	return expects
}

func (g *generator) returns() {
	switch {
	case g.chance(15):
		g.line("return %s", g.call()) // a tail call
	case g.varargs && g.chance(30):
		g.line("return ...")
	default:
		g.line("return %s", g.values(1+g.IntN(3)))
	}
}

// protected writes a protected call of a function that may fail, and logs the result.
func (g *generator) protected() {
	how := g.pick("pcall(function", "pcall(function", "pcall(function", "select('#', pcall(function", "xpcall(function")
	expects := g.function("log(" + how)
	switch {
	case strings.HasPrefix(how, "xpcall"):
		g.line("end, function(e) return e, 1 end))")
	case strings.HasPrefix(how, "select"):
		g.line("end%s)))", g.atoms(expects))
	default:
		g.line("end%s))", g.atoms(expects))
	}
}

// atoms returns arguments whose evaluation cannot fail, each preceded by a comma.
func (g *generator) atoms(expects []kind) string {
	var list strings.Builder
	for _, k := range expects {
		list.WriteString(", " + g.atom(k))
	}
	if g.chance(10) {
		list.WriteString(", " + g.atom(anything))
	}
	return list.String()
}
