package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/internal/budget"
)

// TestScriptsAreEvicted checks that the most recent scripts added only by EVAL stay cached, by
// source and by SHA1, regardless of their length.
func TestScriptsAreEvicted(t *testing.T) {
	t.Parallel()
	s := newScripts(budget.New(1 << 30))
	long := "return '" + strings.Repeat("x", maxText) + "'"
	texts := []string{"", long, "#!lua\nreturn 1"}
	for i := range maxEvalScripts {
		texts = append(texts, fmt.Sprint("return ", i))
	}
	kept, err := s.Compile([]byte("return 'kept'"), true)
	if err != nil {
		t.Fatal(err)
	}
	for i, text := range texts {
		if s.FindText([]byte(text), false) != nil {
			t.Fatalf("%.20q is cached before its first use", text)
		}
		first, err := s.Compile([]byte(text), false)
		if err != nil {
			t.Fatal(err)
		}
		again := s.FindText([]byte(text), false)
		if again != first || s.Find([]byte(first.SHA)) != first || s.Find([]byte(strings.ToUpper(first.SHA))) != first {
			t.Fatalf("%.20q is not cached after its first use", text)
		}
		if i >= maxEvalScripts {
			if s.FindText([]byte(texts[i-maxEvalScripts]), false) != nil {
				t.Fatalf("%.20q was not evicted", texts[i-maxEvalScripts])
			}
		}
	}
	if s.FindText([]byte("return 'kept'"), false) != kept {
		t.Error("a script added with keep was evicted")
	}
	if n, _ := s.CacheSize(); n != maxEvalScripts+1 || len(s.texts) != n {
		t.Errorf("got %d cached scripts and %d texts", n, len(s.texts))
	}
	s.Flush()
	if n, bytes := s.CacheSize(); n != 0 || bytes != 0 || len(s.texts) != 0 {
		t.Errorf("%d scripts of %d bytes and %d texts are left", n, bytes, len(s.texts))
	}
}
