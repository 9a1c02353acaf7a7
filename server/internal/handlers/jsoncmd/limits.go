package jsoncmd

import (
	"bytes"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/types/document"
	"github.com/cairndb/cairn/server/command"
)

// Command.Long sees only the size of a document, but the work of a request also depends on the
// document's shape: "$..*..*" is expensive in a small one, and "$.a" may be most of a large one. A
// request on the event loop therefore starts with small limits. If it reaches one, it is rolled
// back and runs again on a worker, where the limits grow with the size of its documents and
// reaching one is an error. Inside EXEC or a script, a request cannot move to a worker and always
// has the worker's limits, so Command.Costly sends the entire transaction or script to a worker if
// the request may need those limits. In EXEC or a script, any request for a large document also
// counts as Long.

const (
	loopSteps = 100_000
	// loopBytes limits the reply size, and the bytes that a write adds, on the event loop.
	loopBytes = 512 << 10
	loopEdits = 64
	// loopPatchBytes limits a merge patch, each of whose members is an edit.
	loopPatchBytes = 2 << 10
	// nestedPatchBytes replaces loopPatchBytes in EXEC or a script, which may have hundreds of
	// patches.
	nestedPatchBytes = 128

	baseSteps    = 4 << 20
	stepsPerByte = 32
	baseReply    = 16 << 20
	replyPerByte = 32

	// A document has fewer values than bytes, so only repeated matches can exceed baseMatches plus
	// its size.
	baseMatches = 4096
	// maxMatchBytes limits the memory for the matches of a write.
	maxMatchBytes = 256 << 20
	// matchBytes and stepBytes are the approximate sizes of a match and of a json.Step.
	matchBytes = 128
	stepBytes  = 32
	// chargeStep is the smallest amount of memory that is charged to the transaction at a time.
	chargeStep = 64 << 10
)

// limits holds the limits of a request, apart from the evaluator's budget.
type limits struct {
	maxReply int64 // bytes
	edits    int   // the number of edits that remain on the event loop
}

// canMove reports whether the request is on the event loop, and can run again on a worker.
func (r *request) canMove() bool { return r.TimeLimit != nil && !r.Nested() }

func (r *request) resetLimits() {
	r.eval.Budget, r.limits = baseSteps, limits{maxReply: baseReply}
	if r.canMove() {
		r.eval.Budget, r.limits = loopSteps, limits{maxReply: loopBytes, edits: loopEdits}
	}
}

// use makes d the current document, and raises the limits in proportion to its size unless the
// request can still move to a worker.
func (r *request) use(d *document.Document) {
	r.doc = d
	if !r.canMove() {
		r.eval.Budget += stepsPerByte * int64(d.Size())
		r.maxReply += replyPerByte * int64(d.Size())
	}
}

// budgetError returns an error if the evaluator's budget is used up.
func (r *request) budgetError() error {
	if r.eval.Budget < 0 {
		return jsonpath.ErrBudget
	}
	return nil
}

// checkReply checks that the reply stays within its limit if pending bytes are added.
func (r *request) checkReply(pending int64) error {
	switch {
	case int64(r.BytesSent+len(r.Out.Buf)-r.begin)+pending <= r.maxReply:
		return nil
	case r.canMove():
		return errNeedsWorker
	}
	return errReplyTooLarge
}

// checkGrowth checks a write that stores size bytes at each of its matches.
func (r *request) checkGrowth(size int) error {
	switch total := int64(size) * int64(len(r.matches)); {
	case len(r.matches) <= 1: // the request's weight covers one copy
	case total > loopBytes && r.canMove():
		return errNeedsWorker
	case total > r.MaxString():
		return errTooManyMatches
	}
	return nil
}

// needsWorkerToFree reports whether the request must move to a worker before it frees an unknown
// number of the current document's pages.
func (r *request) needsWorkerToFree() bool {
	return r.canMove() && int64(r.doc.Size()) > command.MaxWeight
}

// checkRemoval checks a write that removes or replaces v.
func (r *request) checkRemoval(v json.Value) error {
	if r.needsWorkerToFree() && hasPages(v) {
		return errNeedsWorker
	}
	return nil
}

func hasPages(v json.Value) bool {
	if v.Paged() || v.Packed() {
		return v.Paged()
	}
	for c := v.Cursor(0); c.Next(); {
		if hasPages(c.Value) {
			return true
		}
	}
	return false
}

// pathLong returns Command.Long for a command whose path is args[i]. The command's work for one
// match must not depend on the size of the document.
func pathLong(i int) func([][]byte, engine.Record) bool {
	return func(args [][]byte, _ engine.Record) bool { return i < len(args) && !isStatic(args[i]) }
}

func msetLong(args [][]byte, _ engine.Record) bool {
	const fewKeys = 8 // Long is called for each key, so parsing all paths would be quadratic
	if len(args) > 1+3*fewKeys {
		return true
	}
	for i := 2; i < len(args); i += 3 {
		if !isStatic(args[i]) {
			return true
		}
	}
	return false
}

func strappendLong(args [][]byte, _ engine.Record) bool { return len(args) > 3 && !isStatic(args[2]) }

// withCostly sets Costly on the rows that lack it: a request is costly if its path can have several
// matches. The row's Long function decides this; without one, the path is args[2].
func withCostly(rows []*command.Command) []*command.Command {
	for _, row := range rows {
		if row.Costly != nil || row.Sub != nil {
			continue
		}
		long := row.Long
		if long == nil {
			long = pathLong(2)
		}
		row.Costly = func(args [][]byte) bool { return long(args, engine.Record{}) }
	}
	return rows
}

// getCostly is Costly for JSON.GET. Formatting options also make a request costly, because their
// text is repeated for each value.
func getCostly(args [][]byte) bool {
	return slices.ContainsFunc(args[2:], func(arg []byte) bool {
		is := func(option string) bool { return bytes.EqualFold(arg, []byte(option)) }
		return is("indent") || is("newline") || is("space") || !isStatic(arg)
	})
}

func lastPathCostly(args [][]byte) bool { return !isStatic(args[len(args)-1]) }

func mergeCostly(args [][]byte) bool { return len(args[3]) > nestedPatchBytes || !isStatic(args[2]) }

func isStatic(text []byte) bool {
	p, err := jsonpath.Parse(text)
	return err != nil || p.Static()
}
