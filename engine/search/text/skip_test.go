package text

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

// skipThrough returns the matches in a sorted dictionary, and the number of terms that it tested.
func skipThrough(f Fuzzy, s *Skipper, terms []string) (found []string, tested int) {
	for len(terms) > 0 {
		if tested++; f.Match(terms[0]) {
			found = append(found, terms[0])
		}
		target, more := s.After(terms[0])
		if !more {
			break
		}
		skipped, _ := slices.BinarySearch(terms[1:], string(target))
		terms = terms[1+skipped:]
	}
	return found, tested
}

func TestSkipperSkipsNoMatch(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(seeds.Next(t), 0))
	chars := []string{"a", "b", "c", "\x00", "\x7f", "é", "ÿ", "Ā", "語", "\ud7ff", "\U0010ffff", "\ufffd", "\x80", "\xc3", "\xff"}
	for range seeds.Cases(150) {
		rnd.Shuffle(len(chars), func(i, j int) { chars[i], chars[j] = chars[j], chars[i] })
		pick := func() string { return chars[rnd.IntN(1+rnd.IntN(6))] }
		word := make([]string, rnd.IntN(1<<rnd.IntN(6)))
		for i := range word {
			word[i] = pick()
		}
		terms := make([]string, 200)
		for i := range terms {
			term := slices.Clone(word)
			for range rnd.IntN(5) {
				at := rnd.IntN(len(term) + 1)
				term = slices.Replace(term, at, min(at+rnd.IntN(2), len(term)), []string{"", pick()}[rnd.IntN(2)])
			}
			terms[i] = strings.Join(term, "")
		}
		terms = slices.Compact(slices.Sorted(slices.Values(terms)))
		f := NewFuzzy(strings.Join(word, ""), 1+rnd.IntN(MaxDistance))
		if s := f.NewSkipper(); s != nil {
			want := slices.DeleteFunc(slices.Clone(terms), func(term string) bool { return !f.Match(term) })
			if got, _ := skipThrough(f, s, terms); !slices.Equal(got, want) {
				t.Fatalf("%q within %d: got %q, want %q", word, f.distance, got, want)
			}
		}
	}
}

func TestSkipperTestsFewTerms(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(1, 2))
	terms := make([]string, 20_000)
	for i := range terms {
		for range 8 {
			terms[i] += string(rune('a' + rnd.IntN(20)))
		}
	}
	f := NewFuzzy(terms[0][:7]+"z", 1)
	slices.Sort(terms)
	if found, tested := skipThrough(f, f.NewSkipper(), terms); len(found) != 1 || tested > 200 {
		t.Errorf("found %q after testing %d terms", found, tested)
	}
}
