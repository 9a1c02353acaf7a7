package text

import (
	"fmt"
	"strings"
	"testing"
)

func TestSegmenter(t *testing.T) {
	t.Parallel()
	for input, want := range map[string]string{
		"":             "",
		"北京市":          "北/北京@0-3 京/京市@3-6 市/@6-9",
		"用Go写，a\\-b c": "用/@0-3 go/@3-5 写/@5-8 a-b/@11-15 c/@16-17",
		"「カー・ド」。":      "カ/カー@3-6 ー/@6-9 ド/@12-15",
		"é\xe4\xb8一\\": "é\xe4\xb8/@0-4 一/@4-7",
	} {
		var s Segmenter
		var got []string
		for s.Reset([]byte(input), true); s.Next(); {
			got = append(got, fmt.Sprintf("%s/%s@%d-%d", s.Word, s.Bigram, s.Start, s.End))
		}
		if strings.Join(got, " ") != want || s.Next() {
			t.Errorf("%q: got %q, want %q", input, got, want)
		}
	}
}
