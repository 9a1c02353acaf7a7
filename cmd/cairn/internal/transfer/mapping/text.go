package mapping

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/engine/search/text"
)

// tagSeparators are the choices for the SEPARATOR of a TAG field, with the default first.
const tagSeparators = ",|;~^\x1f"

// byteClass is a set of kinds of bytes. Its low bits correspond to tagSeparators.
type byteClass uint16

const (
	classWord byteClass = 1 << (len(tagSeparators) + iota)
	classLower
	classSpace
	classWide // starts a character from U+3000 on
)

var byteClasses = func() (classes [256]byteClass) {
	for b := range classes {
		switch i := strings.IndexByte(tagSeparators, byte(b)); {
		case i >= 0:
			classes[b] = 1 << i
		case b == ' ':
			classes[b] = classSpace
		case b >= 0xe3:
			classes[b] = classWord | classWide
		case b >= utf8.RuneSelf, unicode.IsLower(rune(b)):
			classes[b] = classWord | classLower
		case b > ' ' && b != '\\' && !text.IsSeparator(byte(b)):
			classes[b] = classWord
		}
	}
	return classes
}()

// textEvidence determines the options with which an index finds every value of a column.
type textEvidence struct {
	classes  byteClass
	longest  int
	wordless bool    // some value has only punctuation, which a TEXT field ignores
	cjk      example // a value with a Chinese or Japanese word
	kana     bool    // one of the first such values is Japanese
	cjkCount int
}

func (e *textEvidence) observe(value string, at dataset.Position) {
	var classes byteClass
	for i := range len(value) {
		classes |= byteClasses[value[i]]
	}
	e.classes, e.longest, e.wordless = e.classes|classes, max(e.longest, len(value)), e.wordless || classes&classWord == 0
	if classes&classWide != 0 && e.cjkCount < SampleRecords && hasCJKWord(value) {
		e.cjkCount++
		e.cjk.offer(value, at)
		e.kana = e.kana || strings.ContainsFunc(value, func(r rune) bool { return unicode.In(r, unicode.Hiragana, unicode.Katakana) })
	}
}

// hasCJKWord ignores single characters, which also occur in emoticons.
func hasCJKWord(value string) bool {
	previous := false
	return strings.ContainsFunc(value, func(r rune) bool {
		follows := previous
		previous = text.HasCJK(string(r))
		return follows && previous
	})
}

// hasPhrases reports whether values may consist of several words.
func (e *textEvidence) hasPhrases() bool {
	return e.classes&classSpace != 0 && e.classes&classLower != 0 || e.cjk.text != ""
}

// onlyCodes reports whether all values are single words without lower-case letters.
func (e *textEvidence) onlyCodes() bool {
	return e.longest > 0 && e.classes&(classSpace|classLower) == 0
}

// contains reports whether a value is known to contain a separator.
func (e *textEvidence) contains(separator byte) bool {
	return e.classes&byteClasses[separator]&(classWord-1) != 0
}

// freeSeparator returns a separator that splits no value. The zero byte disables splitting.
func (e *textEvidence) freeSeparator() byte {
	for _, separator := range []byte(tagSeparators) {
		if !e.contains(separator) {
			return separator
		}
	}
	return 0
}
