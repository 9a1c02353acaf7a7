package keytool

import (
	"strings"

	"github.com/cairndb/cairn/engine/keys"
)

const globCharacters = `*?[\`

// Escape returns the glob pattern that matches only literal.
func Escape(literal string) string {
	var b strings.Builder
	for i := range len(literal) {
		if strings.IndexByte(globCharacters+"]", literal[i]) >= 0 {
			b.WriteByte('\\')
		}
		b.WriteByte(literal[i])
	}
	return b.String()
}

// MatchesAll reports whether a pattern matches every non-empty name.
func MatchesAll(pattern string) bool {
	rest := strings.ReplaceAll(pattern, "*", "")
	return rest != pattern && (rest == "" || rest == "?")
}

// literalPrefix returns the text with which all matches of a pattern start, and whether it is the
// only match.
func literalPrefix(pattern string) (prefix string, complete bool) {
	var b strings.Builder
	for i := 0; i < len(pattern); i++ {
		if pattern[i] == '\\' && i+1 < len(pattern) {
			i++
		} else if strings.IndexByte(globCharacters, pattern[i]) >= 0 {
			return b.String(), false
		}
		b.WriteByte(pattern[i])
	}
	return b.String(), pattern != ""
}

// OnlySlot returns the slot of all keys that match a pattern, if they have the same one. Keys are
// stored in hash order, so this is the only way in which a pattern narrows a scan.
func OnlySlot(pattern string) (slot uint16, ok bool) {
	prefix, complete := literalPrefix(pattern)
	_, afterBrace, _ := strings.Cut(prefix, "{")
	return keys.Slot([]byte(prefix)), complete || strings.IndexByte(afterBrace, '}') > 0
}
