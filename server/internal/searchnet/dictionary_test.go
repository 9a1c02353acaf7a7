package searchnet

import (
	"errors"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
)

func TestDictionaryChangeIsChecked(t *testing.T) {
	old := index.Entry{Version: index.Version{Counter: 2}, Args: []string{"a"}}
	next := index.Entry{Version: index.Version{Counter: 3}}
	if _, err := changedDictionary(&change{Kind: addTerms, Args: []string{"b"}}, old, next); !errors.Is(err, search.ErrVersion) {
		t.Errorf("a change of an older version: %v", err)
	}
	large := &change{Kind: addTerms, Expect: old.Version, Args: []string{strings.Repeat("b", maxDictionaryBytes)}}
	if _, err := changedDictionary(large, old, next); !errors.Is(err, errDictionaryTooLarge) {
		t.Errorf("a large change: %v", err)
	}
	entries, err := changedDictionary(&change{Kind: addTerms, Expect: old.Version, Args: old.Args}, old, next)
	if must(t, err); entries[0].Version != old.Version {
		t.Error("a change without an effect has a new version")
	}
}
