package searchcmd

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/text"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

const (
	maxDictionaries = 16
	// maxDictionaryCorrections limits the suggestions that the dictionaries add to one reply.
	maxDictionaryCorrections = 64_000
)

// spellcheckRequest is a parsed FT.SPELLCHECK.
type spellcheckRequest struct {
	query            search.Query
	distance         int
	include, exclude []string // names of dictionaries
}

// misspelling is a word with its suggestions, best first.
type misspelling struct {
	word        string
	corrections []correction
}

// correction is a suggestion. Its score is the share of the documents that contain it.
type correction struct {
	term  string
	score float64
}

func spellcheck(c *command.Ctx) {
	a := &arguments{all: c.Args[3:]}
	r := parseSpellcheck(c, a)
	if a.failed(c) {
		return
	}
	run(c, noSuchIndex(r.query.Index), func(ctx context.Context, k *call) error {
		ctx, cancel := k.service.WithTimeout(ctx, r.query.Timeout)
		defer cancel()
		found, err := r.run(ctx, k)
		if err == nil {
			writeMisspellings(k.out, found)
		}
		return search.MapTimeout(err)
	})
}

func parseSpellcheck(c *command.Ctx, a *arguments) *spellcheckRequest {
	r := &spellcheckRequest{query: newQuery(c, c.Args[1], c.Args[2]), distance: 1}
	for a.more() {
		switch {
		case a.accept("distance"):
			r.distance = a.integer("DISTANCE", 1, text.MaxSpellingDistance)
		case a.accept("terms"):
			if a.accept("include") {
				r.include = append(r.include, a.text("TERMS"))
			} else if a.accept("exclude") {
				r.exclude = append(r.exclude, a.text("TERMS"))
			} else {
				a.fail("Bad arguments for TERMS: Expected INCLUDE or EXCLUDE")
			}
			if len(r.include)+len(r.exclude) > maxDictionaries {
				a.fail("ERR too many dictionaries: the limit is %d", maxDictionaries)
			}
		case !a.queryOption(&r.query):
			a.failUnknown()
		}
	}
	return r
}

func (r *spellcheckRequest) run(ctx context.Context, k *call) (found []misspelling, err error) {
	spelling, err := k.service.Spelling(ctx, k.caller, r.query, r.distance)
	if err != nil {
		return nil, err
	}
	words := slices.DeleteFunc(spelling.Words, func(w search.SpelledWord) bool { return w.Known })
	err = k.eachTerm(ctx, r.exclude, func(term string) {
		// A dictionary accepts the same spellings of a word as a document does.
		term = text.WithoutDots(term)
		spellings := append(text.SigmaVariants(term), term)
		words = slices.DeleteFunc(words, func(w search.SpelledWord) bool { return slices.Contains(spellings, w.Text) })
	})
	if err != nil {
		return nil, err
	}
	matchers := make([]text.Fuzzy, len(words))
	for i, w := range words {
		matchers[i] = text.NewFuzzy(w.Text, r.distance)
	}
	added := 0
	err = k.eachTerm(ctx, r.include, func(term string) {
		for i, w := range words {
			if _, known := w.Similar[term]; !known && added <= maxDictionaryCorrections && matchers[i].Match(term) {
				w.Similar[term] = 0
				added++
			}
		}
	})
	if added > maxDictionaryCorrections {
		return nil, replyError("ERR the dictionaries have too many suggestions; lower DISTANCE, or check fewer words")
	}
	for _, w := range words {
		found = append(found, misspelling{w.Text, bestCorrections(w.Similar, spelling.Docs)})
	}
	return found, err
}

// eachTerm calls fn for the terms of dictionaries, in lower case.
func (k *call) eachTerm(ctx context.Context, dictionaries []string, fn func(term string)) error {
	for _, name := range dictionaries {
		terms, err := k.service.Dictionary(k.caller, name)
		if err != nil {
			return err
		}
		if len(terms) == 0 {
			return replyError("Dict does not exist: " + command.Excerpt([]byte(name)))
		}
		for _, term := range terms {
			if err := ctx.Err(); err != nil {
				return err
			}
			fn(text.Lower(term))
		}
	}
	return nil
}

func bestCorrections(counts map[string]int64, docs int64) []correction {
	terms := slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(cmp.Compare(counts[b], counts[a]), strings.Compare(a, b))
	})
	corrections := make([]correction, len(terms))
	for i := range corrections {
		corrections[i] = correction{terms[i], float64(counts[terms[i]]) / float64(max(docs, 1))}
	}
	return corrections
}

// writeMisspellings writes nested maps in RESP3, and nested arrays in RESP2.
func writeMisspellings(out *resp.Writer, found []misspelling) {
	if out.Proto3 {
		out.Map(1)
		out.Simple("results")
		out.Map(len(found))
	} else {
		out.Array(len(found))
	}
	for _, m := range found {
		if !out.Proto3 {
			out.Array(3)
			out.BulkString("TERM")
		}
		out.BulkString(m.word)
		out.Array(len(m.corrections))
		for _, c := range m.corrections {
			if out.Proto3 {
				out.Map(1)
				out.BulkString(c.term)
				out.Double(c.score)
			} else {
				out.Array(2)
				out.Double(c.score)
				out.BulkString(c.term)
			}
		}
	}
}
