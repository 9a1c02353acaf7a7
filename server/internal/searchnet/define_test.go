package searchnet

import (
	"slices"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/schema"
)

// The stored arguments may come from a release with another canonical form.
func TestAlterExtendsTheStoredArguments(t *testing.T) {
	s, _ := newService(t)
	stored := strings.Fields("ON JSON PREFIX 1 p: LANGUAGE english SCORE 1 SCHEMA $.t AS t TAG SORTABLE")
	sc, err := schema.Parse(stored)
	if must(t, err); slices.Equal(sc.Args(), stored) {
		t.Fatal("the test needs arguments that are not in canonical form")
	}
	_, err = s.current.Load().indexes.Put(t.Context(), index.Entry{Name: "i", Version: index.Version{Counter: 1}, Args: stored})
	must(t, err)
	for _, added := range []string{"$.n AS n NUMERIC", "$.g AS g GEO"} {
		must(t, s.Alter(t.Context(), admin, "i", strings.Fields(added)))
		stored = append(stored, strings.Fields(added)...)
		def, err := s.Lookup(t.Context(), admin, "i")
		if must(t, err); !slices.Equal(def.Entry.Args, stored) {
			t.Errorf("got %q, want %q", def.Entry.Args, stored)
		}
	}
}
