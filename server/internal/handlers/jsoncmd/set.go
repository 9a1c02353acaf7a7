package jsoncmd

import (
	"slices"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/engine/json/jsonpath"
	"github.com/cairndb/cairn/engine/types/document"
	"github.com/cairndb/cairn/server/config"
)

// assignment is one write of JSON.SET, JSON.MSET or JSON.MERGE.
type assignment struct {
	nx, xx, merge bool
	precision     json.Precision
}

func set(r *request) error {
	var a assignment
	for i := 4; i < len(r.Args); i++ {
		switch conditional := a.nx || a.xx; {
		case r.ArgIs(i, "nx") && !conditional:
			a.nx = true
		case r.ArgIs(i, "xx") && !conditional:
			a.xx = true
		case r.ArgIs(i, "fpha") && a.precision == json.Exact && i+1 < len(r.Args):
			i++
			if a.precision = precisionArg(r, i); a.precision == json.Exact {
				return errBadPrecision
			}
		default:
			return errSyntax
		}
	}
	return r.replyApplied(a.run(r, 1))
}

func precisionArg(r *request, i int) json.Precision {
	switch {
	case r.ArgIs(i, "fp64"):
		return json.FP64
	case r.ArgIs(i, "fp32"):
		return json.FP32
	case r.ArgIs(i, "fp16"):
		return json.FP16
	case r.ArgIs(i, "bf16"):
		return json.BF16
	}
	return json.Exact
}

func merge(r *request) error {
	if len(r.Args) > 4 {
		return errSyntax
	}
	return r.replyApplied(assignment{merge: true}.run(r, 1))
}

func (r *request) replyApplied(applied bool, err error) error {
	if err != nil || !applied {
		return r.nullUnless(err)
	}
	r.Out.OK()
	return nil
}

// run applies a to the key, path and value that start at args[i].
func (a assignment) run(r *request, i int) (applied bool, err error) {
	p, err := r.openPath(i + 1)
	if err != nil {
		return false, err
	}
	v, err := r.parse(i+2, a.precision)
	switch exists := r.doc.Exists(); {
	case err != nil:
	case !exists && a.xx, exists && a.nx && p.IsRoot():
	case !exists && !p.IsRoot():
		err = errNotAtRoot
	case !exists, p.IsRoot() && !a.merge:
		applied, err = true, r.doc.Set(nil, v)
	default:
		applied, err = a.assign(r, p, v)
	}
	if err != nil || !applied {
		return false, err
	}
	return true, r.save(i, r.Cmd.Name)
}

// assign writes v to the matches of p or, if there are none, adds the member that p names.
func (a assignment) assign(r *request, p jsonpath.Path, v json.Value) (applied bool, err error) {
	if a.nx && !p.Static() {
		return false, errNotStatic
	}
	if err := r.collect(p); err != nil {
		return false, err
	}
	switch found := len(r.matches) > 0; {
	case found && a.nx, !found && a.xx:
		return false, nil
	case !found:
		return addMember(r, p, v)
	}
	if err := r.checkGrowth(v.EncodedLen()); err != nil {
		return false, err
	}
	_, err = r.editAll(func(at json.Location, old json.Value) (json.Value, error) {
		if a.merge && v.Kind() == json.Object { // any other patch, even null, replaces the value
			if r.canMove() && v.EncodedLen() > loopPatchBytes || r.needsWorkerToFree() && mergeFreesPages(old, v) {
				return json.Value{}, errNeedsWorker
			}
			return json.Value{}, r.doc.Merge(at, v)
		}
		if err := r.checkRemoval(old); err != nil {
			return json.Value{}, err
		}
		return json.Value{}, r.doc.Set(at, v)
	})
	return true, err
}

// mergeFreesPages reports whether merging patch into old replaces a value that has pages.
func mergeFreesPages(old, patch json.Value) bool {
	if old.Kind() != json.Object || patch.Kind() != json.Object {
		return hasPages(old)
	}
	for c := patch.Cursor(0); c.Next(); {
		if mergeFreesPages(old.Member(c.Name), c.Value) {
			return true
		}
	}
	return false
}

// collectParent collects the matches of p without its last name, and returns that name.
func (r *request) collectParent(p jsonpath.Path) (name []byte, err error) {
	if !p.Static() {
		return nil, errNotStatic
	}
	parent, name, ok := p.CutMember()
	if !ok {
		return nil, errNoElement
	}
	return name, r.collect(parent)
}

// addMember adds the last name of p to the object that the rest of p matches, if there is one.
func addMember(r *request, p jsonpath.Path, v json.Value) (added bool, err error) {
	name, err := r.collectParent(p)
	if err != nil || len(r.matches) == 0 {
		return false, err
	}
	at := r.matches[0].at
	if r.doc.Root().At(at).Kind() != json.Object {
		return false, nil
	}
	return true, r.doc.Set(append(at, json.Step{Name: name}), v)
}

func del(r *request) error {
	if err := r.maxArgs(3); err != nil {
		return err
	}
	p, err := r.openPath(2)
	if err == nil {
		err = r.collectSpans(p, !r.canMove()) // an event loop must inspect each match
	}
	if err != nil {
		return err
	}
	spans := make([]document.Span, len(r.matches))
	for i, m := range r.matches {
		// Deleting the root deletes the key, which frees its pages in the background.
		if r.needsWorkerToFree() && !p.IsRoot() && hasPages(r.doc.Root().At(m.at)) {
			return errNeedsWorker
		}
		spans[i] = document.Span{At: m.at, Following: m.following}
	}
	if len(spans) == 0 {
		r.Out.Int(0)
		return nil
	}
	n, err := r.doc.DeleteSpans(spans)
	if root := r.doc.Root(); err == nil && root.Kind() >= json.Array && root.Len() == 0 && r.Follows(config.Redis8) {
		err = r.doc.Delete(nil)
	}
	if err != nil {
		return err
	}
	r.Out.Int(int64(n))
	return r.save(1, "json.del")
}

// clearValues empties containers and zeroes numbers, and counts the values that it changed.
func clearValues(r *request) error {
	if err := r.maxArgs(3); err != nil {
		return err
	}
	p, err := r.openPath(2)
	switch {
	case err != nil:
		return err
	case !r.doc.Exists():
		return errNoKey
	}
	if err := r.collect(p); err != nil {
		return err
	}
	// Ancestors come first, so that the matches inside them no longer exist and do not count.
	slices.SortStableFunc(r.matches, func(a, b match) int { return len(a.at) - len(b.at) })
	var n int64
	for i := range r.matches {
		at := r.matches[i].at
		switch v := r.doc.Root().At(at); {
		case v.Kind() >= json.Array && v.Len() > 0:
			if err = r.checkRemoval(v); err == nil {
				err = r.doc.Clear(at)
			}
		case v.Kind().IsNumber() && v.Float() != 0:
			err = r.doc.Set(at, json.IntValue(0))
		default:
			continue
		}
		if n++; err != nil {
			return err
		}
	}
	if r.Out.Int(n); n == 0 {
		return nil
	}
	return r.save(1, r.Cmd.Name)
}
