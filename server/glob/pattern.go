package glob

import (
	"encoding/binary"
	"strings"
)

// Pattern is a glob compiled for matching against many names. Most patterns are a literal, or a
// literal prefix followed by a star; these cost only a byte comparison.
type Pattern struct {
	text []byte
	head string // literal prefix, up to the first special character
	kind kind
	// begin is Prefix64(head), and mask covers the bytes of it that head occupies.
	begin, mask uint64
}

// kind classifies the part of a pattern after its head.
type kind uint8

const (
	exact kind = iota
	prefix
	general
	everything
)

// Compile compiles a pattern.
func Compile(pattern string) Pattern {
	p := Pattern{text: []byte(pattern), head: pattern}
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		p.head, p.kind = pattern[:i], general
		if pattern[i:] == "*" {
			p.kind = prefix
		}
	}
	p.begin = Prefix64([]byte(p.head))
	p.mask = ^uint64(0) >> (64 - 8*min(len(p.head), 8))
	return p
}

// CompileKeys is like Compile, for a pattern that selects keys. As in KEYS, "*" then includes the
// key with the empty name.
func CompileKeys(pattern string) Pattern {
	p := Compile(pattern)
	if MatchAll(p.text) {
		p.kind = everything
	}
	return p
}

// LiteralPrefix returns the text with which all matches of a pattern start: the unescaped part
// before its first wildcard.
func LiteralPrefix(pattern string) string {
	prefix, _ := cutLiteral(pattern)
	return prefix
}

// IsLiteral reports whether a pattern has no wildcard, so that it matches only its LiteralPrefix.
func IsLiteral(pattern string) bool {
	_, rest := cutLiteral(pattern)
	return rest == ""
}

func cutLiteral(pattern string) (literal, rest string) {
	var b strings.Builder
	for ; pattern != "" && strings.IndexByte("*?[", pattern[0]) < 0; pattern = pattern[1:] {
		if pattern[0] == '\\' && len(pattern) > 1 {
			pattern = pattern[1:]
		}
		b.WriteByte(pattern[0])
	}
	return b.String(), pattern
}

// LiteralPrefix is like the function of that name.
func (p *Pattern) LiteralPrefix() string { return LiteralPrefix(string(p.text)) }

// Prefix64 returns the first eight bytes of name as an integer, padded with zeros.
func Prefix64(name []byte) uint64 {
	if len(name) >= 8 {
		return binary.LittleEndian.Uint64(name)
	}
	var b [8]byte
	copy(b[:], name)
	return binary.LittleEndian.Uint64(b[:])
}

// Excludes reports whether a name's Prefix64 rules out a match. It lets a caller that checks one
// name against many patterns skip most of them.
func (p *Pattern) Excludes(begin uint64) bool { return (begin^p.begin)&p.mask != 0 }

// Match reports whether name matches the pattern. Matching is case-sensitive.
func (p *Pattern) Match(name []byte) bool {
	if len(name) < len(p.head) || string(name[:len(p.head)]) != p.head {
		return false
	}
	switch p.kind {
	case exact:
		return len(name) == len(p.head)
	case prefix:
		return len(name) > 0
	case everything:
		return true
	}
	return Match(p.text, name, false)
}
