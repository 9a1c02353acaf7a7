package jsoncmd

import (
	"cmp"
	"slices"

	"github.com/cairndb/cairn/engine/json"
	"github.com/cairndb/cairn/server/config"
)

// mset replies with null if an assignment cannot be applied. By default, none takes effect then.
// Redis and Valkey apply the others and log the entire command, so a replay must apply them too.
func mset(r *request) error {
	r.batch.enabled = true
	switch {
	case len(r.Args)%3 != 1:
		return r.arityError()
	case r.Replay.FromRedis || r.Follows(config.Redis8):
		return r.replyApplied(msetPlanned(r))
	}
	all := true
	for i := 1; i < len(r.Args); i += 3 {
		applied, err := assignment{}.run(r, i)
		if err != nil || !applied && !r.Replay.Active {
			r.Txn.Rollback(r.mark)
			return r.nullUnless(err)
		}
		all = all && applied
	}
	return r.replyApplied(all, r.saveBatch())
}

// plannedWrite is an assignment whose path has been resolved.
type plannedWrite struct {
	root    bool
	matches []match // the values to replace or, if adds is set, the object to extend
	adds    bool
	member  []byte
}

// emptyName is the Index that distinguishes the step to the member "" from the step to element 0.
const emptyName = -1

// msetPlanned resolves all paths before the first write, as Redis does, so that a path never
// matches a value that the same command adds.
func msetPlanned(r *request) (all bool, err error) {
	plan := make([]plannedWrite, len(r.Args)/3)
	for n := range plan {
		if err := plan[n].resolve(r, 1+3*n); err != nil {
			return false, err
		}
	}
	all = true
	for n := range plan {
		applied, err := plan[n].apply(r, 1+3*n)
		if err != nil {
			return false, err
		}
		all = all && applied
	}
	return all, r.saveBatch()
}

// resolve finds the locations for the key and path that start at args[i].
func (w *plannedWrite) resolve(r *request, i int) error {
	p, err := r.openPath(i + 1)
	if err != nil {
		return err
	}
	if w.root = p.IsRoot(); w.root {
		return nil
	}
	if !r.doc.Exists() {
		return errNotAtRoot
	}
	if err := r.collect(p); err != nil {
		return err
	}
	if w.adds = len(r.matches) == 0; w.adds {
		if w.member, err = r.collectParent(p); err != nil {
			return err
		}
	}
	// The next collect reuses r.matches, and the storage of the locations unless it is cut off.
	w.matches, r.steps, r.names = slices.Clone(r.matches), r.steps[len(r.steps):], r.names[len(r.names):]
	memory := 0
	for _, m := range w.matches {
		memory += matchBytes + len(m.at)*stepBytes
		for depth, step := range m.at {
			memory += len(step.Name)
			if len(step.Name) == 0 && step.Index == 0 && r.doc.Root().At(m.at[:depth]).Kind() == json.Object {
				m.at[depth].Index = emptyName
			}
		}
	}
	return cmp.Or(r.doc.Err(), r.Txn.Charge(memory))
}

// apply writes the value args[i+2] to those locations that earlier assignments have left intact,
// and reports whether these are all.
func (w *plannedWrite) apply(r *request, i int) (all bool, err error) {
	if w.root {
		return assignment{}.run(r, i)
	}
	if err := r.open(i); err != nil {
		return false, err
	}
	v, err := r.parse(i+2, json.Exact)
	if err != nil {
		return false, err
	}
	r.matches = w.matches
	if err := r.checkGrowth(v.EncodedLen()); err != nil {
		return false, err
	}
	written := 0
	_, err = r.editAll(func(at json.Location, old json.Value) (json.Value, error) {
		switch {
		case !old.Exists(), containerChanged(r.doc.Root(), at), w.adds && (old.Kind() != json.Object || old.Member(w.member).Exists()):
			return json.Value{}, nil
		case w.adds:
			at = append(at, json.Step{Name: w.member})
		default:
			if err := r.checkRemoval(old); err != nil {
				return json.Value{}, err
			}
		}
		written++
		return json.Value{}, r.doc.Set(at, v)
	})
	if err != nil || written == 0 {
		return false, cmp.Or(err, r.doc.Err())
	}
	return written == len(w.matches), r.save(i, r.Cmd.Name)
}

// containerChanged reports whether an object on the way to a location has become an array, or the
// reverse. The step would then select an unrelated child.
func containerChanged(v json.Value, at json.Location) bool {
	for _, step := range at {
		if member := len(step.Name) > 0 || step.Index == emptyName; member != (v.Kind() == json.Object) {
			return true
		}
		v = v.Child(step)
	}
	return false
}
