package resp

import "slices"

// Lookahead holds the likely keys and elements of the next complete requests in a pipeline. Each
// slice has one entry per request. The entries alias the buffer, like the arguments returned by
// Next.
type Lookahead struct {
	// Keys holds each request's second argument, or a script's first key.
	Keys [][]byte
	// Firsts holds the argument after each key, and Lasts the last argument. Both are nil if the
	// key is last.
	Firsts, Lasts [][]byte

	parsed []shortRequest // the same requests, for NextAhead
	next   int
}

// shortRequest is a parsed short request.
type shortRequest struct {
	n, size int
	args    shortArgs
}

// Ahead peeks at up to limit requests without consuming them. The result is only a hint: Ahead stops
// at the first request that is not short, is incomplete, or has no arguments.
func (r *Reader) Ahead(g *Lookahead, limit int) {
	keys, firsts, lasts := g.Keys[:0], g.Firsts[:0], g.Lasts[:0]
	g.parsed, g.next = slices.Grow(g.parsed[:0], limit)[:limit], 0
	for b := r.buf[r.pos:r.end]; r.missing == 0 && len(keys) < limit; {
		request := &g.parsed[len(keys)]
		args := &request.args
		n, size := args.split(b)
		if n < 2 {
			break
		}
		request.n, request.size = n, size
		at := 1
		if n > 3 && runsScript(args[0].of(b)) {
			at = 3
		}
		var first, last []byte
		if at+1 < n {
			first, last = args[at+1].of(b), args[n-1].of(b)
		}
		keys, firsts, lasts = append(keys, args[at].of(b)), append(firsts, first), append(lasts, last)
		b = b[size:]
	}
	g.Keys, g.Firsts, g.Lasts = keys, firsts, lasts
}

// NextAhead is like Next, but does not parse a request again that Ahead has stored in g. Since the
// call of Ahead, requests must have been consumed only by NextAhead, and none put back.
func (r *Reader) NextAhead(g *Lookahead) (args [][]byte, ok bool, err error) {
	i := g.next
	g.next++
	if i >= len(g.Keys) || !r.acceptsShort() {
		return r.Next()
	}
	request := &g.parsed[i]
	return r.consume(request.args[:request.n], request.size), true, nil
}

// runsScript reports whether a command is EVAL, EVALSHA, FCALL or one of their _RO variants. No
// other commands start with the same two letters.
func runsScript(name []byte) bool {
	if len(name) < 4 {
		return false
	}
	a, b := name[0]|0x20, name[1]|0x20
	return a == 'e' && b == 'v' || a == 'f' && b == 'c'
}
