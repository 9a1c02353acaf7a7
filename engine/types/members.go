package types

import (
	"bytes"
	"container/heap"
	"errors"
	"slices"
	"sync"
)

// Large sets and sorted sets store their members in hash order. Several of them can therefore be
// merged or compared in a single pass, in bounded memory, regardless of their size.

// members is implemented by *ZSet and by *Set, whose members have a score of 1.
type members interface {
	Len() int64
	spread() bool
	// byHash reports whether the members should be visited in hash order. The members of a packed
	// set are visited in Redis's order instead.
	byHash() bool
	lookup(member []byte) (score float64, found bool, err error)
	// eachPacked calls fn for each member of a packed collection until fn returns false.
	eachPacked(fn func(member []byte, score float64) bool)
	// walkHashed calls fn with the key "hash(4) member" of each member of a spread collection,
	// starting at from, until fn returns false.
	walkHashed(from []byte, fn func(sub []byte, score float64) bool) error
}

const (
	// readerBatch is the maximum size of a reader's batch in bytes, and readerFirst the size of its
	// first batch.
	readerBatch = 1 << 20
	readerFirst = 1 << 10
	// readerSecond is the size of the second batch, which completes a collection of moderate size.
	readerSecond = 32 << 10
	// mergeRatio is the number of members that can be scanned in the time of one point read.
	mergeRatio = 8
	// hashedBytes is the memory overhead of a member in a batch, excluding its sub-key.
	hashedBytes = 32
)

// hashed is a member, prefixed with its hash, and its score.
type hashed struct {
	sub   []byte // hash(4) member
	score float64
}

// memberReader iterates over members in hash order. It reads them in batches, so the transaction
// may write between two members, which is not allowed during a scan.
type memberReader struct {
	hashed // current member, valid until next is called

	of    members
	index int // index among the merged readers

	batch []hashed
	at    int // position in batch
	buf   []byte
	size  int // size of the next batch, in bytes
	limit int
	from  []byte // start key of the next batch
	end   bool
}

// readMembers returns a reader for m. If m is spread, the reader buffers at most limit bytes.
func readMembers(m members, limit int) *memberReader {
	r := idleReaders.Get().(*memberReader)
	r.of, r.size, r.limit = m, min(readerFirst, limit), limit
	return r
}

var idleReaders = sync.Pool{New: func() any { return new(memberReader) }}

// release allows the buffers of a reader, which may be nil, to be reused.
func (r *memberReader) release() {
	if r != nil && cap(r.buf) <= readerSecond && cap(r.batch) <= 2*readerSecond/hashedBytes {
		*r = memberReader{batch: r.batch[:0], buf: r.buf[:0]}
		idleReaders.Put(r)
	}
}

// readerBudget returns the memory limit, in bytes, for each of n readers.
func readerBudget(n int) int { return max(readerBatch/n, readerFirst) }

// next advances to the next member and reports whether there is one.
func (r *memberReader) next() (ok bool, err error) {
	if r.at == len(r.batch) && !r.end {
		if err := r.fill(); err != nil {
			return false, err
		}
	}
	if r.at == len(r.batch) {
		r.hashed = hashed{}
		return false, nil
	}
	r.hashed = r.batch[r.at]
	r.at++
	return true, nil
}

func (r *memberReader) fill() error {
	r.batch, r.buf, r.at, r.end = r.batch[:0], r.buf[:0], 0, true
	if !r.of.spread() {
		r.batch = make([]hashed, 0, r.of.Len())
		var sub []byte
		r.of.eachPacked(func(member []byte, score float64) bool {
			sub = appendSetSub(sub[:0], member)
			r.add(sub, score)
			return true
		})
		slices.SortFunc(r.batch, func(a, b hashed) int { return bytes.Compare(a.sub, b.sub) })
		return nil
	}
	left := r.size
	err := r.of.walkHashed(r.from, func(sub []byte, score float64) bool {
		r.add(sub, score)
		if left -= len(sub) + hashedBytes; left > 0 {
			return true
		}
		r.from = append(append(r.from[:0], sub...), 0)
		r.end = false
		return false
	})
	r.size = min(max(2*r.size, readerSecond), r.limit)
	return err
}

// add appends a member to the batch without moving the data of earlier members.
func (r *memberReader) add(sub []byte, score float64) {
	at := len(r.buf)
	if at+len(sub) > cap(r.buf) {
		at, r.buf = 0, make([]byte, 0, max(r.size, len(sub)))
	}
	r.buf = append(r.buf, sub...)
	r.batch = append(r.batch, hashed{r.buf[at:], score})
}

