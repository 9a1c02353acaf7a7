package main

import (
	"fmt"
	"slices"
	"strings"
)

// maxUntruncatedReply is the length in bytes up to which a report prints replies in full.
const maxUntruncatedReply = 800

// excerptContext is the number of words that an excerpt keeps on each side of a differing word.
const excerptContext = 6

// excerpts shortens two long replies by omitting runs of words that they have in common. It keeps
// later differences too, because the first may be a tolerated one, such as a timestamp.
func excerpts(a, b string) (_, _ string) {
	if max(len(a), len(b)) <= maxUntruncatedReply {
		return a, b
	}
	wordsA, wordsB := strings.Split(a, " "), strings.Split(b, " ")
	return excerpt(wordsA, wordsB), excerpt(wordsB, wordsA)
}

// excerpt joins the words that are near a position at which other has a different word or none.
func excerpt(words, other []string) string {
	const maxWord, maxExcerpt = 200, 4000
	var b strings.Builder
	omitted := false
	for i, word := range words {
		from, to := max(i-excerptContext, 0), i+excerptContext+1
		if slices.Equal(words[from:min(to, len(words))], other[min(from, len(other)):min(to, len(other))]) {
			if !omitted {
				b.WriteString("… ")
			}
			omitted = true
			continue
		}
		if b.Len() > maxExcerpt {
			return b.String() + fmt.Sprintf("… (%d more words)", len(words)-i)
		}
		if omitted = false; len(word) > maxWord {
			from := 0
			if i < len(other) && word != other[i] {
				from = max(commonPrefix(word, other[i])-maxWord/2, 0)
			}
			to := min(from+maxWord, len(word))
			word = fmt.Sprintf("(bytes %d-%d of %d: %s)", from, to, len(word), word[from:to])
		}
		b.WriteString(word + " ")
	}
	return strings.TrimSuffix(b.String(), " ")
}

func commonPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
