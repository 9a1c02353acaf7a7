package textfile

import (
	"strings"
	"unicode"
)

// StartsFormula reports whether a spreadsheet could evaluate a cell.
func StartsFormula(s string) bool {
	for _, r := range s {
		if strings.ContainsRune("=+-@\t\r\n＝＋－＠", r) {
			return true
		}
		if !unicode.IsSpace(r) {
			break
		}
	}
	return false
}
