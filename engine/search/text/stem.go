package text

import (
	"strings"
	"unicode/utf8"

	"github.com/blevesearch/snowballstem"
	"github.com/blevesearch/snowballstem/arabic"
	"github.com/blevesearch/snowballstem/danish"
	"github.com/blevesearch/snowballstem/dutch"
	"github.com/blevesearch/snowballstem/english"
	"github.com/blevesearch/snowballstem/finnish"
	"github.com/blevesearch/snowballstem/french"
	"github.com/blevesearch/snowballstem/german"
	"github.com/blevesearch/snowballstem/hungarian"
	"github.com/blevesearch/snowballstem/irish"
	"github.com/blevesearch/snowballstem/italian"
	"github.com/blevesearch/snowballstem/norwegian"
	"github.com/blevesearch/snowballstem/portuguese"
	"github.com/blevesearch/snowballstem/romanian"
	"github.com/blevesearch/snowballstem/russian"
	"github.com/blevesearch/snowballstem/spanish"
	"github.com/blevesearch/snowballstem/swedish"
	"github.com/blevesearch/snowballstem/tamil"
	"github.com/blevesearch/snowballstem/turkish"
	"github.com/zeebo/xxh3"
)

const (
	// MinStemBytes is the minimum length of a document's word that is stemmed, as in Redis.
	MinStemBytes = 4
	// Longer tokens are identifiers rather than words.
	maxStemBytes = 64
)

// Chinese is the name of a language that is segmented; see Segmenter.
const Chinese = "chinese"

// Language stems the words of one language. It is safe for concurrent use.
type Language struct {
	stem func(*snowballstem.Env) bool // nil if words are left as they are
	id   uint8                        // distinguishes its entries in the stem cache

	segmented bool
}

// Segmented reports whether the words of l are found by a Segmenter.
func (l *Language) Segmented() bool { return l.segmented }

// languages has every language that Redis accepts, and Japanese.
var languages = map[string]*Language{
	"arabic": {stem: arabic.Stem}, "danish": {stem: danish.Stem}, "dutch": {stem: dutch.Stem},
	"english": {stem: english.Stem}, "finnish": {stem: finnish.Stem}, "french": {stem: french.Stem},
	"german": {stem: german.Stem}, "hungarian": {stem: hungarian.Stem}, "irish": {stem: irish.Stem},
	"italian": {stem: italian.Stem}, "norwegian": {stem: norwegian.Stem},
	"portuguese": {stem: portuguese.Stem}, "romanian": {stem: romanian.Stem},
	"russian": {stem: russian.Stem}, "spanish": {stem: spanish.Stem}, "swedish": {stem: swedish.Stem},
	"tamil": {stem: tamil.Stem}, "turkish": {stem: turkish.Stem},

	"armenian": {}, "basque": {}, "catalan": {}, "greek": {}, "hindi": {},
	"indonesian": {}, "lithuanian": {}, "nepali": {}, "serbian": {}, "yiddish": {},

	Chinese: {segmented: true}, "japanese": {segmented: true},
}

func init() {
	var id uint8
	for _, l := range languages {
		l.id = id
		id++
	}
}

// FindLanguage returns the language with the English name, in any case, or nil.
func FindLanguage(name string) *Language { return languages[strings.ToLower(name)] }

// AppendStem appends the stem of a word in lower case, which may be the word itself.
func (l *Language) AppendStem(dst, word []byte) []byte {
	if l.stem == nil || len(word) > maxStemBytes || !hasLetter(word) {
		return append(dst, word...)
	}
	cache, hash := sharedStems.get(), xxh3.Hash(word)+uint64(l.id)
	if out, ok := cache.appendStem(dst, l.id, hash, word); ok {
		return out
	}
	start := len(dst)
	if utf8.Valid(word) { // the stemmers rely on it
		env := snowballstem.NewEnv(string(word))
		l.stem(env)
		dst = append(dst, env.Current()...)
	}
	if len(dst) == start {
		dst = append(dst, word...)
	}
	cache.add(l.id, hash, word, dst[start:])
	return dst
}

// Stem returns the stem of a word in lower case, and whether that differs from the word. If it
// does not, stem is empty.
func (l *Language) Stem(word []byte) (stem string, differs bool) {
	var buf [maxStemBytes]byte
	if out := l.AppendStem(buf[:0], word); string(out) != string(word) {
		return string(out), true
	}
	return "", false
}

// hasLetter keeps numbers out of the cache.
func hasLetter(word []byte) bool {
	for _, c := range word {
		if c > '9' {
			return true
		}
	}
	return false
}
