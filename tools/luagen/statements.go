package luagen

import (
	"fmt"
	"strings"
)

func (g *generator) statement() {
	if g.depth > 5 {
		g.assign()
		return
	}
	switch n := g.IntN(100); {
	case n < 16:
		g.local()
	case n < 32:
		g.assign()
	case n < 40:
		g.ifThen()
	case n < 54:
		g.loop()
	case n < 64:
		name := g.fresh(function)
		at := len(g.scope) - 1
		expects := g.function("local function " + name)
		g.scope[at].parameters = expects
		g.line("end")
	case n < 70:
		g.protected()
	case n < 73 && g.yields > 0:
		g.line("log(coroutine.yield(%s))", g.values(g.IntN(3)))
	case n < 78:
		g.line("log(%s)", g.values(1+g.IntN(3)))
	case n < 83:
		g.tableCall()
	case n < 87:
		g.metatable()
	case n < 91:
		g.coroutine()
	case n < 94:
		g.closures()
	case n < 96 && g.inside > 0:
		g.line("if %s then error(%s) end", g.condition(), g.errorArguments())
	case n < 98 && g.loops > 0:
		g.line("if %s then break end", g.condition())
	case g.inside > 0 && g.chance(50):
		g.line("if %s then return %s end", g.condition(), g.values(1))
	default:
		g.line("log(%s)", g.call())
	}
}

func (g *generator) errorArguments() string {
	switch g.IntN(5) {
	case 0:
		return g.value(table)
	case 1:
		return g.value(anything)
	case 2:
		return g.value(text) + ", " + g.pick("0", "1", "2", "3")
	}
	return g.value(text)
}

func (g *generator) local() {
	n := 1
	if g.chance(25) {
		n += g.IntN(3)
	}
	kinds := make([]kind, n)
	values := make([]string, 0, n)
	for i := range kinds {
		kinds[i] = kind(g.IntN(int(anything) + 1))
		values = append(values, g.value(kinds[i]))
	}
	switch g.IntN(12) {
	case 0:
		values[n-1] = g.call()
	case 1:
		values = values[:n-1]
	case 2:
		values = append(values, g.value(anything))
	case 3:
		if g.varargs {
			values[n-1] = "..."
		}
	}
	names := make([]string, n)
	for i, k := range kinds {
		names[i] = g.declare(k)
	}
	if len(values) == 0 {
		g.line("local %s", strings.Join(names, ", "))
		return
	}
	g.line("local %s = %s", strings.Join(names, ", "), strings.Join(values, ", "))
}

// assign writes an assignment to one or more variables or fields.
func (g *generator) assign() {
	n := 1
	if g.chance(30) {
		n += 1 + g.IntN(2)
	}
	var targets, values []string
	for range n {
		k := kind(g.IntN(int(kinds)))
		name := g.variable(k)
		switch t := g.variable(table); {
		case t != "" && (name == "" || g.chance(45)):
			targets = append(targets, t+g.field())
		case name != "":
			targets = append(targets, name)
		default:
			g.local()
			return
		}
		if g.chance(12) {
			values = append(values, "nil")
		} else {
			values = append(values, g.value(k))
		}
	}
	if n > 1 && g.chance(30) { // rotate the values
		values = append(targets[1:n:n], targets[0])
	}
	g.line("%s = %s", strings.Join(targets, ", "), strings.Join(values, ", "))
}

// field returns a table index expression.
func (g *generator) field() string {
	switch g.IntN(8) {
	case 0, 1:
		return "." + g.pick("x", "y", "name", "n")
	case 2, 3, 4:
		return fmt.Sprintf("[%d]", 1+g.IntN(9))
	case 5:
		return "[" + g.pick("0", "-1", "1.5", "2^53", "60000000", "100", "'1'", "true", "16", "17", "33") + "]"
	case 6:
		if t := g.variable(table); t != "" {
			return "[#" + t + g.pick("", " + 1", " + 1") + "]"
		}
	}
	return "[" + g.value(g.key()) + "]"
}

func (g *generator) key() kind {
	// With other key types, the iteration order of a sparse table, and so its length, would depend
	// on memory addresses.
	return kind(g.IntN(2))
}

func (g *generator) ifThen() {
	g.line("if %s then", g.condition())
	g.block()
	if g.chance(30) {
		g.line("elseif %s then", g.condition())
		g.block()
	}
	if g.chance(50) {
		g.line("else")
		g.block()
	}
	g.line("end")
}

