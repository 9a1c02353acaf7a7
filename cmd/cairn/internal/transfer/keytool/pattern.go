package keytool

import (
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/glob"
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

// OnlySlot returns the slot of all keys that match a pattern, if they have the same one.
func OnlySlot(pattern string) (slot uint16, ok bool) {
	prefix := glob.LiteralPrefix(pattern)
	slot, ok = keys.PrefixSlot([]byte(prefix))
	return slot, ok || pattern != "" && glob.IsLiteral(pattern)
}
