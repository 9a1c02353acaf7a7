package segment

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/search/expr"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/tools/seeds"
)

var textSchema = &schema.Schema{Fields: []schema.Field{{Type: schema.Text}}}

// word returns the word of a rank. Frequent words are shorter.
func word(rank uint64) string {
	r := rand.New(rand.NewPCG(rank, 0))
	b := make([]byte, 2+len(fmt.Sprint(rank))+r.IntN(2))
	for i := range b {
		b[i] = byte('a' + r.IntN(26))
	}
	return string(b)
}

// texts returns documents of 100 words with a Zipf distribution, and the size of their text. As in
// English, about a quarter of the words are stop words, and a third of the others have a stem.
func texts(r *rand.Rand, n int) (docs []*schema.Document, textBytes int) {
	words := make([]string, 50_000)
	for rank := range words {
		words[rank] = word(uint64(rank))
	}
	zipf := rand.NewZipf(r, 1.07, 3, uint64(len(words)-1))
	for range n {
		var text strings.Builder
		positions := map[string][]uint32{}
		for position := range uint32(100) {
			rank := zipf.Uint64()
			w := words[rank]
			if text.WriteString(w + " "); rank >= 12 {
				if positions[w] = append(positions[w], position); rank%3 == 0 {
					positions[schema.StemPrefix+w] = positions[w]
				}
			}
		}
		textBytes += text.Len()
		docs = append(docs, &schema.Document{
			Key: fmt.Appendf(nil, "doc:%d", r.Uint32()), Fingerprint: r.Uint64(), Score: 1, Length: 75, MaxFreq: 3,
			Fields: []schema.Values{{Present: true, Terms: termsOf(positions), Sort: expr.Value{Kind: expr.String, Str: text.String()[:32]}}},
		})
	}
	return docs, textBytes
}

func fill(docs []*schema.Document) *Memory {
	m := NewMemory(textSchema)
	for _, d := range docs {
		m.Add(d, slotOf(d))
	}
	return m
}

func commitText(db *DB, id uint64, parts ...Part) *Disk {
	noError(db.Commit(Commit{Add: []*Built{must(db.Build(id, textSchema, parts, 0, nil))}}))
	return must(db.Open(id, textSchema))
}

// TestLargeSegment covers the builds whose terms and positions need separate tables.
func TestLargeSegment(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t)
	fs := vfs.NewMem()
	r, db := newRand(t), openDB(t, fs)
	docs, _ := texts(r, 9000)
	parts := []Part{{Reader: fill(docs).Snapshot()}}
	d := commitText(db, 1, parts...)
	equal(t, "tables", len(must(db.pebble.SSTables())[6]), 4) // one holds the state
	for _, want := range docs[:50] {
		doc, _, _, err := d.Lookup(want.Key)
		noError(err)
		for _, term := range want.Fields[0].Terms {
			p := must(d.Postings(0, term.Text))
			got, _ := p.Seek(doc)
			equal(t, term.Text, []any{got, p.Positions()}, []any{doc, term.Positions})
		}
	}
	canceled := errors.New("canceled")
	_, err := db.Build(2, textSchema, parts, 0, func() error {
		if len(must(fs.List("search/tmp"))) > 1 {
			return canceled
		}
		return nil
	})
	equal(t, "error of a canceled build", err, canceled)
	equal(t, "temporary files", must(fs.List("search/tmp")), []string{})
}

func BenchmarkSegments(b *testing.B) {
	const parts, partDocs = 8, 8000
	cache := pebble.NewCache(256 << 20)
	defer cache.Unref()
	db := must(OpenDB(b.TempDir(), DBOptions{Cache: cache}))
	defer db.Close()
	r := newRand(b)
	var flushed []Part
	var docs []*schema.Document
	var textBytes int
	for id := range uint64(parts) {
		docs, textBytes = texts(r, partDocs)
		flushed = append(flushed, Part{Reader: commitText(db, id, Part{Reader: fill(docs).Snapshot()})})
	}
	memory, merged := fill(docs), commitText(db, parts, flushed...)
	build := func(n int, parts ...Part) func(b *testing.B) {
		return func(b *testing.B) {
			for b.Loop() {
				built := must(db.Build(100, textSchema, parts, 0, nil))
				b.ReportMetric(float64(built.Bytes)/float64(n*textBytes), "index/text")
				built.Discard()
			}
			b.ReportMetric(float64(b.N*n*partDocs)/b.Elapsed().Seconds(), "docs/s")
		}
	}
	b.Run("Add", func(b *testing.B) {
		for b.Loop() {
			b.ReportMetric(float64(fill(docs).Bytes())/partDocs, "memory-B/doc")
		}
		b.ReportMetric(float64(b.N*partDocs)/b.Elapsed().Seconds(), "docs/s")
	})
	b.Run("Flush", build(1, Part{Reader: memory.Snapshot()}))
	b.Run("Merge", build(parts, flushed...))
	b.Run("Lookup", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			_, _, _, err := merged.Lookup(docs[i%partDocs].Key)
			noError(err)
		}
	})
	b.Run("ScoreTerm", func(b *testing.B) {
		postings := 0
		for b.Loop() {
			p, c := must(merged.Postings(0, word(100))), merged.Columns()
			for doc, ok := p.Seek(0); ok; doc, ok = p.Seek(doc + 1) {
				postings += int(min(p.Freq(), must(c.Norm(doc)).Length, 1))
			}
		}
		b.ReportMetric(float64(b.Elapsed())/float64(postings), "ns/posting")
	})
	b.Run("AddAndQuery", func(b *testing.B) {
		for i := 0; b.Loop(); i++ {
			d := docs[i%partDocs]
			doc := memory.Add(d, 0)
			must(memory.Snapshot().Postings(0, d.Fields[0].Terms[0].Text)).Seek(doc)
		}
	})
}
