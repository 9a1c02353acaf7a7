package query

import (
	"math"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/search/schema"
)

// attributes parses any number of lists such as "=>{$name: value; $name: value}".
func (p *parser) attributes(set func(name, value string)) {
	for {
		start := p.pos
		if !p.accept("=>") || !p.accept("{") {
			p.pos = start
			return
		}
		for !p.accept("}") && p.err == nil {
			p.expect("$")
			name := p.word()
			p.expect(":")
			if p.skipSpace(); p.quoteNext() {
				set(name, unescape(p.quoted()))
			} else {
				set(name, p.argument())
			}
			if !p.accept(";") && p.peek() != '}' {
				p.syntaxError()
			}
		}
	}
}

// setAttribute applies an attribute to n, which may be nil. It validates but ignores a text
// attribute that does not apply to n.
func (p *parser) setAttribute(n Node, name, value string) {
	and, _ := n.(*And)
	vectorRange, _ := n.(*VectorRange)
	switch key := strings.ToLower(name); {
	case key == "weight":
		if weight, field := p.numberAttribute(name, value), weightOf(n); field != nil {
			*field = min(*field*weight, math.MaxFloat32)
		}
	case key == "slop":
		if slop := p.integerAttribute(name, value, -1); and != nil {
			and.Slop = slop
		}
	case key == "inorder":
		if inOrder := p.booleanAttribute(name, value); and != nil {
			and.InOrder = inOrder
		}
	case key == "phonetic":
		p.setPhonetic(n, p.booleanAttribute(name, value))
	case key == "yield_distance_as" && vectorRange != nil:
		vectorRange.As = value
	case key == "epsilon" && vectorRange != nil:
		vectorRange.Epsilon = p.numberAttribute(name, value)
	case vectorRange != nil && (key == "search_window_size" || key == "use_search_history" || key == "search_buffer_capacity"):
		// RedisVL may send these for SVS-VAMANA.
	default:
		p.failf("Invalid attribute %.128s", name)
	}
}

// weightOf returns the Weight of n, or nil if n does not score.
func weightOf(n Node) *float64 {
	switch n := n.(type) {
	case *And:
		return &n.Weight
	case *Or:
		return &n.Weight
	case *Optional:
		return &n.Weight
	case *Term:
		return &n.Weight
	case *Pattern:
		return &n.Weight
	}
	return nil
}

func (p *parser) invalidValue(name, value string) {
	p.failf("Invalid value (%.128s) for `%.128s`", value, name)
}

// numberAttribute accepts finite numbers that are not negative.
func (p *parser) numberAttribute(name, value string) float64 {
	n, ok := schema.ParseNumber(value)
	if !ok || n < 0 || n > math.MaxFloat32 {
		p.invalidValue(name, value)
	}
	return n
}

func (p *parser) integerAttribute(name, value string, least int) int {
	n, err := strconv.ParseInt(value, 10, 32)
	if err != nil || int(n) < least {
		p.invalidValue(name, value)
	}
	return int(n)
}

func (p *parser) booleanAttribute(name, value string) bool {
	b, err := strconv.ParseBool(strings.ToLower(value))
	if err != nil {
		p.invalidValue(name, value)
	}
	return b
}
