package human

import "testing"

func TestInvisibleCharacters(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		in, word string // word is empty if it equals in
		isText   bool
	}{
		{"می\u200cروم", "", true},
		{"🧑\u200d🚀", "", true},
		{"🏴\U000e0067\U000e0062\U000e0077\U000e006c\U000e0073\U000e007f", "", true},
		{"a\u200db", `"a\xe2\x80\x8db"`, true},
		{"a\U000e0067", `"a\xf3\xa0\x81\xa7"`, true},
		{"soft\u00adware\u200f\n", `"soft\xc2\xadware\xe2\x80\x8f\n"`, true},
		{"a\u202eb", `"a\xe2\x80\xaeb"`, false},
		{"\x1b[0m", `"\x1b[0m"`, false},
		{"\xff\u200d", `"\xff\xe2\x80\x8d"`, false},
		{"", `""`, true},
	} {
		if c.word == "" {
			c.word = c.in
		}
		if word, isText := Word(c.in), IsText(c.in); word != c.word || isText != c.isText {
			t.Errorf("%+q: got %+q and %t, want %+q and %t", c.in, word, isText, c.word, c.isText)
		}
	}
}
