package text

import (
	"math/rand/v2"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

func TestTokenizer(t *testing.T) {
	t.Parallel()
	for input, want := range map[string][]string{
		"":                        nil,
		"Hello,  wide\nWORLD!":    {"hello", "wide", "world"},
		`snake_case e\-mail a\`:   {"snake_case", "e-mail", "a"},
		`C:\\Dir \ x`:             {"c", `\dir`, " x"},
		"ÉCOLE a\x01b \x02 \xff":  {"école", "ab", "\xff"},
		"a\\\x00b":                {"ab"},
		strings.Repeat("x", 2000): {strings.Repeat("x", MaxWordBytes)},
	} {
		var got []string
		var words Tokenizer
		for words.Reset([]byte(input)); words.Next(); {
			got = append(got, string(words.Word))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%.40q: got %q, want %q", input, got, want)
		}
	}
}

func TestStem(t *testing.T) {
	t.Parallel()
	for _, c := range [][3]string{
		{"English", "running", "run"}, {"english", "run", ""}, {"english", "2024", ""},
		{"english", "\xffing", ""}, {"german", "häuser", "haus"}, {"greek", "running", ""},
	} {
		for range 2 { // the second result is cached
			if stem, differs := FindLanguage(c[0]).Stem([]byte(c[1])); stem != c[2] || differs != (stem != "") {
				t.Errorf("%q: got %q, %t", c, stem, differs)
			}
		}
	}
}

// TestStemCacheReturnsWhatWasAdded puts all words into one bucket, to force evictions.
func TestStemCacheReturnsWhatWasAdded(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seeds.Next(t), 0))
	cache, stems, hits := make(stemCache, 1), make(map[string]string), 0
	for range seeds.Cases(4000) {
		word := strings.Repeat("ab", 1+r.IntN(16))
		if _, ok := stems[word]; !ok {
			stems[word] = word[:r.IntN(len(word)+1)] + randomString(r, "abé")
		}
		got, ok := cache.appendStem([]byte("+"), 0, 0, []byte(word))
		if !ok {
			cache.add(0, 0, []byte(word), []byte(stems[word]))
		} else if hits++; string(got) != "+"+stems[word] {
			t.Fatalf("%s: got %q, want %q", word, got[1:], stems[word])
		}
	}
	if hits == 0 {
		t.Error("no word was cached")
	}
}

func TestStemCacheIsBounded(t *testing.T) {
	t.Parallel()
	var l lazyStemCache
	if size := reflect.TypeFor[stemBucket]().Size(); size != stemBucketBytes || l.bytes() != 0 {
		t.Errorf("a bucket takes %d bytes, and an unused cache %d", size, l.bytes())
	}
	for limit, want := range map[int]int64{0: 128, 700 << 10: 512 << 10, 1 << 30: 4 << 20} {
		l.limit(limit)
		l.get().add(1, 0, []byte("words"), []byte("word"))
		l.limit(limit)
		_, own := l.get().appendStem(nil, 1, 0, []byte("words"))
		_, other := l.get().appendStem(nil, 2, 0, []byte("words"))
		if l.bytes() != want || !own || other {
			t.Errorf("limit %d: %d bytes, want %d; found in its language: %t, in another: %t", limit, l.bytes(), want, own, other)
		}
	}
}

func randomString(r *rand.Rand, alphabet string) string {
	letters := []rune(alphabet)
	s := make([]rune, r.IntN(8))
	for i := range s {
		s[i] = letters[r.IntN(len(letters))]
	}
	return string(s)
}

func editDistance(a, b []rune) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range a {
		next := []int{i + 1}
		for j := range b {
			replace := row[j]
			if a[i] != b[j] {
				replace++
			}
			next = append(next, min(replace, row[j+1]+1, next[j]+1))
		}
		row = next
	}
	return row[len(b)]
}

func TestFuzzyAgreesWithFullMatrix(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range seeds.Cases(20000) {
		a, b, d := randomString(r, "abé"), randomString(r, "abé"), 1+r.IntN(MaxDistance)
		if got := NewFuzzy(a, d).Match(b); got != (editDistance([]rune(a), []rune(b)) <= d) {
			t.Fatalf("%q and %q within %d: got %t", a, b, d, got)
		}
	}
}

func TestWildcardAgreesWithRegexp(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(seeds.Next(t), 0))
	for range seeds.Cases(1000) {
		pattern := randomString(r, "aé*?")
		w := NewWildcard(pattern)
		re := regexp.MustCompile("^" + strings.NewReplacer("*", ".*", "?", ".").Replace(pattern) + "$")
		for range 10 {
			term := randomString(r, "abé")
			if got := w.Match(term); got != re.MatchString(term) || got && !strings.HasPrefix(term, w.Prefix()) {
				t.Fatalf("%q on %q: got %t with prefix %q", pattern, term, got, w.Prefix())
			}
		}
	}
	if w := NewWildcard(`a\*`); !w.Match("a*") || w.Match("ab") {
		t.Error("an escaped star is not literal")
	}
}

func FuzzWords(f *testing.F) {
	f.Add("Running \\-dogs, häuser книги الكتاب kitapları \xff\x00")
	f.Fuzz(func(t *testing.T, input string) {
		var words Tokenizer
		end := 0
		for words.Reset([]byte(input)); words.Next(); end = words.End {
			if words.Start < end || words.End <= words.Start || len(words.Word) == 0 || slices.Contains(words.Word, 0) {
				t.Fatalf("word %q at [%d, %d) after %d", words.Word, words.Start, words.End, end)
			}
			for name, l := range languages {
				if stem, _ := l.Stem(words.Word); stem == string(words.Word) {
					t.Fatalf("%s reports that the stem %q differs from itself", name, stem)
				}
			}
		}
	})
}
