package searchcheck

import (
	"errors"
	"testing"

	"github.com/cairndb/cairn/server/wire"
)

// TestCheckQueryDetectsWrongAnswers gives made-up replies to the query for all documents.
func TestCheckQueryDetectsWrongAnswers(t *testing.T) {
	t.Parallel()
	x := New(1, "x", 2)
	for _, key := range x.Keys() {
		for x.model.Document(key) == nil { // some random values can't be indexed
			x.model.Apply(x.Put(key))
		}
	}
	for _, c := range []struct {
		name  string
		reply []string
		want  error
	}{
		{"correct", []string{"2", "x:0", "x:1"}, nil},
		{"missing", []string{"2", "x:0"}, ErrWrong},
		{"duplicate", []string{"2", "x:0", "x:0"}, ErrWrong},
		{"count", []string{"3", "x:0", "x:1"}, ErrWrong},
		{"empty", nil, ErrWrong},
	} {
		do := func(...string) (v wire.Value, _ error) {
			for _, text := range c.reply {
				v.Elems = append(v.Elems, wire.Value{Kind: ':', Text: text})
			}
			return v, nil
		}
		if err := x.CheckQuery(do, x.Everything(), true); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, err, c.want)
		}
	}
}
