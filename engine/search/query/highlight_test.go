package query

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/search/schema"
)

// A request must not be able to inflate the reply by repeating a long tag or separator for every
// match.
func TestHighlightBoundsItsMarkup(t *testing.T) {
	t.Parallel()
	s, _ := fixture(t)
	q, err := Parse(s, "red", testOptions())
	if err != nil {
		t.Fatal(err)
	}
	const matches, size = 200, maxMarkupBytes / 16
	value, long := strings.Repeat("red ", matches), strings.Repeat("#", size)
	tags, summary := &HighlightOptions{Open: long, Close: long}, &SummarizeOptions{Frags: matches, Len: 1, Separator: long}
	for name, got := range map[string]string{
		"tags":       q.Highlight(0, value, tags, nil),
		"separators": q.Highlight(0, value, nil, summary),
		"both":       q.Highlight(0, value, tags, summary),
	} {
		// The last passage retains its separator.
		if markup := strings.Count(got, "#"); markup < maxMarkupBytes || markup > maxMarkupBytes+size {
			t.Errorf("%s: got %d bytes of markup, want about %d", name, markup, maxMarkupBytes)
		}
		if name == "tags" && strings.ReplaceAll(got, "#", "") != value {
			t.Error("the text after the last marked match is incomplete")
		}
	}
}

func TestHighlightKeepsJSONArraysValid(t *testing.T) {
	t.Parallel()
	s, err := schema.Parse(strings.Fields("ON JSON SCHEMA $.t AS t TEXT"))
	if err != nil {
		t.Fatal(err)
	}
	q, err := Parse(s, "red | null", testOptions())
	if err != nil {
		t.Fatal(err)
	}
	tags := &HighlightOptions{Open: `<i id="m">`, Close: "</i>"}
	for value, want := range map[string]string{
		`["a\nred",null,["\"red\""],[]]`: `["a\n<i id=\"m\">red</i>",null,["\"<i id=\"m\">red</i>\""],[]]`,
		`[red]`:                          `[<i id="m">red</i>]`,
		`[ "red" ]`:                      `[ "<i id="m">red</i>" ]`,
	} {
		if got := q.Highlight(0, value, tags, nil); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
	const want = `["red~","one~","x"]`
	if got := q.Highlight(0, `["big red hat","one two","x"]`, nil, &SummarizeOptions{Len: 1, Separator: "~"}); got != want {
		t.Errorf("got the summary %s, want %s", got, want)
	}

	// All strings share one budget, including those without a match.
	long := strings.Repeat("#", maxMarkupBytes/16)
	many := "[" + strings.Repeat(`"red x","one two",`, 100) + "null]"
	got := q.Highlight(0, many, &HighlightOptions{Open: long}, &SummarizeOptions{Len: 1, Separator: long})
	if markup := strings.Count(got, "#"); markup < maxMarkupBytes || markup > maxMarkupBytes+len(long) {
		t.Errorf("got %d bytes of markup, want about %d", markup, maxMarkupBytes)
	}
}
