package record

import (
	"errors"
	"regexp"
	"slices"
	"strings"
)

// ErrAmbiguous means that a text starts like a list of commands, but may be data.
var ErrAmbiguous = errors.New("may be data rather than a command: a CSV file needs a row such as key,value that names its columns")

// Syntax describes the commands that a text may contain.
type Syntax struct {
	// IsCommand reports whether a word is the name of a command, and IsWrite whether that command
	// changes data or selects where.
	IsCommand, IsWrite func(word string) bool
	// Table is set if the name of the file suggests a table, and Commands if the user has stated
	// that the text consists of commands.
	Table, Commands bool
}

func firstWord(line string) string { return strings.Trim(strings.Fields(line)[0], `"'`) }

// moduleCommand matches names such as GRAPH.QUERY, which a target other than Cairn may know.
var moduleCommand = regexp.MustCompile(`^_?[A-Z]+\.[A-Z_]+$`)

func (s Syntax) startsWithCommand(line string) bool {
	word := firstWord(line)
	return s.IsCommand(word) || moduleCommand.MatchString(word)
}

// mayBeData reports whether the first lines of a text could be a table or prose, although the first
// of them starts with a command. Many ordinary words are commands, such as "Set" and "Type".
func (s Syntax) mayBeData(lines []string) bool {
	unknown, capitalized, upper := 0, false, true
	for _, line := range lines {
		if word := firstWord(line); !s.startsWithCommand(line) {
			unknown++
		} else if word != strings.ToUpper(word) {
			upper, capitalized = false, capitalized || word != strings.ToLower(word)
		}
	}
	if separator, ok := commonSeparator(lines); ok {
		isHeader := !upper && !s.IsWrite(firstWord(lines[0]))
		// Tabs also separate the arguments of commands, which a spreadsheet saves as a table.
		if unknown > 0 || capitalized || isHeader || s.Table && (separator != '\t' || !upper) {
			return true
		}
		if slices.ContainsFunc(lines, func(line string) bool { return startsWithCell(line, separator) }) {
			return true
		}
	}
	// A few unknown commands are typing errors, which the target reports.
	return unknown > 0 && (s.Table || capitalized || 2*unknown > len(lines))
}

// startsWithCell reports whether the text before a line's first separator is more likely a cell
// than the start of a command such as "SET colors red,green".
func startsWithCell(line string, separator rune) bool {
	cell, _, _ := strings.Cut(strings.TrimSpace(line), string(separator))
	words := strings.Fields(cell)
	switch {
	case len(words) < 2:
		return separator != '\t'
	case strings.ContainsAny(cell, `:_{"`): // typical of keys and JSON
		return false
	case strings.EqualFold(words[0], "DEL"), strings.EqualFold(words[0], "UNLINK"):
		return len(strings.Fields(line)) > 2 // the words of a row would be deleted as keys
	}
	return upperCaseWords.MatchString(cell)
}

var upperCaseWords = regexp.MustCompile(`^\p{Lu}+ \p{Lu}+( \P{Ll}*\p{Lu}\P{Ll}*| *)$`)

// quotedText matches the arguments and cells within which a separator has no meaning.
var quotedText = regexp.MustCompile(`"(\\.|[^"\\])*"|\s'[^']*'`)

// commonSeparator returns a separator that every line has outside of quotes.
func commonSeparator(lines []string) (separator rune, ok bool) {
	for _, separator := range separators {
		if !slices.ContainsFunc(lines, func(line string) bool {
			return !strings.ContainsRune(quotedText.ReplaceAllString(strings.TrimSpace(line), ""), separator)
		}) {
			return separator, true
		}
	}
	return 0, false
}
