package text

import "strings"

const (
	// minPhoneticBytes is the minimum length of a word that has a phonetic code, as in Redis.
	minPhoneticBytes = 3
	phoneticCodeLen  = 4
)

// AppendPhonetic appends the primary Double Metaphone code (Lawrence Philips, 2000) of a word in
// lower case. It appends nothing for a word that is too short or too long, or has no Latin letter.
// Indexes store the codes, so a change of the rules needs an entry in schema.Schema.Revisions.
func AppendPhonetic(dst, word []byte) []byte {
	if len(word) < minPhoneticBytes || len(word) > maxStemBytes {
		return dst
	}
	w := speller{word: string(word)}
	w.slavic = strings.ContainsAny(w.word, "wk") || strings.Contains(w.word, "cz")
	if w.starts("gn", "kn", "pn", "wr", "ps") {
		w.i++
	}
	end := len(dst) + phoneticCodeLen
	for w.i < len(w.word) && len(dst) < end {
		code, size := w.next()
		dst, w.i = append(dst, code...), w.i+size
	}
	return dst[:min(len(dst), end)]
}

// speller is a position in a word. The methods that are named after a letter return the code of the
// sound that starts there, and the number of bytes that spell it.
type speller struct {
	word   string
	i      int
	slavic bool // the word looks Slavic or Germanic
}

// at reports whether one of the texts starts at an offset from the position.
func (w *speller) at(offset int, texts ...string) bool {
	if i := w.i + offset; i >= 0 && i < len(w.word) {
		for _, t := range texts {
			if strings.HasPrefix(w.word[i:], t) {
				return true
			}
		}
	}
	return false
}

// in reports whether one of the letters is at an offset from the position.
func (w *speller) in(offset int, letters string) bool {
	i := w.i + offset
	return i >= 0 && i < len(w.word) && strings.IndexByte(letters, w.word[i]) >= 0
}

func (w *speller) starts(texts ...string) bool { return w.at(-w.i, texts...) }
func (w *speller) vowel(offset int) bool       { return w.in(offset, "aeiouy") }

// last reports whether the word's last letter is at an offset from the position.
func (w *speller) last(offset int) bool { return w.i+offset == len(w.word)-1 }

// absorbing returns the size of a letter that makes one of the letters after it silent.
func (w *speller) absorbing(letters string) int {
	if w.in(1, letters) {
		return 2
	}
	return 1
}

func choose(condition bool, then, otherwise string) string {
	if condition {
		return then
	}
	return otherwise
}

// plainSounds has the letters whose sound does not depend on their context.
var plainSounds = [256]string{'b': "P", 'f': "F", 'k': "K", 'l': "L", 'n': "N", 'q': "K", 'v': "F"}

func (w *speller) next() (code string, size int) {
	switch letter := w.word[w.i]; letter {
	case 'a', 'e', 'i', 'o', 'u', 'y':
		return choose(w.i == 0, "A", ""), 1
	case 'b', 'f', 'k', 'l', 'n', 'q', 'v':
		return plainSounds[letter], w.absorbing(w.word[w.i : w.i+1])
	case 'c':
		return w.c()
	case 'd':
		return w.d()
	case 'g':
		return w.g()
	case 'h':
		return choose((w.i == 0 || w.vowel(-1)) && w.vowel(1), "H", ""), 1
	case 'j':
		return w.j()
	case 'm':
		if w.at(-1, "umb") && (w.last(1) || w.at(2, "er")) {
			return "M", 2
		}
		return "M", w.absorbing("m")
	case 'p':
		return choose(w.in(1, "h"), "F", "P"), w.absorbing("hpb")
	case 'r':
		french := w.last(0) && !w.slavic && w.at(-2, "ie") && !w.at(-4, "me", "ma")
		return choose(french, "", "R"), w.absorbing("r")
	case 's':
		return w.s()
	case 't':
		return w.t()
	case 'w':
		return w.w()
	case 'x':
		if w.i == 0 {
			return "S", 1
		}
		return choose(w.last(0) && w.at(-2, "au", "ou"), "", "KS"), w.absorbing("cx")
	case 'z':
		return choose(w.in(1, "h"), "J", "S"), w.absorbing("hz")
	}
	return choose(w.at(0, "ç"), "S", choose(w.at(0, "ñ"), "N", "")), 1
}

