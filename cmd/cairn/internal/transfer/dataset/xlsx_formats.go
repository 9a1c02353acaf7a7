package dataset

import (
	"encoding/xml"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// formatKind is the meaning that a style gives to a number.
type formatKind uint8

const (
	plainFormat   formatKind = iota
	hiddenFormat             // shows no value
	unknownFormat            // is not defined in the workbook
	paddedFormat             // adds leading zeros
	dateFormat
	clockFormat
	timestampFormat
	durationFormat
)

// numberFormat has the sections of a format code, such as [<=99999]00000;00000\-0000.
type numberFormat []formatSection

type formatSection struct {
	kind     formatKind
	operator string // of the condition, if it has one
	limit    float64
	template []string // of a paddedFormat: the placeholders 0 and #, and text that starts with "
}

// loadFormats reads the format of each style.
func (w *workbook) loadFormats(part string) error {
	in, err := w.open(part, maxMetadataSize)
	if err != nil {
		return err
	}
	byID := map[int]numberFormat{}
	for _, b := range builtInFormats {
		for id := b.first; id <= b.last; id++ {
			byID[id] = numberFormat{{kind: b.kind}}
		}
	}
	var styles []int32
	err = in.eachInSection(func(section string, e xml.StartElement) {
		switch id, _ := strconv.Atoi(attribute(e, "numFmtId")); {
		case section == "numFmts" && e.Name.Local == "numFmt":
			byID[id] = parseNumberFormat(attribute(e, "formatCode"))
		case section == "cellXfs" && e.Name.Local == "xf":
			styles = append(styles, int32(id))
		}
	})
	for _, id := range styles {
		format, defined := byID[int(id)]
		if !defined && id > lastBuiltInFormat {
			format = numberFormat{{kind: unknownFormat}}
		}
		w.formats = append(w.formats, format)
	}
	return err
}

// builtInFormats are ranges of IDs, including those of East Asian and Thai versions of Excel.
var builtInFormats = []struct {
	first, last int
	kind        formatKind
}{
	{14, 17, dateFormat}, {18, 21, clockFormat}, {22, 22, timestampFormat},
	{27, 31, dateFormat}, {32, 33, clockFormat}, {34, 36, dateFormat},
	{45, 45, clockFormat}, {46, 46, durationFormat}, {47, 47, clockFormat},
	{50, 58, dateFormat}, {71, 78, dateFormat}, {79, 79, durationFormat}, {80, 81, dateFormat},
}

const lastBuiltInFormat = 81

var (
	formatToken     = regexp.MustCompile(`(?s)"[^"]*"|[\\_*].|\[[^\]]*\]|.`)
	formatCondition = regexp.MustCompile(`^\[([<>=]+)([^\]]*)\]$`)
	formatElapsed   = regexp.MustCompile(`^\[(h+|m+|s+)\]$`)
	formatSystem    = regexp.MustCompile(`^\[\$-(f800|f400|x-sysdate|x-systime)\]$`)
	formatGeneral   = regexp.MustCompile(`general|standaa?rd|estándar|allmänt|yleinen|ogólny|általános`)
	formatIgnored   = regexp.MustCompile(`am/pm|\.0+`)
	formatDate      = regexp.MustCompile(`[dmy]|\bg*e+\b|aaa`) // also East Asian eras and weekdays
	formatDateWord  = regexp.MustCompile(`yy|dd|mmm`)          // unlike a unit, as in 0.00 USD
	formatPadded    = regexp.MustCompile(`^[^.,%e/?]*0[^.,%e/?]*[0#][^.,%e/?]*$`)
)

func parseNumberFormat(code string) (format numberFormat) {
	const maxSections = 4
	for tokens := formatToken.FindAllString(code, -1); len(format) < maxSections; {
		end := slices.Index(tokens, ";")
		if end < 0 {
			return append(format, parseSection(tokens))
		}
		format, tokens = append(format, parseSection(tokens[:end])), tokens[end+1:]
	}
	return format
}

func parseSection(tokens []string) (s formatSection) {
	var code strings.Builder // without text and options
	for _, token := range tokens {
		lower := strings.ToLower(token)
		switch m := formatCondition.FindStringSubmatch(token); {
		case m != nil:
			s.operator = m[1]
			s.limit, _ = strconv.ParseFloat(strings.TrimSpace(m[2]), 64)
		case formatElapsed.MatchString(lower):
			s.kind = durationFormat
		case formatSystem.MatchString(lower):
			s.kind = dateFormat
		case utf8.RuneCountInString(token) == 1:
			if code.WriteString(lower); token != "0" && token != "#" {
				token = `"` + token
			}
			s.template = append(s.template, token)
		case token[0] == '"', token[0] == '\\':
			s.template = append(s.template, `"`+strings.TrimSuffix(token[1:], `"`))
		}
	}
	if kind := kindOf(code.String()); s.kind == plainFormat || s.kind == dateFormat && kind > dateFormat {
		s.kind = kind
	}
	return s
}

// kindOf classifies a section in lower case, without its text and options.
func kindOf(code string) formatKind {
	code = formatGeneral.ReplaceAllString(code, "#")
	isPadded := formatPadded.MatchString(code)
	code = formatIgnored.ReplaceAllString(code, "")
	hasDigits, hasClock := strings.ContainsAny(code, "0#?@"), strings.ContainsAny(code, "hs")
	hasLetters := strings.ContainsFunc(code, unicode.IsLetter)
	switch isNumber := hasDigits && !formatDateWord.MatchString(code) && !(hasLetters && strings.Contains(code, ":")); {
	case isNumber && isPadded:
		return paddedFormat
	case isNumber:
		return plainFormat
	case hasClock && strings.ContainsAny(code, "dy"):
		return timestampFormat
	case hasClock:
		return clockFormat
	case formatDate.MatchString(code), hasLocalDateCode(code):
		return dateFormat
	case hasLetters:
		return plainFormat // General in another language
	}
	return hiddenFormat
}

// hasLocalDateCode reports whether a word repeats one letter, as in the JJJJ and ДД that some
// programs write for the years and days of their language.
func hasLocalDateCode(code string) bool {
	return slices.ContainsFunc(strings.FieldsFunc(code, func(r rune) bool { return !unicode.IsLetter(r) }), func(word string) bool {
		first, size := utf8.DecodeRuneInString(word)
		return len(word) > size && strings.Trim(word, string(first)) == ""
	})
}

// sectionFor returns the section that determines the meaning of a value. Sections for negative
// numbers and zero, and those that hide the value, change only its appearance.
func (f numberFormat) sectionFor(value float64) formatSection {
	var first formatSection
	for _, s := range slices.Backward(f) {
		if s.kind != hiddenFormat {
			first = s
		}
	}
	for _, s := range f {
		if !s.appliesTo(value) {
			continue
		}
		if s.kind != hiddenFormat {
			return s
		}
		break
	}
	return first
}

func (s formatSection) appliesTo(value float64) bool {
	relation := "="
	if value < s.limit {
		relation = "<"
	} else if value > s.limit {
		relation = ">"
	}
	return s.operator == "" || strings.Contains(s.operator, relation)
}

// pad returns the digits of an integer as a paddedFormat shows them.
func (s formatSection) pad(digits string) string {
	first := slices.IndexFunc(s.template, func(token string) bool { return token[0] != '"' })
	parts := make([]string, len(s.template))
	for i, token := range slices.Backward(s.template) {
		switch {
		case token[0] == '"':
			parts[i] = token[1:]
		case digits == "":
			parts[i] = strings.Trim(token, "#")
		case i == first:
			parts[i] = digits
		default:
			digits, parts[i] = digits[:len(digits)-1], digits[len(digits)-1:]
		}
	}
	return strings.Join(parts, "")
}
