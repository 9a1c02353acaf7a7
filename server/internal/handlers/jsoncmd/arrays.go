package jsoncmd

import (
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
)

// fromStart resolves an index that may count from the end of the array v, and clamps it to
// [0, limit].
func fromStart(i int64, v json.Value, limit int) int {
	if i < 0 {
		i += int64(v.Len())
	}
	return int(max(min(i, int64(limit)), 0))
}

func arrappend(r *request) error {
	return insert(r, 3, func(length int) int64 { return int64(length) })
}

func arrinsert(r *request) error {
	i, err := r.index(3, 0)
	if err != nil {
		return err
	}
	return insert(r, 4, func(length int) int64 {
		if i < 0 {
			return i + int64(length)
		}
		return i
	})
}

// insert inserts the values args[first:] into each array, at the index that position returns for
// the array's length.
func insert(r *request, first int, position func(length int) int64) error {
	p, err := r.openPath(2)
	if err != nil {
		return err
	}
	values := make([]json.Value, len(r.Args)-first)
	for i := range values {
		if values[i], err = r.parse(first+i, json.Exact); err != nil {
			return err
		}
	}
	return r.updateLengths(p, len(r.encoded), errNoArray, func(at json.Location, v json.Value) (json.Value, error) {
		if v.Kind() != json.Array {
			return json.Value{}, nil
		}
		i := position(v.Len())
		if i < 0 || i > int64(v.Len()) {
			return json.Value{}, errInsertIndex
		}
		return length(v.Len() + len(values)), r.doc.Insert(at, int(i), values...)
	})
}

func arrindex(r *request) error {
	if err := r.maxArgs(6); err != nil {
		return err
	}
	wanted, err := r.parseOperand(3)
	if err != nil {
		return err
	}
	start, err := r.index(4, 0)
	if err != nil {
		return err
	}
	stop, err := r.index(5, 0)
	if err != nil {
		return err
	}
	p, err := r.openPath(2)
	switch {
	case err != nil:
		return err
	case !r.doc.Exists():
		return errNoPath
	}
	q := query{kind: json.Array, noMatch: errNoPath, reply: func(r *request, v json.Value) error {
		end, found := v.Len(), -1
		if stop != 0 { // stop is exclusive, and 0 means the end
			end = fromStart(stop, v, v.Len())
		}
		for c := v.Cursor(fromStart(start, v, v.Len()-1)); found < 0 && r.eval.Spend(1) && c.Next() && c.Index < end; {
			if r.eval.Equal(c.Value, wanted) {
				found = c.Index
			}
		}
		r.Out.Int(int64(found))
		return r.budgetError()
	}}
	return q.answer(r, p)
}

func arrpop(r *request) error {
	if err := r.maxArgs(4); err != nil {
		return err
	}
	index, err := r.index(3, -1)
	if err != nil {
		return err
	}
	p, err := r.openPath(2)
	if err != nil {
		return err
	}
	var popped int64 // bytes of text
	arrays := false
	last, err := r.update(p, 0, func(at json.Location, v json.Value) (json.Value, error) {
		if arrays = arrays || v.Kind() == json.Array; v.Kind() != json.Array || v.Len() == 0 {
			return json.Value{}, nil
		}
		i := fromStart(index, v, v.Len()-1)
		element := v.Index(i)
		if err := r.checkRemoval(element); err != nil {
			return json.Value{}, err
		}
		text, err := r.poppedText(p, element, &popped)
		if err != nil {
			return json.Value{}, err
		}
		return text, r.doc.DeleteRange(at, i, i+1)
	})
	switch {
	case err != nil:
		return err
	case len(r.Out.Buf) > r.begin: // poppedText has replied
	case !p.Legacy():
		r.Out.Array(len(r.matches))
		for i := range r.matches {
			r.replyPopped(r.matches[i].result)
		}
	case arrays:
		r.replyPopped(last)
	default:
		return errNoArray
	}
	return nil
}

// poppedText returns the text of an element that is about to be removed, and adds its length to
// total. The reply to a write must wait for its commit, so it cannot be streamed. The text is
// therefore limited like a string, and if there is only one match, its text is written directly to
// the reply.
func (r *request) poppedText(p jsonpath.Path, element json.Value, total *int64) (json.Value, error) {
	var compact json.Format
	size := compact.Size(element, 0, min(r.maxReply, r.MaxString())-*total)
	if *total += size; *total > r.MaxString() {
		return json.Value{}, errPopTooLarge
	}
	if err := r.checkReply(*total); err != nil {
		return json.Value{}, err
	}
	if len(r.matches) > 1 {
		if err := r.Txn.Charge(int(size)); err != nil {
			return json.Value{}, err
		}
		return json.StringValue(compact.Append(make([]byte, 0, size), element, 0)), nil
	}
	if !p.Legacy() {
		r.Out.Array(1)
	}
	r.Out.BulkHeader(size)
	if !r.Out.Ensure(int(size)) {
		return json.Value{}, r.Txn.Err()
	}
	r.Out.Buf = compact.Append(r.Out.Buf, element, 0)
	r.Out.Raw(crlf)
	return json.StringValue(nil), nil
}

func (r *request) replyPopped(text json.Value) {
	if text.Exists() {
		r.Out.Bulk(text.Bytes())
	} else {
		r.Out.Null()
	}
}

func arrtrim(r *request) error {
	start, err := r.index(3, 0)
	if err != nil {
		return err
	}
	stop, err := r.index(4, 0)
	if err != nil {
		return err
	}
	p, err := r.openPath(2)
	if err != nil {
		return err
	}
	return r.updateLengths(p, 0, errNoArray, func(at json.Location, v json.Value) (json.Value, error) {
		if v.Kind() != json.Array {
			return json.Value{}, nil
		}
		n := v.Len()
		from := fromStart(start, v, n)
		to := max(from, min(fromStart(stop, v, n)+1, n))
		if r.needsWorkerToFree() && (n-(to-from) > loopEdits && hasPages(v) || rangeHasPages(v, 0, from) || rangeHasPages(v, to, n)) {
			return json.Value{}, errNeedsWorker
		}
		if to < n {
			if err := r.doc.DeleteRange(at, to, n); err != nil {
				return json.Value{}, err
			}
		}
		if from > 0 {
			return length(to - from), r.doc.DeleteRange(at, 0, from)
		}
		return length(to), nil
	})
}

func rangeHasPages(array json.Value, from, to int) bool {
	for c := array.Cursor(from); c.Index+1 < to && c.Next(); {
		if hasPages(c.Value) {
			return true
		}
	}
	return false
}
