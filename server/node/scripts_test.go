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
	kept, err := s.Load([]byte("return 'kept'"))
	if err != nil {
		t.Fatal(err)
	}
	for i, text := range texts {
		if found, err := s.Eval([]byte(text), true); found != nil || err != nil {
			t.Fatalf("%.20q is cached before its first use: %v", text, err)
		}
		first, err := s.Eval([]byte(text), false)
		if err != nil {
			t.Fatal(err)
		}
		again, _ := s.Eval([]byte(text), true)
		if again != first || s.Find([]byte(first.SHA)) != first || s.Find([]byte(strings.ToUpper(first.SHA))) != first {
			t.Fatalf("%.20q is not cached after its first use", text)
		}
		if i >= maxEvalScripts {
			if gone, _ := s.Eval([]byte(texts[i-maxEvalScripts]), true); gone != nil {
				t.Fatalf("%.20q was not evicted", texts[i-maxEvalScripts])
			}
		}
	}
	if found, _ := s.Eval([]byte("return 'kept'"), true); found != kept {
		t.Error("a script added by Load was evicted")
	}
	if n, _ := s.CacheSize(); n != maxEvalScripts+1 || len(s.texts) != n {
		t.Errorf("got %d cached scripts and %d texts", n, len(s.texts))
	}
	s.Flush()
	if n, bytes := s.CacheSize(); n != 0 || bytes != 0 || len(s.texts) != 0 {
		t.Errorf("%d scripts of %d bytes and %d texts are left", n, bytes, len(s.texts))
	}
}
