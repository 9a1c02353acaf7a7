package load

import (
	"cmp"
	"fmt"

	"github.com/cairndb/cairn/cmd/cairn/internal/indexdef"
	"github.com/cairndb/cairn/cmd/cairn/internal/mapping"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/wire"
)

// PrepareDataset checks that the target is up, and creates the index unless dryRun is set. Queries
// therefore see every key as soon as the load ends. An existing index is never replaced.
func (l *Loader) PrepareDataset(d *Dataset, dryRun bool) error {
	if err := l.checkUp(l.ctx); err != nil {
		return err
	}
	d.left.Chunks = l.ReplacesKeys()
	call := func(args ...string) (wire.Value, error) { return l.call(0, 0, args...) }
	create := d.Index()
	if err := d.conformToIndexes(call); err != nil || create == nil {
		return err
	}
	old := &indexdef.Definition{Name: create[1]}
	switch _, err := old.Fetch(call); {
	case err != nil:
		return err
	case old.Err == nil && !old.Matches(create[2:]):
		return fmt.Errorf("the index %s exists with another definition: omit --index to keep it, choose another name, or drop it with FT.DROPINDEX", quoted(old.Name))
	case old.Err == nil, dryRun:
		return nil
	}
	v, err := call(create...)
	if err = cmp.Or(err, v.Err()); err != nil {
		return fmt.Errorf("failed to create the index %s: %w", quoted(old.Name), err)
	}
	return nil
}

// conformToIndexes passes the target's indexes to the mapper, as far as the user may read them.
func (d *Dataset) conformToIndexes(call indexdef.Call) error {
	if d.mapper.As() != mapping.AsHash {
		return nil
	}
	names, err := call("FT._LIST")
	for _, name := range names.Strings() {
		index := &indexdef.Definition{Name: name}
		if _, err := index.Fetch(call); err != nil {
			return err
		}
		if s, err := schema.Parse(index.Args); err == nil {
			d.mapper.Conform(name, s)
		}
	}
	return err
}
