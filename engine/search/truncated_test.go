package search

import (
	"fmt"
	"strings"
	"testing"
)

func TestTruncatedTermsNeverDecideAResult(t *testing.T) {
	t.Parallel()
	word, tag := strings.Repeat("w", 1024), "İ"+strings.Repeat("g", 4096)
	f := declare(t, "SCHEMA t TEXT g TAG other TEXT")
	f.write("HSET", "a", "t", word+"one", "g", tag+"one")
	f.write("HSET", "b", "t", word+"two", "g", tag+"two")
	f.write("HSET", "c", "t", "stone", "g", "stone", "other", "stone")
	check := func(text, want string) {
		t.Helper()
		res, err := f.gather(nil, request(text), 1)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprintf("total %d.", res.Total)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%.20s (%d bytes): got %q, want %q", text, len(text), got, want)
		}
	}
	for _, text := range []string{word, word + "one", word + "o*", `"` + word + `one"`, "%" + word[1:] + "%"} {
		check(text, "limit of 1000 bytes")
	}
	check("@g:{"+tag+"one}", "limit of 4095 bytes")
	check("@g:{"+tag+"o*}", "limit of 4095 bytes")
	undecided := []string{"*one", "*on*", "*ww", "-*one", "w'w*e'", "@g:{*one}", "@g:{w'*on*'}"}
	for _, text := range undecided {
		check(text, "search-partial-results")
	}
	for _, text := range []string{word[:1000] + "*", "w'w?w*'", "@g:{" + tag[:4090] + "*}"} {
		check(text, "total 2.")
	}
	for _, text := range []string{"%stune%", "w's*e'", "w'?tone'", "@other:*one"} {
		check(text, "total 1.")
	}
	check("@t:*ww*", "total 2.")

	partial := request("*one")
	partial.AllowPartial = true
	if res := f.search(partial); res.Total != 1 || len(res.Warnings) != 1 {
		t.Errorf("got %d documents and the warnings %q, want one of each", res.Total, res.Warnings)
	}
	if _, _, err := f.shard.TagValues(t.Context(), nil, &partial.Query, "g"); err != nil {
		t.Error(err)
	}
	if _, _, err := f.shard.TagValues(t.Context(), nil, &request("").Query, "g"); err == nil {
		t.Error("TagValues has returned a truncated tag")
	}

	f.write("DEL", "a")
	f.write("DEL", "b")
	check("*one", "total 1.")
	check("@g:{*one}", "total 1.")
}