func (g *generator) loop() {
	g.loops++
	defer func() { g.loops-- }()
	scope := append([]variable(nil), g.scope...)
	defer func() { g.scope = scope }()
	switch g.IntN(9) {
	case 0, 1, 2:
		bounds := g.pick("1, 3", "1, 5", "3, 1, -1", "0, 1, 0.25", "1, 0", "'1', 2", "10, 1, -4", "1, 3", "-1, -3, -1", "1, #"+g.value(text))
		g.line("for %s = %s do", g.declare(number), bounds)
		g.block("burn()")
		g.line("end")
	case 3:
		g.line("while %s do", g.condition())
		g.block("burn()")
		g.line("  if fuel %% 3 == 0 then break end")
		g.line("end")
	case 4:
		g.line("repeat")
		g.depth++
		g.line("burn()")
		g.local()
		for range 1 + g.IntN(2) {
			g.assign()
		}
		g.depth--
		g.line("until fuel %% 4 == 0 or %s", g.condition())
	case 5, 6:
		t := g.value(table)
		g.line("for %s, %s in ipairs(%s) do", g.fresh(number), g.fresh(anything), t)
		g.block("burn()")
		g.line("end")
	case 7:
		g.deletion()
	default:
		s, pattern := g.value(text), g.pattern()
		g.line("for %s, %s in string.gmatch(%s, %s) do", g.fresh(text), g.fresh(text), s, pattern)
		g.block("burn()")
		g.line("end")
	}
}

// deletion writes code that fills a table, removes some entries and logs the rest.
func (g *generator) deletion() {
	t := g.variable(table)
	if t == "" {
		g.local()
		return
	}
	n := 1 + g.IntN(40)
	g.line("for i = 1, %d do %s[%s] = i end", n, t, g.pick("i", "i", "i * 2", "'k' .. i", "i + 3", "-i", "i / 2"))
	switch g.IntN(4) {
	case 0:
		g.line("for i = #%s, %d, -1 do %s[i] = nil end", t, g.IntN(n+1), t)
	case 1:
		g.line("for k, v in pairs(%s) do if type(v) == 'number' and v %% %d == 0 then %s[k] = nil end end", t, 1+g.IntN(4), t)
	case 2:
		g.line("while #%s > %d do table.remove(%s%s) end", t, g.IntN(n+1), t, g.pick("", "", ", 1"))
	case 3:
		g.line("for i = 1, %d, %d do %s[i] = nil end", n, 1+g.IntN(3), t)
	}
	g.line("log(#%s, next(%s) == nil, table.maxn(%s))", t, t, t)
}

func (g *generator) tableCall() {
	t := g.variable(table)
	if t == "" {
		g.local()
		return
	}
	switch g.IntN(6) {
	case 0, 1:
		g.line("table.insert(%s, %s)", t, g.value(anything))
	case 2:
		g.line("table.insert(%s, %d, %s)", t, 1+g.IntN(4), g.value(anything))
	case 3, 4:
		g.line("log(table.remove(%s%s))", t, g.pick("", "", ", 1", ", 2"))
	default:
		g.line("log(pcall(table.sort, %s%s))", t, g.pick("", ", function(a, b) return a > b end", ", function(a, b) return str(a) < str(b) end"))
	}
}

var events = []string{"__index", "__newindex", "__call", "__add", "__sub", "__mul", "__div", "__mod", "__pow", "__unm", "__concat", "__eq", "__lt", "__le", "__len", "__tostring"}

func (g *generator) metatable() {
	t := g.variable(table)
	if t == "" {
		g.local()
		return
	}
	event := g.pick(events...)
	switch {
	case g.chance(30):
		g.line("setmetatable(%s, {__index = %s, __newindex = %s})", t, g.pick("nil", "{x = 1, y = 'y'}", "string"), g.pick("nil", "{}"))
	case g.chance(20):
		g.line("setmetatable(%s, getmetatable(%s))", t, g.value(table))
	case event == "__tostring":
		g.line("setmetatable(%s, {__tostring = function(t) return %s end})", t, g.value(text))
	default:
		g.function(fmt.Sprintf("setmetatable(%s, {%s = function", t, event))
		g.line("end})")
	}
}

func (g *generator) coroutine() {
	name := g.fresh(function)
	wrapped := g.chance(40)
	g.yields++
	expects := g.function("local " + name + " = coroutine." + map[bool]string{false: "create", true: "wrap"}[wrapped] + "(function")
	g.yields--
	g.line("end)")
	for range 2 + g.IntN(3) {
		if wrapped {
			g.line("log(pcall(%s%s))", name, g.atoms(expects))
		} else {
			g.line("log(coroutine.resume(%s%s)) log(coroutine.status(%s))", name, g.atoms(expects), name)
		}
	}
}

// closures writes closures that share a variable with each other and with the enclosing function.
func (g *generator) closures() {
	t, n := g.fresh(table), g.fresh(number)
	g.line("local %s, %s = {}, 0", t, n)
	g.line("for i = 1, %d do", 1+g.IntN(4))
	g.line("  local own = i * 2")
	g.line("  %s[i] = function(x) own = own + (x or 1) %s = %s + own %s return own, %s, i end", t, n, n, g.pick("", "if own > 5 then error(own) end", "i = i + 1"), n)
	g.line("end")
	g.line("for j = 1, %d do log(pcall(%s[j %% #%s + 1], %s)) end", 2+g.IntN(5), t, t, g.atom(number))
}
