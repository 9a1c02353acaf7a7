// Package jsoncmd implements the JSON.* commands on engine/types/document.
//
// With a JSONPath, a command replies with an array that has an element for each match. The element
// is null if the match has the wrong type. With a legacy path, a command replies with one result or
// an error: a read uses the first match, and a write changes all matches and reports the last.
package jsoncmd

import (
	"bytes"
	"errors"
	"sync"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/document"
	"github.com/cairndb/cairn/server/command"
)

// request is the state of one command. Its buffers are reused by later commands.
type request struct {
	*command.Ctx
	begin int // the offset of the reply in Out.Buf
	mark  int // the transaction's mark before the first write
	doc   *document.Document
	eval  jsonpath.Evaluator
	// limits holds the request's remaining limits; see limits.go.
	limits

	encoded []byte // the values that were parsed from arguments
	text    []byte // JSON text for the reply
	size    int64  // the length of the text, including the part that was not buffered
	output  outputMode
	matches []match
	steps   []json.Step // backing storage for the locations in matches
	names   []byte      // backing storage for the names in steps
	order   []int32
	// matchCharge is the memory of matches that has been charged to the transaction.
	matchCharge int
	batch       batch
}

// batch lets consecutive assignments of JSON.MSET to one key share a document, so that each of its
// pages is written once.
type batch struct {
	enabled bool
	key     int // the argument that names the current document, or 0
	unsaved int // the number of assignments since it was opened
}

var requests = sync.Pool{New: func() any { return new(request) }}

// handler adapts a function that returns its error instead of replying with it. The function may
// have written a part of its reply by then.
func handler(run func(*request) error) func(*command.Ctx) {
	return func(c *command.Ctx) {
		r := requests.Get().(*request)
		r.Ctx, r.begin, r.mark = c, len(c.Out.Buf), c.Txn.Mark()
		r.matchCharge, r.batch = 0, batch{}
		r.resetLimits()
		err := run(r)
		if r.doc != nil && r.doc.Err() != nil { // an unreadable page looks like a missing value
			err = r.doc.Err()
		}
		if err != nil {
			r.fail(err)
		}
		r.release()
	}
}

func (r *request) fail(err error) {
	r.Out.Buf = r.Out.Buf[:r.begin]
	switch reply := replyFor(err); {
	case errors.Is(err, errNeedsWorker), errors.Is(err, jsonpath.ErrBudget) && r.canMove():
		r.Txn.Rollback(r.mark)
		r.RunAgain()
	case reply == "" || r.WriteWait > 0:
		r.Fail(err)
	default:
		r.Out.Error(string(reply))
	}
}

func (r *request) release() {
	const maxRetained = 64 << 10
	if cap(r.encoded)+cap(r.text)+cap(r.names)+cap(r.steps)*stepBytes+cap(r.matches)*matchBytes > maxRetained {
		return
	}
	clear(r.matches) // a result may be a large popped element
	r.matches = r.matches[:0]
	r.Ctx, r.doc, r.encoded = nil, nil, r.encoded[:0]
	requests.Put(r)
}

// open makes the key args[i] the current document. The key need not exist.
func (r *request) open(i int) error {
	if r.batch.key > 0 && bytes.Equal(r.Args[r.batch.key], r.Args[i]) {
		r.use(r.doc)
		return nil
	}
	if r.batch.enabled {
		if err := r.saveBatch(); err != nil {
			return err
		}
		r.batch.key = i
	}
	d, err := document.Open(r.Txn, r.Key(i))
	if err == nil {
		r.use(d)
	}
	return err
}

// openPath parses the path args[i], which defaults to the legacy root, and opens the key before it.
func (r *request) openPath(i int) (jsonpath.Path, error) {
	text := legacyRoot
	if i < len(r.Args) {
		text = r.Args[i]
	}
	p, err := jsonpath.Parse(text)
	if err != nil {
		return p, err
	}
	return p, r.open(i - 1)
}

var legacyRoot = []byte(".")

// each visits the matches of p in the current document, until visit returns an error. The error
// errStop ends the iteration successfully.
func (r *request) each(p jsonpath.Path, visit func(at json.Location, v json.Value) error) (err error) {
	exhausted := r.eval.Each(p, r.doc.Root(), func(at json.Location, v json.Value) bool {
		err = visit(at, v)
		return err == nil
	})
	if err == nil || errors.Is(err, errStop) {
		return exhausted
	}
	return err
}

var errStop = errors.New("stop")

// first returns the first match of p, or an Invalid value.
func (r *request) first(p jsonpath.Path) (match json.Value, err error) {
	err = r.each(p, func(_ json.Location, v json.Value) error {
		match = v
		return errStop
	})
	return match, err
}

// parse parses the JSON text args[i].
func (r *request) parse(i int, precision json.Precision) (v json.Value, err error) {
	if n := len(r.Args[i]); n >= chargeStep { // the encoding is about as long as the text
		if err := r.Txn.Charge(n); err != nil {
			return v, err
		}
	}
	v, r.encoded, err = json.ParseInto(r.encoded, r.Args[i], precision)
	return v, err
}

// parseOperand is like parse, for the commands whose syntax errors have an error code.
func (r *request) parseOperand(i int) (json.Value, error) {
	v, err := r.parse(i, json.Exact)
	if err != nil {
		return v, replyError("ERR " + err.Error())
	}
	return v, nil
}

// index parses the optional integer args[i].
func (r *request) index(i int, absent int64) (int64, error) {
	if i >= len(r.Args) {
		return absent, nil
	}
	n, ok := types.ParseInt(r.Args[i])
	if !ok {
		return 0, errInteger
	}
	return n, nil
}

// maxArgs returns the arity error if the request has more than n arguments, including its name.
func (r *request) maxArgs(n int) error {
	if len(r.Args) > n {
		return r.arityError()
	}
	return nil
}

func (r *request) arityError() error {
	return replyError("ERR wrong number of arguments for '" + r.Cmd.Name + "' command")
}

// save emits the event for the current document, which is the key args[i], and so saves it. In a
// batch, that is left to saveBatch.
func (r *request) save(i int, event string) error {
	if r.batch.enabled {
		r.batch.unsaved++
	} else {
		r.Emit(engine.EventModule, event, i)
	}
	return r.doc.Err()
}

func (r *request) saveBatch() error {
	if r.batch.unsaved == 0 {
		return nil
	}
	for ; r.batch.unsaved > 0; r.batch.unsaved-- {
		r.Emit(engine.EventModule, r.Cmd.Name, r.batch.key)
	}
	return r.doc.Err()
}
