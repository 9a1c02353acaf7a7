package human

import (
	"cmp"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Word formats s as an argument of an inline command, with quotes only if it needs them.
func Word(s string) string {
	for i, r := range s {
		if r == utf8.RuneError || r == '"' || r == '\'' || r == '\\' || r == ' ' || !isShown(s[:i], r) {
			return Quote(s)
		}
	}
	return cmp.Or(s, `""`)
}

// isShown reports whether r needs no escape after the given text. Joiners and tags are invisible,
// so they are escaped except where they shape a letter or an emoji.
func isShown(before string, r rune) bool {
	if unicode.IsPrint(r) {
		return true
	}
	previous, _ := utf8.DecodeLastRuneInString(before)
	if isTag(r) {
		const flag, maxTags = "\U0001f3f4", 8
		tail := before[max(0, len(before)-maxTags*utf8.UTFMax):]
		return strings.HasSuffix(strings.TrimRightFunc(tail, isTag), flag)
	}
	return unicode.Is(unicode.Join_Control, r) && previous > unicode.MaxLatin1 && previous != utf8.RuneError && unicode.IsPrint(previous)
}

func isTag(r rune) bool { return '\U000e0020' <= r && r <= '\U000e007f' }

// IsText reports whether s is text in any language, as opposed to binary data. That includes
// formatting characters, and characters that are newer than Go's Unicode tables. It excludes
// directional overrides, which disguise the order of the text.
func IsText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool {
		return unicode.IsControl(r) && !unicode.IsSpace(r) || r == '\u202d' || r == '\u202e' || unicode.Is(unicode.Noncharacter_Code_Point, r)
	})
}

// Quote encloses s in double quotes, with \xhh for unprintable bytes.
func Quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for i := 0; i < len(s); {
		r, n := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == '"' || r == '\\':
			b.WriteByte('\\')
			b.WriteByte(s[i])
		case r == '\n':
			b.WriteString(`\n`)
		case r == '\r':
			b.WriteString(`\r`)
		case r == '\t':
			b.WriteString(`\t`)
		case r == utf8.RuneError && n <= 1, !isShown(s[:i], r):
			for _, c := range []byte(s[i : i+n]) {
				fmt.Fprintf(&b, `\x%02x`, c)
			}
		default:
			b.WriteString(s[i : i+n])
		}
		i += n
	}
	b.WriteByte('"')
	return b.String()
}

// WholeRunes removes an incomplete UTF-8 sequence from the end of a truncated string.
func WholeRunes(s string) string {
	for back := 1; back < utf8.UTFMax && back <= len(s); back++ {
		if c := s[len(s)-back]; utf8.RuneStart(c) {
			if !utf8.FullRuneInString(s[len(s)-back:]) {
				return s[:len(s)-back]
			}
			break
		}
	}
	return s
}
