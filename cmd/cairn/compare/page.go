package compare

import (
	"bufio"
	"bytes"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/wire"
)

// A page is requested as a number of elements, but its memory use depends on their size, and only
// the average size is known in advance. The replies for a page therefore have a size limit, the
// allowance. If they exceed it, they are discarded while they arrive, and the page is read again
// with fewer elements.

const (
	// pageBytes and pageElements bound one read of a value. A page has at least one element.
	pageBytes    = 512 << 10
	pageElements = 1000
	// samplePages bounds the reads of one value in a sampled comparison.
	samplePages = 10
	// elementOverhead is the memory of a decoded element besides its bytes.
	elementOverhead = 200
	// minAllowance avoids a second read of a small value whose size estimate is wrong.
	minAllowance = 16 << 10
	// maxElementBytes is the default of proto-max-bulk-len.
	maxElementBytes = 512 << 20
)

// pageTooLarge is the result of probe.ask that makes probe.readPage try again.
var pageTooLarge = &finding{Unverified, "the page is too large"}

// resize sets the page size for a collection with elements of the given average size.
func (p *probe) resize(elementBytes, length int64) {
	p.length = max(length, 1)
	p.fit(elementBytes, pageElements)
}

// fit chooses a page of at most limit elements of the given size.
func (p *probe) fit(elementBytes int64, limit int) {
	elementBytes += elementOverhead
	p.page = max(int(min(pageBytes/elementBytes, int64(limit))), 1)
	p.weight = elementBytes * p.expected()
}

// expected returns the number of elements in a full page.
func (p *probe) expected() int64 { return min(int64(p.page), p.length) }

// wantsPage reports whether to read a page of a value, counting from 0.
func (p *probe) wantsPage(n int) bool {
	if p.opts.Sample > 0 && n >= samplePages {
		p.truncated = true
		return false
	}
	return true
}

// readPage calls step, which reads p.page elements, until the replies fit. step must return the
// findings of ask unchanged, and must start from the same position each time.
func (p *probe) readPage(step func() *finding) *finding {
	p.paging = true
	defer func() { p.paging = false }()
	for {
		p.received = 0
		f := step()
		elementBytes := p.received / p.expected()
		if f != pageTooLarge {
			// Small elements may lie between large ones, so the page grows gradually.
			p.fit(elementBytes, min(2*p.page, pageElements))
			return f
		}
		p.fit(elementBytes, p.page/2)
	}
}

// readBoth is like readPage for a single command. The function read builds that command for a given
// number of elements.
func (p *probe) readBoth(read func(count int) command) (a, b []wire.Value, count int, f *finding) {
	f = p.readPage(func() *finding {
		count = p.page
		replies, f := p.both(read(count))
		if f == nil {
			a, b = replies[src][0].Elems, replies[dst][0].Elems
		}
		return f
	})
	return a, b, count, f
}

// allowance limits the total size of one side's replies for a page.
type allowance struct {
	limit int64
	used  atomic.Int64 // includes what was discarded
}

// newAllowance returns nil outside of readPage.
func (p *probe) newAllowance() *allowance {
	switch {
	case !p.paging:
		return nil
	case p.page == 1:
		return &allowance{limit: math.MaxInt64}
	}
	return &allowance{limit: max(2*p.weight, minAllowance)}
}

// overflowed records the size of the pending replies, and reports whether to read a smaller page.
// A server may also reject a page for which it lacks the memory.
func (p *probe) overflowed() (overflowed bool) {
	for _, requests := range p.pending {
		for i := range requests {
			if r := &requests[i]; r.allowance != nil {
				p.received = max(p.received, r.allowance.used.Load())
				overflowed = overflowed || r.allowance.exceeded() || p.page > 1 && r.reply.Code() == "OOM"
			}
		}
	}
	return overflowed
}

func (a *allowance) exceeded() bool { return a.used.Load() > a.limit }

// receiveWithin reads a reply, which is incomplete if it exceeds the allowance. a may be nil.
func (cn *conn) receiveWithin(a *allowance) (wire.Value, error) {
	if a == nil {
		return cn.Receive()
	}
	if cn.Timeout > 0 {
		if err := cn.SetReadDeadline(time.Now().Add(cn.Timeout)); err != nil {
			return wire.Value{}, err
		}
	}
	const maxDepth = 8
	return a.read(cn.Reader(), maxDepth)
}

// read decodes a RESP2 value.
func (a *allowance) read(in *bufio.Reader, depth int) (wire.Value, error) {
	kind, err := in.Peek(1)
	if err != nil {
		return wire.Value{}, err
	}
	if kind[0] != '$' && kind[0] != '*' {
		v, err := wire.ReadValue(in)
		a.used.Add(int64(len(v.Text) + len(":\r\n")))
		return v, err
	}
	header, err := in.ReadSlice('\n')
	if err != nil {
		return wire.Value{}, err
	}
	v := wire.Value{Kind: header[0]}
	n, err := strconv.Atoi(string(bytes.TrimSpace(header[1:])))
	if err != nil || n < -1 || n > maxElementBytes || depth == 0 {
		return v, fmt.Errorf("unexpected reply %.40q", header)
	}
	a.used.Add(int64(len(header)))
	if v.Null = n < 0; v.Null {
		return v, nil
	}
	if v.Kind == '$' {
		v.Text, err = a.readText(in, n)
		return v, err
	}
	for range n {
		e, err := a.read(in, depth-1)
		if err != nil {
			return v, err
		}
		if !a.exceeded() {
			v.Elems = append(v.Elems, e)
		}
	}
	return v, nil
}

// readText reads the n bytes of a bulk string, and the line end after them.
func (a *allowance) readText(in *bufio.Reader, n int) (string, error) {
	var text strings.Builder
	if a.used.Add(int64(n)) <= a.limit {
		text.Grow(n)
		for n > 0 {
			part, err := in.Peek(min(n, in.Size()))
			if err != nil {
				return "", err
			}
			text.Write(part)
			n -= len(part)
			_, _ = in.Discard(len(part)) // these bytes are buffered
		}
	}
	_, err := in.Discard(n + len("\r\n"))
	return text.String(), err
}
