package jsoncmd

import (
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
)

// outputMode is the destination of JSON text. A bulk string starts with its length, so text that is
// too long to buffer is printed twice: first to measure it, and then to send it.
type outputMode uint8

const (
	outputBuffer  outputMode = iota // append to request.text
	outputMeasure                   // only count the bytes
	outputSend                      // append to the reply
)

// maxBufferedText is the length of the longest text that is printed only once.
const maxBufferedText = loopBytes

// replyText replies with the text that render writes, as a bulk string. If stream is set, long text
// is sent while it is written.
func (r *request) replyText(stream bool, render func() error) error {
	r.text, r.size, r.output = r.text[:0], 0, outputBuffer
	budget := r.eval.Budget
	if err := render(); err != nil {
		return err
	}
	if err := r.checkReply(r.size); err != nil {
		return err
	}
	if r.output == outputBuffer {
		r.Out.Bulk(r.text)
		return nil
	}
	if err := r.doc.Err(); err != nil {
		return err
	}
	if r.Out.BulkHeader(r.size); stream {
		r.StreamReply()
	}
	r.size, r.output, r.eval.Budget = 0, outputSend, budget
	if err := render(); err != nil {
		return err
	}
	r.Out.Raw(crlf)
	return nil
}

var crlf = []byte("\r\n")

// write outputs a piece of text, and reports whether the reply is still within its limit.
func (r *request) write(piece []byte) bool {
	if r.output == outputSend {
		r.Out.Raw(piece)
		return true
	}
	if r.size += int64(len(piece)); r.size > maxBufferedText {
		r.output = outputMeasure
	} else {
		r.text = append(r.text, piece...)
	}
	return r.size <= r.maxReply
}

func (r *request) writeByte(c byte) { r.write([]byte{c}) }

// writeValue outputs v, indented as if it were inside level containers.
func (r *request) writeValue(f *json.Format, v json.Value, level int) error {
	// A value without pages or white space has short text, which needs no separate buffer.
	short := v.Kind() < json.String || f.Compact() && !r.inPages(v)
	if !short {
		f.Write(v, level, r.write)
		return r.checkReply(r.size)
	}
	oldLen := len(r.text)
	r.text = f.Append(r.text, v, level)
	piece := r.text[oldLen:]
	r.text = r.text[:oldLen]
	r.write(piece)
	return r.checkReply(r.size)
}

func (r *request) inPages(v json.Value) bool {
	return v.EncodedLen() > maxBufferedText/8 || r.doc.Paged() && hasPages(v)
}

// writeLine starts a line at the level of indentation.
func (r *request) writeLine(f *json.Format, level int) {
	r.write(f.Newline)
	for range level {
		r.write(f.Indent)
	}
}

// writeMatches outputs the first match of p if legacy is set, and otherwise an array of all
// matches.
func (r *request) writeMatches(f *json.Format, p jsonpath.Path, legacy bool, level int) error {
	if legacy {
		v, err := r.first(p)
		switch {
		case err != nil:
			return err
		case !v.Exists():
			return errNoPath
		}
		return r.writeValue(f, v, level)
	}
	r.writeByte('[')
	empty := true
	err := r.each(p, func(_ json.Location, v json.Value) error {
		if !empty {
			r.writeByte(',')
		}
		empty = false
		r.writeLine(f, level+1)
		return r.writeValue(f, v, level+1)
	})
	if !empty {
		r.writeLine(f, level)
	}
	r.writeByte(']')
	return err
}

