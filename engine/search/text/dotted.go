package text

import "strings"

// Unicode's full mapping converts the Turkish İ to an i with a combining dot, and so do most client
// languages, but Lower converts it to a plain i. An index can have either form, so a query must
// search for both.
const capitalDottedI, combiningDot = "\u0130", "\u0307"

var dotRemover = strings.NewReplacer("i"+combiningDot, "i", "I"+combiningDot, "i")

// WithDots replaces each İ in s by an i with a combining dot.
func WithDots(s string) string { return strings.ReplaceAll(s, capitalDottedI, "i"+combiningDot) }

// WithoutDots removes the combining dot after each i in s.
func WithoutDots(s string) string {
	if !strings.Contains(s, combiningDot) {
		return s
	}
	return dotRemover.Replace(s)
}
