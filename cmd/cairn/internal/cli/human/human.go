// Package human formats quantities and long values for people to read.
package human

import "fmt"

// Bytes formats a size in binary units.
func Bytes(n int64) string {
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	size, unit := float64(n), ""
	for _, unit = range []string{"KiB", "MiB", "GiB", "TiB"} {
		if size /= 1024; size < 1024 {
			break
		}
	}
	return fmt.Sprintf("%.1f %s", size, unit)
}

// Count formats n with the singular or plural form of a noun.
func Count[N int | int64](n N, one, more string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %s", n, more)
}

// Shorten truncates text to limit bytes, and marks the omission.
func Shorten(text string, limit int) string {
	if len(text) > limit {
		return text[:limit] + "…"
	}
	return text
}
