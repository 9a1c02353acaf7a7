package jsonpath

import (
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/json"
)

const sample = `{"a":[0,1,2,3,4],"o":{"a":1.5,"b c":true,"é":null,"q'\"":2},"max":2,"$x":7,"re":"^b",
	"l":[{"n":1,"s":"ab"},{"n":2.0,"s":"Bc","t":[1]},{"n":9007199254740993,"s":"b7","t":[1,2]}]}`

func value(t testing.TB, text string) json.Value {
	t.Helper()
	v, err := json.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// matchesOf returns the texts of the matches, and checks that each is at its location.
func matchesOf(t *testing.T, p Path, root json.Value) (string, error) {
	t.Helper()
	var all []string
	e := Evaluator{Budget: 1 << 18}
	err := e.Each(p, root, func(at json.Location, v json.Value) bool {
		if !json.Equal(root.At(at), v) {
			t.Errorf("%v is not at %v", v, at)
		}
		all = append(all, v.String())
		return true
	})
	if p.Static() && len(all) > 1 {
		t.Errorf("a static path has the matches %v", all)
	}
	return strings.Join(all, " "), err
}

var matchCases = map[string]string{
	`$.max`: `2`, `max`: `2`, `.max`: `2`, `["max"]`: `2`, `$x`: `7`, `a[1]`: `1`, `$.a.[0]`: `0`, `.*.a`: `1.5`,
	`$.o['b c']`: `true`, `$.o.é`: `null`, `$.o["\u00e9"]`: `null`, `$.o['q\'"']`: `2`, `$.o["q'\""]`: `2`,
	`$.a[-1]`: `4`, `$.a[5]`: ``, `$.a[-6]`: ``, `$.a[99999999999999999999]`: ``, `$.o[0]`: ``, `$.a.b`: ``,
	`$.a[1:3]`: `1 2`, `$.a[-2:]`: `3 4`, `$.a[:-3]`: `0 1`, `$.a[::2]`: `0 2 4`, `$.a[3:1]`: ``,
	`$.a[-9:9:3]`: `0 3`, `$.a[1::99999999999999999999]`: `1`, `$.a[ 4, 0,0 ]`: `4 0 0`, `$['max','$x']`: `2 7`,
	`$..a`: `[0,1,2,3,4] 1.5`, `$..t[*]`: `1 1 2`, `$.l..[1]`: `{"n":2.0,"s":"Bc","t":[1]} 2`,

	`$.a[?(@>2)]`: `3 4`, `$.a[?@ <= $.max && @ != 1]`: `0 2`, `$.a[?(@<1||@>=4)]`: `0 4`,
	`$.a[?(@==0 || @==1 && @==2)]`: `0`, `$.a[?(!(@<4))]`: `4`, `$.o[?(@==null)]`: `null`, `$.o[?(@==true)]`: `true`,
	`$.l[?(@.t)].s`: `"Bc" "b7"`, `$.l[?(!@.t)].s`: `"ab"`, `$.l[?(@.n==2)].s`: `"Bc"`, `$.l[?(@.s<"b")].s`: `"ab" "Bc"`,
	`$.l[?(@.n>9007199254740992.0)].s`: `"b7"`, `$.l[?(@.n<"x")]`: ``, `$.l[?(@.x==@.y)]`: ``,
	`$.l[?(@.t==$.l[1].t)].s`: `"Bc"`, `$.l[?(@.t[*]==2)].s`: `"b7"`, `$.l[?(@.t[?(@>1)])].s`: `"b7"`,
	`$.l[?(@.s=~"(?i)^b")].s`: `"Bc" "b7"`, `$.l[?(@.s=~$.re)].s`: `"b7"`, `$.l[?(@.s=~'\d')].s`: `"b7"`,
	`$.l[?(@.s=~"(")]`: ``, `$.l[?(@.n=~"1")]`: ``,

	`$.a[::-1]`: `4 3 2 1 0`, `$.a[3:0:-2]`: `3 1`, `$.a[9:-9:-3]`: `4 1`, `$.a[1:3:-1]`: ``, `$.a[-9::-1]`: ``,
	`$.a[::0]`: ``, `$.a[::-99999999999999999999]`: `4`, `$.o[::-1]`: ``,

	`$.l[?length(@.t)==2].s`: `"b7"`, `$.l[?length(@)<3].s`: `"ab"`, `$.a[?@==length('é😀')]`: `2`,
	`$.l[?length(@.n)>=0]`: ``, `$.l[?length(@.t)==@.x].s`: `"ab"`, `$.l[?length(@.t)!=1].s`: `"ab" "b7"`,
	`$.l[?count(@..*)==4].s`: `"Bc"`, `$.a[?@==count($.l[0,0,7])]`: `2`, `$.l[?value(@.t.*)==1].s`: `"Bc"`,
	`$.l[?search(@.s,'b') && !match(@.s,'b')].s`: `"ab" "b7"`, `$.l[?search(@.s, value($..re))].s`: `"b7"`,
	`$.l[?match(@.n,'1')]`: ``, `$.l[?match(@.s,1)]`: ``, `$.l[?@.length]`: ``,
}

func TestMatches(t *testing.T) {
	t.Parallel()
	root := value(t, sample)
	for text, want := range matchCases {
		p, err := Parse([]byte(text))
		if err != nil {
			t.Errorf("%s: %v", text, err)
			continue
		}
		if got, err := matchesOf(t, p, root); got != want || err != nil {
			t.Errorf("%s: got %s (%v), want %s", text, got, err, want)
		}
		if legacy := text[0] != '$' || text == "$x"; p.Legacy() != legacy {
			t.Errorf("%s: Legacy is %t", text, p.Legacy())
		}
	}
}

func TestSliceWithLongSteps(t *testing.T) {
	t.Parallel()
	root := value(t, "["+strings.Repeat("0,", 300)+"1,"+strings.Repeat("0,", 299)+"2,0]")
	p, _ := Parse([]byte("$[::300]"))
	if got, err := matchesOf(t, p, root); got != "0 1 2" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestReverseSliceAcrossBlocks(t *testing.T) {
	t.Parallel()
	var all []string
	for i := range 3 * seekCost {
		all = append(all, strconv.Itoa(i))
	}
	root := value(t, "["+strings.Join(all, ",")+"]")
	for _, stride := range []int{1, 7, seekCost, seekCost + 1} {
		var want []string
		for i := len(all) - 2; i > 3; i -= stride {
			want = append(want, all[i])
		}
		p, _ := Parse(fmt.Appendf(nil, "$[-2:3:-%d]", stride))
		if got, err := matchesOf(t, p, root); got != strings.Join(want, " ") || err != nil {
			t.Errorf("step -%d: got %s, %v", stride, got, err)
		}
	}
}

func TestIRegexp(t *testing.T) {
	t.Parallel()
	for want, cases := range map[bool][][2]string{
		true: {
			{``, ""}, {`a|ab`, "ab"}, {`(ab){02,}c?`, "abab"}, {`.`, "😀"}, {`[^a]`, "\n"}, {`\t\-\{`, "\t-{"},
			{`[-a-c.^-]+`, "b-.^"}, {`[-]`, "-"}, {`[\p{Lu}\]]\P{L}`, "É1"}, {`\p{Cn}`, "\u0378"}, {`^a$`, "a"},
		},
		false: {
			{`a|b`, "ab"}, {`a`, "a\n"}, {`.`, "\r"}, {`.`, "\n"},
			// These are malformed.
			{`\d`, "1"}, {`(?i)a`, "a"}, {`a+?`, "a"}, {`a)(b`, "ab"}, {`(a`, "a"}, {`a{`, "a{"}, {`a{2,1}`, "a"},
			{`[[:alpha:]]`, "a"}, {`[]a]`, "a"}, {`[b-a]`, "a"}, {`[a-c-e]`, "a"}, {`[a`, "a"}, {`\p{Greek}`, "α"}, {`\`, `\`},
		},
	} {
		for _, c := range cases {
			e := Evaluator{Budget: 1 << 18}
			got := e.matches(json.StringValue([]byte(c[1])), json.StringValue([]byte(c[0])), entireIRegexp)
			if got != want || e.Budget < 0 {
				t.Errorf("%s on %q: got %t, with a budget of %d", c[0], c[1], got, e.Budget)
			}
		}
	}
}

// TestRepeatedClassMemory is not parallel, because it counts the allocations of the process.
func TestRepeatedClassMemory(t *testing.T) {
	expr := json.StringValue([]byte(`^\p{L}{900}$`))
	for _, d := range []dialect{goRegexp, partialIRegexp, entireIRegexp} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		e := Evaluator{Budget: 1 << 22}
		for _, n := range []int{899, 900, 901} {
			if got := e.matches(json.StringValue([]byte(strings.Repeat("é", n))), expr, d); got != (n == 900) {
				t.Errorf("dialect %d, %d letters: got %t", d, n, got)
			}
		}
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 2<<20 {
			t.Errorf("dialect %d allocated %d bytes", d, allocated)
		}
	}
}

func TestMalformedPaths(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		"", "$.", "$..", "$...a", "$[", "$[]", "$[0", "$[a]", "$[-]", "$[0,]", "$['a", `$['a\`, `$["\u12"]`, "$.a b",
		"$.\xff", "$['\xff']", "$[?]", "$[?(@]", "$[?(1)]", "$[?(@==)]", "$[?(@=1)]", "$[?(@&&)]",
		"$[?" + strings.Repeat("(", 1e5), "$[?" + strings.Repeat("!", 1e5) + "@]", "$" + strings.Repeat("[?@", 1e5),
		"$[?length(@)]", "$[?length(@.*)<3]", "$[?length()==1]", "$[?length(@,@)==1]", "$[?length (@)==1]",
		"$[?count(1)==1]", "$[?count(value(@))==1]", "$[?value(@..a)]", "$[?size(@)==1]", "$[?count(@)==@.*]",
		"$[?match(@)]", "$[?match(@,'a')==true]", "$[?length(search(@,'a'))==1]", "$[?" + strings.Repeat("length(", 1e5),
		"$" + strings.Repeat(".a", maxTerms+1),
	} {
		var syntax *SyntaxError
		if _, err := Parse([]byte(text)); !errors.As(err, &syntax) {
			t.Errorf("%.40q: got %v", text, err)
		}
	}
}

func TestBudget(t *testing.T) {
	t.Parallel()
	root := value(t, strings.Repeat("[", 100)+`"`+strings.Repeat("a", 4000)+`"`+strings.Repeat("]", 100))
	for _, text := range []string{
		"$..*..*..*..*..*.x", "$" + strings.Repeat("[0,0]", 60) + ".x", "$..[?($..[?($..[?($..x)])])]",
		`$..[?match(@,"a{4000}")]`, "$..[?count(@..*..*..*..*)>0]",
		`$..[?(@=~"(a?){1000}b")]`, `$..[?(@=~"` + strings.Repeat(".{1000}", 100) + `")]`,
		`$..[?(@=~"` + strings.Repeat("a", maxPatternBytes+1) + `")]`,
		`$..[?(@=~"(?i)` + strings.Repeat(`[A-\x{1e900}]`, 100) + `")]`,
		`$..[?(@=~"(?i)[` + strings.Repeat(`\pL`, 700) + `]")]`,
	} {
		p, err := Parse([]byte(text))
		if err == nil {
			_, err = matchesOf(t, p, root)
		}
		if !errors.Is(err, ErrBudget) {
			t.Errorf("%.40s: got %v", text, err)
		}
	}
}

func FuzzPath(f *testing.F) {
	for text := range matchCases {
		f.Add(text)
	}
	root := value(f, sample)
	f.Fuzz(func(t *testing.T, text string) {
		p, err := Parse([]byte(text))
		if err != nil {
			return
		}
		if _, err := matchesOf(t, p, root); err != nil && !errors.Is(err, ErrBudget) {
			t.Fatal(err)
		}
	})
}
