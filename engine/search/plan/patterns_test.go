package plan_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/engine/search/plan"
	"github.com/cairndb/cairn/tools/seeds"
)

func TestPatternsWithManyTerms(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT NOSTEM u TEXT WEIGHT 2 g TAG")
	rnd := rand.New(rand.NewPCG(seeds.Next(t), 0))
	words := func() (text string) {
		for range rnd.IntN(6) {
			text += []string{"x ", fmt.Sprintf("wo%d ", rnd.IntN(60))}[rnd.IntN(2)]
		}
		return text
	}
	for i := range 200 {
		f.write("HSET", "k"+strconv.Itoa(rnd.IntN(120)), "t", words(), "u", words(), "g", fmt.Sprintf("tag%d,tag%d", i, i/2))
		if i%60 == 59 {
			f.flush()
		}
	}
	f.write("HSET", "long", "t", strings.Repeat("wo1 wo2 x ", 200))
	for _, text := range []string{
		"wo*", "*o1*", "w'w?*1'", "%wo1%", "%%wo12%%", "%%%wo123%%%", "@g:{tag*}", "@g:{*g1*} wo1*", "-wo1*", "x ~wo*",
		"(x wo*)=>{$slop: 0; $inorder: true}", "(wo1* wo2*)=>{$slop: 1}", "wo1* | wo2* | x",
	} {
		for _, scorer := range []string{"BM25STD", "TFIDF", "DISMAX"} {
			s := top10(text)
			s.Scorer, s.Options.MaxExpansions = scorer, []int{2, 12, 1000}[rnd.IntN(3)]
			f.check(s)
		}
	}
}

func TestTermsOfDeadDocumentsAreNotExpansions(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT")
	for i := range 4 {
		f.write("HSET", "k"+strconv.Itoa(i), "t", "word"+strconv.Itoa(i))
		f.write("HSET", "same"+strconv.Itoa(i), "t", "word0")
		f.flush()
	}
	s := top10("wo*")
	s.Options.MaxExpansions = 3
	f.check(s)
	f.write("DEL", "k1")
	f.check(s)
}

func TestPatternMemoryDoesNotDependOnTerms(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT NOSTEM g TAG")
	for i := range 100 {
		var terms []string
		for j := range 50 {
			terms = append(terms, fmt.Sprintf("wo%d", 50*i+j))
		}
		f.write("HSET", "k"+strconv.Itoa(i), "t", strings.Join(terms, " "), "g", strings.Join(terms, ","))
	}
	f.flush()
	f.memory = &plan.Account{Limit: 60_000}
	f.check(top10("wo* @g:{wo*}"))
}

// The positions do not fit into one window.
func TestPositionsOfManyTerms(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA t TEXT NOSTEM")
	for i := range 30 {
		f.write("HSET", "k"+strconv.Itoa(i), "t", strings.Repeat("wo1 wo2 ", 2500)+strings.Repeat("y ", i%2)+"x")
	}
	f.flush()
	s := top10("(wo* x)=>{$slop: 0}")
	s.Options.MaxExpansions, s.Limit = 1, 30
	if m := f.check(s); m.Total() != 15 {
		t.Errorf("got %d matches, want 15", m.Total())
	}
}

func TestFrequentPatternsUseCachedTerms(t *testing.T) {
	t.Parallel()
	f, rnd := declare(t, "SCHEMA t TEXT NOSTEM"), rand.New(rand.NewPCG(seeds.Next(t), 0))
	const terms, termBytes = 400, 6
	for i := range terms {
		f.write("HSET", "d"+strconv.Itoa(i), "t", fmt.Sprintf("wo%04d", i))
	}
	f.flush()
	for range 20 {
		s := top10(fmt.Sprintf([]string{"%%wo%04d%%", "%%%%wo%d%%%%", "*%02d"}[rnd.IntN(3)], rnd.IntN(terms)))
		s.Options.MaxExpansions = 5
		f.check(s)
	}
	if f.cache.Bytes() < terms*(termBytes+4) {
		t.Errorf("the cache holds %d bytes, which is less than the terms", f.cache.Bytes())
	}
}

func TestTermsTooLargeForCache(t *testing.T) {
	t.Parallel()
	f := declare(t, "SCHEMA g TAG")
	f.cache = plan.NewCache(func() int64 { return 8 << 10 })
	for i := range 50 {
		f.write("HSET", "k"+strconv.Itoa(i), "g", strings.Repeat("x", 100)+strconv.Itoa(i))
	}
	f.flush()
	for range 4 {
		f.check(top10("@g:{*x7}"))
	}
	if f.cache.Bytes() > 1<<10 {
		t.Errorf("the cache holds %d bytes", f.cache.Bytes())
	}
}
