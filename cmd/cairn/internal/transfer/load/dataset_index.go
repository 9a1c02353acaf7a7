package load

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/server/wire"
)

// ReadIndexes checks that the target is up, and passes its search indexes to a dataset. They
// determine the types of the columns, so this precedes Examine, which then also checks that
// numbered keys are new.
func (l *Loader) ReadIndexes(d *Dataset) error {
	if err := l.checkUp(l.ctx); err != nil {
		return err
	}
	d.guard = newNumberGuard(l, d)
	// Examine can take longer than the target keeps an idle connection, so this one is not reused.
	return withConn(l.ctx, l.endpoint, l.primary(0), func(conn *wire.Conn) error {
		conn.Timeout = replyTimeout
		list, err := conn.Do("FT._LIST")
		names := list.Strings()
		if wire.IsReply(list.Err(), "NOPERM") {
			d.left.addRemark("note: the records are not checked against other search indexes, because the target denies FT._LIST", false)
			if name := d.options.Mapping.Index; name != "" {
				names = []string{name}
			}
		}
		for i := 0; i < len(names) && err == nil; i++ {
			err = d.readIndex(conn, names[i])
		}
		return err
	})
}

func (d *Dataset) readIndex(conn *wire.Conn, name string) error {
	info, err := conn.Do("FT.INFO", name)
	if err != nil || info.IsError() && hasPrefixFold(info.Text, replyUnknownIndex) {
		return err
	}
	s, err := indexdef.SchemaOf(info)
	if err != nil {
		d.left.addRemark(printable(fmt.Sprintf("note: the records are not checked against the index %s: %v", quoted(name), err)), false)
		return nil
	}
	d.mapper.Conform(name, s)
	check := newIndexCheck(name, s)
	check.before, d.indexes = failureCount(info), append(d.indexes, check)
	return nil
}

// IndexInUse is like Index, but returns the definition of the named index if that already existed.
func (d *Dataset) IndexInUse() []string {
	for _, c := range d.indexes {
		if c.name == d.options.Mapping.Index && d.Index() == nil {
			return append([]string{createIndex, c.name}, c.schema.Args()...)
		}
	}
	return d.Index()
}

// PrepareDataset creates the index of an examined dataset, unless dryRun is set. Queries therefore
// see every key as soon as the load ends. An existing index is never replaced.
func (l *Loader) PrepareDataset(d *Dataset, dryRun bool) error {
	d.left.Chunks, d.counter = l.ReplacesKeys(), newKeyCounter(l, dryRun)
	for _, c := range d.indexes {
		accepted := d.mapper.AcceptedFields(c.name)
		c.fields = slices.DeleteFunc(c.fields, func(f *fieldCheck) bool { return slices.Contains(accepted, f.failure.Field) })
	}
	if err := d.rejectUnindexable(); err != nil {
		return err
	}
	create := d.Index()
	if create == nil {
		return nil
	}
	if s, err := schema.Parse(create[2:]); err == nil { // its fields fit all values, but not all sizes
		d.indexes = append(d.indexes, &indexCheck{name: create[1], schema: s})
	}
	old := &indexdef.Definition{Name: create[1]} // another load may have created it since ReadIndexes
	switch _, err := old.Fetch(l.callFirst); {
	case err != nil:
		return err
	case old.Err == nil && !old.Matches(create[2:]):
		return fmt.Errorf("the index %s exists with another definition: omit --index to keep it, choose another name, or drop it with FT.DROPINDEX", quoted(old.Name))
	case old.Err == nil, dryRun:
		return nil
	}
	v, err := l.callFirst(create...)
	if err = cmp.Or(err, v.Err()); err != nil {
		return fmt.Errorf("failed to create the index %s: %w", quoted(old.Name), err)
	}
	return nil
}