func get(r *request) error {
	var f json.Format
	paths := make([][]byte, 0, 4)
	for i := 2; i < len(r.Args); i++ {
		var option *[]byte
		switch {
		case r.ArgIs(i, "indent"):
			option = &f.Indent
		case r.ArgIs(i, "newline"):
			option = &f.Newline
		case r.ArgIs(i, "space"):
			option = &f.Space
		case r.ArgIs(i, "noescape"): // Redis accepts and ignores it
			continue
		case r.ArgIs(i, "format") && i+1 < len(r.Args) && isReplyFormat(r, i+1):
			return errFormat
		default:
			paths = append(paths, r.Args[i])
			continue
		}
		if i++; i == len(r.Args) {
			return r.arityError()
		}
		*option = r.Args[i]
	}
	if len(paths) > 1 {
		return getSeveral(r, &f, paths)
	}
	p, err := jsonpath.Parse(append(paths, legacyRoot)[0])
	if err == nil {
		err = r.open(1)
	}
	if err != nil || !r.doc.Exists() {
		return r.nullUnless(err)
	}
	return r.replyText(true, func() error { return r.writeMatches(&f, p, p.Legacy(), 0) })
}

// isReplyFormat reports whether args[i] is a value that clients send after FORMAT. Before any other
// argument, "format" is a legacy path.
func isReplyFormat(r *request, i int) bool {
	return r.ArgIs(i, "string") || r.ArgIs(i, "expand") || r.ArgIs(i, "expand1")
}

// nullUnless replies with null if err is nil, and returns err.
func (r *request) nullUnless(err error) error {
	if err == nil {
		r.Out.Null()
	}
	return err
}

// getSeveral replies with an object that has a member for each distinct path. If any of the paths
// is a JSONPath, all members are arrays.
func getSeveral(r *request, f *json.Format, paths [][]byte) error {
	seen := make(map[string]bool, len(paths))
	paths = slices.DeleteFunc(paths, func(text []byte) bool {
		repeated := seen[string(text)]
		seen[string(text)] = true
		return repeated
	})
	legacy := true
	for _, text := range paths {
		p, err := jsonpath.Parse(text)
		if err != nil {
			return err
		}
		legacy = legacy && p.Legacy()
	}
	if err := r.open(1); err != nil || !r.doc.Exists() {
		return r.nullUnless(err)
	}
	var name []byte
	return r.replyText(true, func() error {
		separator := byte('{')
		for _, text := range paths {
			r.writeByte(separator)
			separator = ','
			r.writeLine(f, 1)
			name = append(json.AppendQuoted(name[:0], text), ':')
			r.write(name)
			r.write(f.Space)
			p, _ := jsonpath.Parse(text) // parsing again needs less memory than keeping all paths
			if err := r.writeMatches(f, p, legacy, 1); err != nil {
				return err
			}
			if err := r.checkReply(r.size); err != nil {
				return err
			}
		}
		r.writeLine(f, 0)
		r.writeByte('}')
		return nil
	})
}

func mget(r *request) error {
	last := len(r.Args) - 1
	p, err := jsonpath.Parse(r.Args[last])
	if err != nil {
		return err
	}
	// A streamed reply releases the locks, so all keys are read before it starts.
	docs := make([]*document.Document, last-1)
	for i := range docs {
		d, err := document.Open(r.Txn, r.Key(i+1))
		switch {
		case errors.Is(err, types.ErrWrongType):
		case err != nil:
			return err
		case d.Exists():
			docs[i] = d
		}
		if docs[i] != nil && d.Paged() && r.StartStreaming != nil {
			if err := r.pin(i + 1); err != nil {
				return err
			}
		}
	}
	r.Out.Array(len(docs))
	r.StreamReply()
	for i, d := range docs {
		if d == nil {
			r.Out.Null()
			continue
		}
		docs[i] = nil
		r.use(d)
		err := r.replyText(true, func() error { return r.writeMatches(&json.Format{}, p, p.Legacy(), 0) })
		if errors.Is(err, errNoPath) {
			err = r.nullUnless(nil)
		}
		if err != nil || d.Err() != nil {
			return err // handler reports the document's error
		}
	}
	return nil
}

// pin reads one sub-key of the key args[i]. After a transaction has released its locks, it can read
// only those values from which it has already read a sub-key.
func (r *request) pin(i int) error {
	k := r.Key(i)
	rec, _ := r.Txn.Large(k)
	_, _, err := r.Txn.GetSub(k.Slot, rec.ID, []byte{0})
	return err
}
