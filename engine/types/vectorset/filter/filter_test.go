package filter

import (
	"strings"
	"testing"
)

const attributes = `{"n":5, "s":"abc", "d":"5", "e":"", "t":true, "z":null, "o":{"k":"}"}, "a":[1,"x",[2],{}], "a-b":2,
	"u":"a\"\n\u00e9\ud83d\ude00", "n":6, "huge":1e400, "last" : -1.5e1, broken`

func TestMatch(t *testing.T) {
	t.Parallel()
	for want, expressions := range map[bool]string{
		true: `1; []; "a"; !.z; .z == null; .t == true; .d == 5; .d + 1 == 6; .s == 0; "b" in .s; "x" in .a; "1" in .a; .a-b == 2;
			.n -1 == 4; 1--1 == 2; 2**3**2 == 512; -2**2 == 4; 7.5 % 2 == 1.5; 1 + 2*3 == 7; 8 - 2 - 1 == 5; 1 or 0 and 0; 2 == 2 < 3;
			!!1; not(0); 1e-2 < 1; .n in [1, 5,]; .n>4and.n<=5; .u == 'a"\né😀'; .last == -15; 1&&1||0; .n != 6; .n >= 5;
			1e400; -1e400 < -1e308; .huge > 1e308; "1e400" > 1e308; 1e-400 == 0`,
		false: `0; false; ""; null; .e; .z == 0; .d == "5.0"; "b" > "a"; 5 in .d; 2 in .a; .o; !.o; 1 or .missing; !.missing;
			.n-1 == 4; !1 == 2; (1 or 0) and 0; .broken; 1 in []`,
	} {
		for text := range strings.SplitSeq(expressions, ";") {
			if f, err := Parse([]byte(text)); err != nil {
				t.Errorf("%s: %v", text, err)
			} else if f.Match([]byte(attributes)) != want || f.Match(nil) {
				t.Errorf("%s: want %v, and false without attributes", text, want)
			}
		}
	}
}

func TestErrors(t *testing.T) {
	t.Parallel()
	cases := map[string]string{
		strings.Repeat("(", MaxDepth) + "1":         "nested",
		strings.Repeat("!", MaxLen):                 "nested",
		strings.Repeat("2**", MaxDepth) + "2":       "nested",
		strings.Repeat("1+", MaxTerms/2) + "1":      "terms",
		"[" + strings.Repeat("1,", MaxLen/2) + "1]": "exceeds",
	}
	for text := range strings.SplitSeq(`; 1 1; (1; 1); (); .a ==; "a; [1; [1 1]; [[1]]; [.a]; foo; 1 = 1; -.a; 1 AND 1; .a.b; 1e`, ";") {
		cases[text] = "syntax error"
	}
	for text, want := range cases {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.20s: got %v, want an error with %q", text, err, want)
		}
	}
}

func FuzzFilter(f *testing.F) {
	f.Add(`.n > 1 and "x" in .a or !(.u == "\u00e9")`, attributes)
	f.Fuzz(func(t *testing.T, text, attributes string) {
		if f, err := Parse([]byte(text)); err == nil {
			if first := f.Match([]byte(attributes)); f.Match([]byte(attributes)) != first {
				t.Error("the result depends on the previous call")
			}
		}
	})
}
