package text

import (
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/blevesearch/vellum/levenshtein"
)

// maxSkipperBytes is the length of the longest word that gets a Skipper. The automaton takes tens
// of KiB for each character, and package levenshtein miscounts longer words that are not ASCII.
const maxSkipperBytes = 32

// automatonBuilders is indexed by the distance minus 1. The builder for distance 3 takes about a
// second to create, and its automata rule out few terms.
var automatonBuilders = [...]func() (*levenshtein.LevenshteinAutomatonBuilder, error){
	automatonBuilder(1), automatonBuilder(2),
}

func automatonBuilder(distance uint8) func() (*levenshtein.LevenshteinAutomatonBuilder, error) {
	return sync.OnceValues(func() (*levenshtein.LevenshteinAutomatonBuilder, error) {
		return levenshtein.NewLevenshteinAutomatonBuilder(distance, false)
	})
}

// Skipper uses a Levenshtein automaton to find the ranges of a sorted dictionary that a Fuzzy
// cannot match. It is not safe for concurrent use.
type Skipper struct {
	dfa      *levenshtein.DFA
	alphabet []rune // the distinct characters of the word, in ascending order
	other    rune   // stands for all characters that the word lacks
	path     []step
	target   []byte
}

// step is one character of a term, with the automaton's state before it.
type step struct {
	state, offset int
	char          rune
}

// NewSkipper returns a Skipper for f, or nil if every term must be tested.
func (f Fuzzy) NewSkipper() *Skipper {
	word := string(f.word)
	if f.distance < 1 || f.distance > len(automatonBuilders) || len(word) > maxSkipperBytes ||
		slices.Contains(f.word, utf8.RuneError) { // equals every invalid byte
		return nil
	}
	builder, err := automatonBuilders[f.distance-1]()
	if err != nil {
		return nil
	}
	dfa, err := builder.BuildDfa(word, uint8(f.distance))
	if err != nil {
		return nil
	}
	s := &Skipper{dfa: dfa, alphabet: slices.Compact(slices.Sorted(slices.Values(f.word)))}
	for slices.Contains(s.alphabet, s.other) {
		s.other++
	}
	return s
}

// After returns a lower bound of the matches that are greater than term. The bound is valid until
// the next call. It is nil if the next term may match, and more is false if no greater term can.
func (s *Skipper) After(term string) (target []byte, more bool) {
	s.path = s.path[:0]
	state := s.dfa.Start()
	for offset, char := range term {
		if char == utf8.RuneError {
			return nil, true // invalid bytes do not sort like the character that replaces them
		}
		s.path = append(s.path, step{state, offset, char})
		if state = s.advance(state, char); !s.dfa.CanMatch(state) {
			break
		}
	}
	if s.dfa.CanMatch(state) {
		return nil, true
	}
	for _, at := range slices.Backward(s.path) {
		s.target = append(s.target[:0], term[:at.offset]...)
		if s.acceptsAny(at.state) {
			s.target = utf8.AppendRune(s.target, at.char)
			s.target[len(s.target)-1]++
			if next, size := utf8.DecodeRune(s.target[at.offset:]); size > 1 || next < utf8.RuneSelf {
				s.complete(s.advance(at.state, next))
			}
			return s.target, true
		}
		if next, state, ok := s.leastAbove(at.state, at.char); ok {
			s.target = utf8.AppendRune(s.target, next)
			s.complete(state)
			return s.target, true
		}
	}
	return nil, false
}

// complete appends to the target the least continuation that a match can have.
func (s *Skipper) complete(state int) {
	for !s.dfa.IsMatch(state) && !s.acceptsAny(state) {
		char, next, ok := s.leastAbove(state, -1)
		if !ok {
			return
		}
		s.target, state = utf8.AppendRune(s.target, char), next
	}
}

// acceptsAny reports whether a match is still possible after any next character.
func (s *Skipper) acceptsAny(state int) bool { return s.dfa.CanMatch(s.advance(state, s.other)) }

// leastAbove returns the least character of the word that is greater than floor and keeps a match
// possible, with the state after it.
func (s *Skipper) leastAbove(state int, floor rune) (char rune, next int, ok bool) {
	for _, char := range s.alphabet {
		if char > floor {
			if next := s.advance(state, char); s.dfa.CanMatch(next) {
				return char, next, true
			}
		}
	}
	return 0, 0, false
}

func (s *Skipper) advance(state int, char rune) int {
	if char < utf8.RuneSelf {
		return s.dfa.Accept(state, byte(char))
	}
	var buf [utf8.UTFMax]byte
	for _, b := range utf8.AppendRune(buf[:0], char) {
		state = s.dfa.Accept(state, b)
	}
	return state
}
