package rdb

// A string longer than maxPayload is not extracted as a payload either. It is read in parts and
// sent as one command per part, so that it is never entirely in memory.

// longText is a string that is read in parts.
type longText struct {
	stored     uint64 // serialized bytes not yet read
	size       uint64 // string bytes that they decode to
	compressed bool   // compressed with LZF
}

const (
	// textPart is the approximate number of string bytes per command.
	textPart = 1 << 20
	// textRead is the number of serialized bytes read at a time. Compressed bytes may expand to
	// many more.
	textRead = 8 << 10
)

// stringValue reads a string value. It leaves the body of a long one for Commands to read.
func (f *File) stringValue(e *Entry) error {
	f.beginCapture(f.limit + maxLengthLen)
	t, encoding, err := longText{}, byte(0), error(nil)
	if t.size, encoding, err = f.length(); err != nil {
		return err
	}
	t.stored, t.compressed = t.size, encoding == encLZF
	switch {
	case t.compressed:
		if t.stored, err = f.number(); err == nil {
			t.size, err = f.number()
		}
	case encoding != 0:
		t.size, t.stored = 0, 0
		err = f.stringBody(0, encoding)
	}
	if err != nil {
		return err
	}
	if t.size > uint64(f.maxPayload) && t.size <= uint64(f.limit+footerLen) {
		f.endCapture()
		long := t // copy, so that t does not escape to the heap for every string
		f.long = &longValue{text: &long, expireAt: e.ExpireAt}
		e.Part, e.Length = PartLong, int64(t.size)
		return nil
	}
	if err := f.take(t.stored); err != nil {
		return err
	}
	e.Part, e.kind, e.value = PartString, kindString, f.endCapture()
	if f.overLimit || t.size > uint64(f.limit+footerLen) {
		e.Part, e.value = PartTooLong, nil
	}
	return nil
}

// emitText reads a long string and emits commands for it.
func (f *File) emitText(t *longText, c *emitter) error {
	var out []byte
	sent := 0 // already sent bytes at the start of out, kept for back-references
	for t.stored > 0 {
		var err error
		if out, err = f.readText(t, out); err != nil {
			return err
		}
		if len(out)-sent < textPart && t.stored > 0 {
			continue
		}
		if err := c.yield("APPEND", c.key, string(out[sent:])); err != nil {
			return err
		}
		sent = min(len(out), lzfWindow)
		out = out[:copy(out, out[len(out)-sent:])]
	}
	return checkFormat(t.size == 0)
}

// readText reads the next part of a long string, and appends its bytes to out.
func (f *File) readText(t *longText, out []byte) ([]byte, error) {
	p := f.peek(int(min(t.stored, textRead)))
	out, used, err := t.decode(out, p)
	if err != nil {
		return nil, err
	}
	if used == 0 {
		f.next += len(p)
		return nil, f.readErr()
	}
	return out, f.take(uint64(used))
}

// decode appends the bytes that a prefix of p decodes to, and returns the length of that prefix.
// out must end with the last lzfWindow bytes that were decoded.
func (t *longText) decode(out, p []byte) (_ []byte, used int, err error) {
	p = p[:min(uint64(len(p)), t.stored, textRead)]
	before, rest := len(out), []byte(nil)
	if !t.compressed {
		out = append(out, p...)
	} else if out, rest, err = expand(out, p, before+int(min(t.size, textRead*lzfRatio)), uint64(len(p)) == t.stored); err != nil {
		return nil, 0, err
	}
	used = len(p) - len(rest)
	t.stored -= uint64(used)
	t.size -= uint64(len(out) - before)
	return out, used, nil
}
