package acl

import (
	"slices"
	"strings"
)

// ruleWords are the rules that have no operand.
var ruleWords = strings.Fields(`on off nopass resetpass reset clearselectors sanitize-payload skip-sanitize-payload
	allkeys resetkeys allchannels resetchannels allcommands nocommands resetdbs ` + AllDatabases)

// secretOffset returns the offset of the first word of a possibly invalid rule that may be a
// password or a hash, or -1. An unknown word may be a password whose operator was forgotten.
func secretOffset(rule string) int {
	offset := 0
	for word := range strings.FieldsFuncSeq(rule, isSpace) {
		bare := strings.Trim(word, "()")
		start := offset + strings.Index(rule[offset:], word)
		offset = start + len(word)
		lower := strings.ToLower(bare)
		known := bare == "" || strings.IndexAny(bare, "~%&+-") == 0 || strings.HasPrefix(lower, "db=") || slices.Contains(ruleWords, lower)
		if !known || strings.ContainsAny(bare, "<>") {
			return start + strings.Index(word, bare)
		}
	}
	return -1
}

// MayHavePassword reports whether a rule, which need not be valid, may contain a password or a hash.
func MayHavePassword(rule string) bool { return secretOffset(rule) >= 0 }

// Redact replaces the part of a rule that may be a password or a hash with marker. That part
// extends to the end, because a password may contain spaces. Its operator and the parentheses of a
// selector remain.
func Redact(rule, marker string) string {
	at := secretOffset(rule)
	if at < 0 {
		return rule
	}
	if strings.IndexAny(rule[at:], "<>#!") == 0 {
		at++
	}
	if strings.HasPrefix(rule, "(") && strings.HasSuffix(rule, ")") {
		marker += ")"
	}
	return rule[:at] + marker
}