func (w *speller) c() (code string, size int) {
	switch {
	case w.i > 1 && !w.vowel(-2) && w.at(-1, "ach") && (!w.in(2, "ie") || w.at(-2, "bacher", "macher")):
		return "K", 2
	case w.i == 0 && w.at(0, "caesar"):
		return "S", 2
	case w.in(1, "h"):
		return choose(w.hardCH(), "K", "X"), 2
	case w.in(1, "z") && !w.at(-2, "wicz"):
		return "S", 2
	case w.at(1, "cia"):
		return "X", 3
	case w.in(1, "c") && (w.i != 1 || !w.starts("m")):
		if !w.in(2, "ieh") || w.at(2, "hu") {
			return "K", 2
		}
		return choose(w.i == 1 && w.starts("a") || w.at(-1, "uccee", "ucces"), "KS", "X"), 3
	case w.in(1, "iey"):
		return "S", 2
	case w.at(1, "ce", "ci"):
		return "K", 1
	}
	return "K", w.absorbing("ckgq")
}

// hardCH reports whether "ch" sounds like k, as in words from Greek, Italian and German.
func (w *speller) hardCH() bool {
	return w.at(2, "ia", "t", "s") || w.i > 0 && (w.at(2, "ae") || w.starts("mc")) ||
		w.i == 0 && w.at(2, "arac", "aris", "or", "ym", "em") && !w.at(2, "ore") ||
		w.starts("sch") || w.at(-2, "orches", "archit", "orchid") ||
		(w.i == 0 || w.in(-1, "aoue")) && (w.in(2, "lrnmbhfvw") || w.last(1))
}

func (w *speller) d() (code string, size int) {
	switch {
	case !w.in(1, "g"):
		return "T", w.absorbing("td")
	case w.in(2, "iey"):
		return "J", 3
	}
	return "TK", 2
}

func (w *speller) g() (code string, size int) {
	switch {
	case w.in(1, "h"):
		return w.gh(), 2
	case w.in(1, "n"):
		return choose(w.slavic || w.i == 1 && w.vowel(-1) || w.at(2, "ey"), "KN", "N"), 2
	case w.at(1, "li") && !w.slavic:
		return "KL", 2
	case w.i == 0 && w.at(1, "y", "es", "ep", "eb", "el", "ey", "ib", "il", "in", "ie", "ei", "er"):
		return "K", 2
	case w.at(1, "er", "y") && !w.starts("danger", "ranger", "manger") && !w.at(-1, "e", "i", "rgy", "ogy"):
		return "K", 2
	case w.in(1, "eiy") || w.at(-1, "aggi", "oggi"):
		return choose(w.starts("sch") || w.at(1, "et"), "K", "J"), 2
	}
	return "K", w.absorbing("g")
}

func (w *speller) gh() string {
	switch {
	case w.i == 0:
		return choose(w.in(2, "i"), "J", "K")
	case !w.vowel(-1):
		return "K"
	case w.in(-2, "bhd") || w.in(-3, "bhd") || w.in(-4, "bh") || w.in(-1, "i"):
		return ""
	}
	return choose(w.in(-1, "u") && w.in(-3, "cglrt"), "F", "K")
}

func (w *speller) j() (code string, size int) {
	if w.at(0, "jose") {
		return choose(w.word == "jose", "H", "J"), 1
	}
	silent := w.i > 0 && !w.last(0) && (w.in(1, "ltksnmbz") || w.in(-1, "skl"))
	return choose(silent, "", "J"), w.absorbing("j")
}

func (w *speller) s() (code string, size int) {
	switch {
	case w.at(-1, "isl", "ysl"):
		return "", 1
	case w.i == 0 && w.at(0, "sugar"):
		return "X", 1
	case w.in(1, "h"):
		return choose(w.at(2, "eim", "oek", "olm", "olz"), "S", "X"), 2
	case w.at(1, "io", "ia"):
		return "S", 3
	case w.at(1, "ch"):
		return choose(w.at(3, "oo", "uy", "ed", "em"), "SK", "X"), 3
	case w.in(1, "c"):
		return choose(w.in(2, "iey"), "S", "SK"), 3
	}
	return choose(w.last(0) && w.at(-2, "ai", "oi"), "", "S"), w.absorbing("sz")
}

func (w *speller) t() (code string, size int) {
	switch {
	case w.at(1, "ion", "ia", "ch"):
		return "X", 3
	case w.at(1, "h", "th"):
		return choose(w.at(2, "om", "am") || w.starts("sch"), "T", "0"), 2
	}
	return "T", w.absorbing("td")
}

func (w *speller) w() (code string, size int) {
	switch initial := w.i == 0 && (w.vowel(1) || w.in(1, "h")); {
	case w.in(1, "r"):
		return "R", 2
	case w.at(1, "icz", "itz") && !w.starts("sch"):
		return choose(initial, "ATS", "TS"), 4
	default:
		return choose(initial, "A", ""), 1
	}
}
