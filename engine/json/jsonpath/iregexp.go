package jsonpath

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// translateIRegexp converts an I-Regexp (RFC 9485) to Go's syntax, and reports whether it conforms
// to the RFC's grammar. "^" and "$" remain anchors, as in the RFC's mappings to other dialects.
func translateIRegexp(expr string) (_ string, ok bool) {
	t := translator{rest: expr}
	depth, afterAtom := 0, false
	for ok = true; ok && t.rest != ""; {
		atom := false
		switch {
		case t.pass("("):
			depth++
		case t.pass(")"):
			depth--
			ok, atom = depth >= 0, true
		case t.pass("|"):
		case t.pass("*"), t.pass("+"), t.pass("?"):
			ok = afterAtom
		case t.pass("{"):
			ok = afterAtom && t.bounds()
		case t.pass("["):
			ok, atom = t.class(), true
		case t.replace(".", `[^\n\r]`), t.pass("^"), t.pass("$"), t.category():
			atom = true
		default:
			ok, atom = t.character("]}"), true
		}
		afterAtom = atom
	}
	return string(t.out), ok && depth == 0
}

// translator's methods each convert one construct, and report whether it is present and valid.
type translator struct {
	rest string
	out  []byte
}

func (t *translator) replace(token, replacement string) (found bool) {
	if t.rest, found = strings.CutPrefix(t.rest, token); found {
		t.out = append(t.out, replacement...)
	}
	return found
}

func (t *translator) pass(token string) bool { return t.replace(token, token) }

// bounds converts the rest of {n}, {n,} or {n,m}.
func (t *translator) bounds() bool {
	low, ok := t.number()
	if ok && t.pass(",") {
		high, bounded := t.number()
		ok = !bounded || low <= high
	}
	return ok && t.pass("}")
}

// number drops leading zeros, with which Go would read a repetition as literal text.
func (t *translator) number() (n uint64, found bool) {
	digits := t.rest[:len(t.rest)-len(strings.TrimLeft(t.rest, "0123456789"))]
	n, _ = strconv.ParseUint(digits, 10, 16) // saturates, far above Go's limit for repetitions
	return n, digits != "" && t.replace(digits, strconv.FormatUint(n, 10))
}

// class converts the rest of a character class.
func (t *translator) class() bool {
	const reserved = "-[]"
	t.pass("^")
	for empty := !t.replace("-", `\-`); ; empty = false {
		switch {
		case t.pass("]"), t.replace("-]", `\-]`):
			return !empty
		case t.category():
		case !t.character(reserved):
			return false
		case !strings.HasPrefix(t.rest, "-]") && t.pass("-") && !t.character(reserved):
			return false
		}
	}
}

var categories = strings.Fields(`L Ll Lm Lo Lt Lu M Mc Me Mn N Nd Nl No P Pc Pd Pe Pf Pi Po Ps
	Z Zl Zp Zs S Sc Sk Sm So C Cc Cf Cn Co`)

func (t *translator) category() bool {
	if !strings.HasPrefix(t.rest, `\p{`) && !strings.HasPrefix(t.rest, `\P{`) {
		return false
	}
	end := strings.IndexByte(t.rest, '}')
	return end > 0 && slices.Contains(categories, t.rest[len(`\p{`):end]) && t.pass(t.rest[:end+1])
}

// character converts an escape sequence, or a character that is not reserved.
func (t *translator) character(reserved string) bool {
	c, size := utf8.DecodeRuneInString(t.rest)
	if c == '\\' {
		return len(t.rest) > 1 && strings.ContainsAny(t.rest[1:2], `()*+-.?[\]^nrt{|}`) && t.pass(t.rest[:2])
	}
	return size > 0 && !strings.ContainsRune(reserved, c) && t.replace(t.rest[:size], regexp.QuoteMeta(t.rest[:size]))
}
