package record

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/server/resp"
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
	// Encoding is that of a text without a byte-order mark.
	Encoding textfile.Encoding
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
			if unknown++; strings.ContainsAny(word, textfile.Separators) { // a row below a title, not a typing error
				return true
			}
		} else if word != strings.ToUpper(word) {
			upper, capitalized = false, capitalized || word != strings.ToLower(word)
		}
	}
	if s.Table && capitalized || columnNames.MatchString(lines[0]) && len(lines) > 1 || deletesWords(lines, unknown > 0) {
		return true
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

var (
	// columnNames matches a header that starts with the name of a command that changes nothing.
	columnNames = regexp.MustCompile(`^\s*(?i:type|time|role|command)([ \t]+\pL\pL+)+\s*$`)
	// columnGap matches the white space between the columns of a table.
	columnGap    = regexp.MustCompile(`\s*\t\s*| {2,}`)
	doubleQuoted = regexp.MustCompile(`"[^"]*"`)
	// typicalKey matches a word that is more likely a key than a name, a number or a time.
	typicalKey = regexp.MustCompile(`^(\{|\pL$|\pL.*[:_{\d])`)
)

// deletesWords reports whether a line would delete the words of a row or a sentence as keys. DEL
// accepts any number of arguments, so unlike most commands it does not fail on a further column.
// If some lines are not commands, the rows may be ragged, as cells with line breaks make them.
func deletesWords(lines []string, ragged bool) bool {
	columns := func(line string) int {
		return len(columnGap.Split(strings.TrimSpace(doubleQuoted.ReplaceAllString(line, "x")), -1))
	}
	n := columns(lines[0])
	isTable := n > 2 && (ragged || !slices.ContainsFunc(lines, func(line string) bool { return columns(line) != n }))
	return slices.ContainsFunc(lines, func(line string) bool {
		name := firstWord(line)
		args, _ := resp.SplitArgs([]byte(line))
		if !strings.EqualFold(name, "DEL") && !strings.EqualFold(name, "UNLINK") || len(args) < 3 {
			return false
		}
		isSentence := name == "Del" || name == "Unlink"
		return (isTable || isSentence) && slices.ContainsFunc(args[1:], func(arg []byte) bool { return !typicalKey.Match(arg) })
	})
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
	for _, separator := range textfile.Separators {
		if !slices.ContainsFunc(lines, func(line string) bool {
			return !strings.ContainsRune(quotedText.ReplaceAllString(strings.TrimSpace(line), ""), separator)
		}) {
			return separator, true
		}
	}
	return 0, false
}
