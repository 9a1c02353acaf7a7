package resp

// Glance is what the complete requests that come next in a pipeline usually name. The three lists
// have an entry for each request, and alias the buffer like the arguments of Next.
type Glance struct {
	// Keys are the second arguments, and of a script its first key.
	Keys [][]byte
	// Firsts are the arguments behind the keys, Lasts the last ones; nil where there is none.
	Firsts, Lasts [][]byte
}

// Ahead looks at up to max requests. The result is a hint: Ahead takes nothing out of the Reader,
// and ends at the first request that is not short, or is incomplete, or has no argument.
func (r *Reader) Ahead(g *Glance, max int) {
	keys, firsts, lasts := g.Keys[:0], g.Firsts[:0], g.Lasts[:0]
	var args shortArgs
	for b := r.buf[r.pos:r.end]; r.missing == 0 && len(keys) < max; {
		n, size := args.split(b)
		if n < 2 {
			break
		}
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

// runsScript reports whether a command is EVAL, EVALSHA, FCALL or one of these with _RO: no others
// begin like them.
func runsScript(name []byte) bool {
	if len(name) < 4 {
		return false
	}
	a, b := name[0]|0x20, name[1]|0x20
	return a == 'e' && b == 'v' || a == 'f' && b == 'c'
}
