package jsonpath

import (
	"unicode/utf8"

	"github.com/cairndb/cairn/engine/json"
)

// This file parses and evaluates the function extensions of RFC 9535, section 2.4. An Invalid value
// represents the RFC's "Nothing".

type function struct {
	params  int
	nodes   bool // its parameter is the list of a query's matches, instead of one value
	logical bool // its result is a condition, instead of a value
	eval    func(e *Evaluator, args []operand, current json.Value) json.Value
}

var functions = map[string]*function{
	"length": {params: 1, eval: (*Evaluator).length},
	"count":  {params: 1, nodes: true, eval: (*Evaluator).count},
	"value":  {params: 1, nodes: true, eval: (*Evaluator).onlyMatch},
	"match":  {params: 2, logical: true, eval: patternFunction(entireIRegexp)},
	"search": {params: 2, logical: true, eval: patternFunction(partialIRegexp)},
}

// call parses the arguments of the function whose name extends from start to the current position.
func (p *parser) call(start int) operand {
	o := operand{function: functions[string(p.text[start:p.pos])], absolute: true, position: start}
	if o.function == nil {
		p.failAt(start, "one of the functions length, count, match, search and value")
		return o
	}
	p.nest()
	p.expect("(")
	for i := range o.function.params {
		if i > 0 {
			p.expect(",")
		}
		arg := p.operand()
		if !o.function.nodes {
			p.requireValue(&arg)
		} else if arg.function != nil || arg.literal.Exists() {
			p.failAt(arg.position, "a path that starts with '@' or '$'")
		}
		o.args, o.absolute = append(o.args, arg), o.absolute && (arg.absolute || arg.literal.Exists())
	}
	p.expect(")")
	p.depth--
	return o
}

func (o *operand) logical() bool { return o.function != nil && o.function.logical }

// requireValue checks that o has at most one value.
func (p *parser) requireValue(o *operand) {
	switch {
	case o.logical():
		p.failAt(o.position, "a value, but match and search are conditions")
	case !o.query.Static():
		p.failAt(o.position, "a path of single names and indexes")
	}
}

func (e *Evaluator) length(args []operand, current json.Value) json.Value {
	v := e.value(&args[0], current)
	switch {
	case v.Kind() >= json.Array:
		return json.IntValue(int64(v.Len()))
	case v.Kind() != json.String || !e.Spend(v.Len()/bytesPerStep):
		return json.Value{}
	}
	var characters int64
	for _, leaf := range v.Leaves(0) {
		for _, b := range leaf.Bytes() { // a character may span two leaves
			if utf8.RuneStart(b) {
				characters++
			}
		}
	}
	return json.IntValue(characters)
}

func (e *Evaluator) count(args []operand, current json.Value) json.Value {
	var n int64
	e.subquery(&args[0], current, func(json.Location, json.Value) bool {
		n++
		return true
	})
	return json.IntValue(n)
}

func (e *Evaluator) onlyMatch(args []operand, current json.Value) (match json.Value) {
	e.subquery(&args[0], current, func(_ json.Location, v json.Value) bool {
		if match.Exists() {
			v = json.Value{}
		}
		match = v
		return match.Exists()
	})
	return match
}

func patternFunction(d dialect) func(*Evaluator, []operand, json.Value) json.Value {
	return func(e *Evaluator, args []operand, current json.Value) json.Value {
		return json.BoolValue(e.matches(e.value(&args[0], current), e.value(&args[1], current), d))
	}
}