// each calls fn for each member until fn returns an error.
func (r *memberReader) each(fn func(hashed) error) error {
	for {
		if ok, err := r.next(); !ok || err != nil {
			return err
		}
		if err := fn(r.hashed); err != nil {
			return err
		}
	}
}

// memberProbe looks up the members of one collection, in iteration order, in another collection.
type memberProbe struct {
	in members
	r  *memberReader // if nil, use point reads
}

// probe prepares to look up the members of source in the collection in. If their sizes are similar,
// it scans both in step, buffering at most limit bytes of in.
func probe(in, source members, limit int) memberProbe {
	p := memberProbe{in: in}
	if source.byHash() && in.Len()/mergeRatio <= source.Len() {
		p.r = readMembers(in, limit)
	}
	return p
}

func (p *memberProbe) find(sub []byte) (score float64, found bool, err error) {
	if p.r == nil {
		return p.in.lookup(sub[setHashLen:])
	}
	for p.r.sub == nil || bytes.Compare(p.r.sub, sub) < 0 {
		if ok, err := p.r.next(); !ok || err != nil {
			return 0, false, err
		}
	}
	return p.r.score, bytes.Equal(p.r.sub, sub), nil
}

// filterMembers calls fn for each member of source that is in all of others (if wanted is true) or
// in none of them (if false), until fn returns an error. scores holds the member's score in source
// and, if wanted is true, in each of others. fn may write.
func filterMembers[M members](source M, others []M, wanted bool, fn func(member []byte, scores []float64) error) error {
	probes := make([]memberProbe, len(others))
	for i, o := range others {
		probes[i] = probe(o, source, readerBudget(len(others)))
	}
	defer func() {
		for _, p := range probes {
			p.r.release()
		}
	}()
	scores := make([]float64, 1+len(others))
	test := func(m hashed) error {
		scores[0] = m.score
		for i := range probes {
			score, found, err := probes[i].find(m.sub)
			if err != nil || found != wanted {
				return err
			}
			scores[1+i] = score
		}
		return fn(m.sub[setHashLen:], scores)
	}
	if source.byHash() {
		r := readMembers(source, readerBatch)
		defer r.release()
		return r.each(test)
	}
	var err error
	var sub []byte
	source.eachPacked(func(member []byte, score float64) bool {
		sub = append(append(sub[:0], 0, 0, 0, 0), member...) // the hash is never compared
		err = test(hashed{sub, score})
		return err == nil
	})
	return err
}

// errStopIteration stops an iteration early.
var errStopIteration = errors.New("types: stop iteration")

// ignoreStop returns nil if err is errStopIteration, and err otherwise.
func ignoreStop(err error) error {
	if errors.Is(err, errStopIteration) {
		return nil
	}
	return err
}

// readers is a min-heap ordered by current sub-key, then by reader index.
type readers []*memberReader

func (h readers) Len() int { return len(h) }
func (h readers) Less(i, j int) bool {
	order := bytes.Compare(h[i].sub, h[j].sub)
	return order < 0 || order == 0 && h[i].index < h[j].index
}
func (h readers) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *readers) Push(r any)   { *h = append(*h, r.(*memberReader)) }
func (h *readers) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// advance moves the top reader to its next member and restores the heap.
func (h *readers) advance() error {
	ok, err := (*h)[0].next()
	switch {
	case err != nil:
		return err
	case ok:
		heap.Fix(h, 0)
	default:
		heap.Pop(h)
	}
	return nil
}

// mergeMembers calls fn once for each distinct member of the readers, in hash order, until fn
// returns an error. indexes lists the readers that have the member, in ascending order, and scores
// its score in each.
func mergeMembers(all []*memberReader, fn func(member []byte, scores []float64, indexes []int) error) error {
	h := make(readers, 0, len(all))
	for i, r := range all {
		r.index = i
		if ok, err := r.next(); err != nil {
			return err
		} else if ok {
			h = append(h, r)
		}
	}
	heap.Init(&h)
	var sub []byte
	scores, indexes := make([]float64, 0, len(all)), make([]int, 0, len(all))
	for len(h) > 0 {
		sub, scores, indexes = append(sub[:0], h[0].sub...), scores[:0], indexes[:0]
		for len(h) > 0 && bytes.Equal(h[0].sub, sub) {
			scores, indexes = append(scores, h[0].score), append(indexes, h[0].index)
			if err := h.advance(); err != nil {
				return err
			}
		}
		if err := fn(sub[setHashLen:], scores, indexes); err != nil {
			return err
		}
	}
	return nil
}
