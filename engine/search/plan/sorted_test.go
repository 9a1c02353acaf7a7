package plan_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/search/segment"
	"github.com/cairndb/cairn/tools/seeds"
)

// sortableDocument returns a command that writes a key with ties, long strings and missing values.
// In JSON, n may have several numbers.
func sortableDocument(rnd *rand.Rand, key string, asJSON, arrays bool) []string {
	number := rnd.IntN(1 << rnd.IntN(10))
	start := strings.Repeat("m", rnd.IntN(4)/3*(segment.MaxSortedBytes-rnd.IntN(3)))
	fields := [][2]string{
		{"g", strconv.Quote([]string{"low", "high"}[min(1, number/100)])},
		{"s", strconv.Quote(start + []string{"a", "m", "z"}[rnd.IntN(3)] + strconv.Itoa(number))},
		{"x", strconv.Itoa(-number)}, {"n", strconv.Itoa(number)},
	}
	if arrays && rnd.IntN(3) == 0 {
		fields[3][1] = fmt.Sprintf("[%d,%d,%d]", number, rnd.IntN(600), number)
	}
	args, members := []string{"HSET", key}, []string(nil)
	for i, f := range fields {
		if i == 0 || rnd.IntN(8) > 0 {
			args, members = append(args, f[0], strings.Trim(f[1], `"`)), append(members, fmt.Sprintf("%q:%s", f[0], f[1]))
		}
	}
	if asJSON {
		return []string{"JSON.SET", key, "$", "{" + strings.Join(members, ",") + "}"}
	}
	return args
}

func TestSortedPages(t *testing.T) {
	t.Parallel()
	for i, definition := range []string{
		"SCHEMA g TAG SORTABLE s TEXT SORTABLE n NUMERIC x NUMERIC SORTABLE NOINDEX",
		"ON JSON SCHEMA $.g AS g TAG SORTABLE $.s AS s TEXT SORTABLE $.n AS n NUMERIC $.x AS x NUMERIC SORTABLE NOINDEX",
	} {
		f, rnd := declare(t, definition), rand.New(rand.NewPCG(seeds.Next(t), 0))
		for part, writes := range []int{700, 150, 150, 3, 30} {
			f.flush()
			for range writes {
				f.write(sortableDocument(rnd, "k"+strconv.Itoa(rnd.IntN(2000)), i == 1, i == 1 && part%2 == 0)...)
			}
			f.unsorted = part == 1
		}
		queries := []string{"*", "@g:{low}", "@g:{high}", "@n:[3 200]", "@n:[(1 +inf] @n:[-inf (64] @g:{low}", "-@n:[0 9]", "@n:[5 5] | @g:{high}"}
		for range seeds.Cases(150) {
			s := top10(queries[rnd.IntN(len(queries))])
			s.SortBy, s.Descending = string("gsnx"[rnd.IntN(4)]), rnd.IntN(2) == 0
			s.Limit, s.WithScores = 1+rnd.IntN(1<<rnd.IntN(12)), false
			f.check(s)
		}
	}
}

func TestSortedPageReadsFewKeys(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA s TEXT SORTABLE g TAG SORTABLE n NUMERIC")
	for i := range 1200 {
		f.write("HSET", "k"+strconv.Itoa(i), "s", strconv.Itoa(i*7919%1200), "g", strconv.Itoa(i%2), "n", strconv.Itoa(i))
		if i%400 == 399 {
			f.flush()
		}
	}
	for i := range 12 {
		s := top10([]string{"*", "@n:[300 900]"}[i/6])
		s.SortBy, s.Descending, s.WithScores = string("sgn"[i%3]), i%2 == 0, false
		if m := f.check(s); m.Scored() > 40 {
			t.Errorf("%q read %d sort keys", s.Args(), m.Scored())
		}
	}
}
