package resp

import "errors"

// ErrSkipped is returned by Next at the end of a request that Skip has discarded. Unlike after
// other errors, the Reader remains usable.
var ErrSkipped = errors.New("the request was skipped")

const (
	// maxGrowthFactor is the maximum factor by which the buffer may grow in one step to hold an
	// entire argument.
	maxGrowthFactor = 8
	// argumentTail is the space after a large argument for the options that may follow it.
	argumentTail = 2 * readChunk
	// tableBytes is the peak memory per argument. It covers the argument's span, including the copy
	// made while the span table grows, and its slice.
	tableBytes = 64
)

// rest returns the number of bytes of the pending argument that have not been read.
func (r *Reader) rest() int64 {
	if r.missing == 0 || r.bulk < 0 {
		return 0
	}
	return int64(r.pos) + r.bulk + 2 - int64(r.end)
}

// Announced returns the size of the incomplete request up to the end of its pending argument.
func (r *Reader) Announced() int64 { return int64(r.Buffered()) + r.rest() }

// Peak returns the maximum memory that the Reader will hold until it has read the pending argument,
// or during its next read if that argument's length is not known yet. Call it when Next needs more
// bytes.
func (r *Reader) Peak() int64 {
	used, rest := int64(r.Buffered()), r.rest()
	tables := int64(len(r.spans)+min(r.missing, readChunk/len("$0\r\n\r\n"))) * tableBytes
	if int64(len(r.buf)-r.end) >= max(rest, maxLendCopy) && !r.lent {
		return tables + int64(len(r.buf))
	}
	size := used + int64(r.expected())
	if size >= used+rest {
		return tables + size + int64(len(r.buf))
	}
	size = used + rest + argumentTail
	return tables + size + max(2*size/maxGrowthFactor, int64(len(r.buf)))
}

// Skip discards the incomplete request, including the part that has not arrived yet. It reports
// false, and does nothing, if the request is in the inline format or is already being skipped.
func (r *Reader) Skip() bool {
	if r.missing == 0 || r.skipping {
		return false
	}
	r.skipping, r.spans, r.start = true, nil, r.pos
	if r.bulk >= 0 {
		r.bulk += 2
	}
	return true
}

// skip consumes the available bytes of a skipped request. r.bulk counts the remaining bytes of the
// pending argument.
func (r *Reader) skip() error {
	defer func() { r.start, r.last = r.pos, r.pos }()
	for ; r.missing > 0; r.missing-- {
		if r.bulk < 0 {
			if ok, err := r.bulkHeader(); !ok {
				return err
			}
			r.bulk += 2
		}
		n := min(r.bulk, int64(r.end-r.pos))
		r.pos += int(n)
		if r.bulk -= n; r.bulk > 0 {
			return nil
		}
		r.bulk = -1
	}
	r.skipping = false
	return ErrSkipped
}
