package table

import (
	"math/bits"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
)

// spelling is the evidence for the dataset.Notation with which cairn load recovers the text of
// typed values. A column whose text no notation recovers does not get that type.
type spelling struct {
	floats, fractions uint              // a bit for each style that a value has excluded
	words             map[string]string // of NaN and the infinities
	mixedWords        bool
}

// observeFloat adds a value that toDouble accepts.
func (s *spelling) observeFloat(text string) {
	f, _ := strconv.ParseFloat(text, 64)
	if name := dataset.NonFiniteName(f); name != "" {
		if s.words == nil {
			s.words = map[string]string{}
		}
		s.mixedWords = s.mixedWords || s.words[name] != "" && s.words[name] != text
		s.words[name] = strings.Clone(text)
		return
	}
	for i, style := range dataset.FloatStyles {
		if s.floats&(1<<i) == 0 && dataset.FormatFloat(f, style) != text {
			s.floats |= 1 << i
		}
	}
}

// observeTime adds a value that a type of time accepts.
func (s *spelling) observeTime(v value) {
	if v.infinity() != 0 {
		return
	}
	_, rest, _ := strings.Cut(v.text, ".")
	digits, _ := cutDigits(rest)
	for i, style := range dataset.FractionStyles {
		if s.fractions&(1<<i) == 0 && strings.TrimPrefix(dataset.FormatFraction(digits, style), ".") != digits {
			s.fractions |= 1 << i
		}
	}
}

// complete adds the style of the values to the notation of their type, if there is one.
func (s *spelling) complete(t scalarType) (_ scalarType, ok bool) {
	pick := func(styles []string, excluded uint) bool {
		i := bits.TrailingZeros(^excluded)
		if i < len(styles) {
			t.notation.Style = styles[i]
		}
		return i < len(styles)
	}
	switch t.class {
	case classFloat:
		t.notation.Words = s.words
		ok = pick(dataset.FloatStyles, s.floats) && !s.mixedWords
	case classTime:
		ok = pick(dataset.FractionStyles, s.fractions)
	default:
		ok = true
	}
	return t, ok
}
