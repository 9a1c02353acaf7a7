package filtercmd

import (
	"fmt"
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/cuckoo"
	"github.com/cairndb/cairn/server/command"
)

const (
	errCuckooCapacity = "Capacity must be in the range [2 * BUCKETSIZE, 274877906944]"
	errBadPosition    = "Invalid position"
)

var cuckooErrors = []errorText{
	{cuckoo.ErrTooLarge, "Couldn't create Cuckoo Filter"},
	{cuckoo.ErrNotFound, errNotFound},
	{cuckoo.ErrExists, errExists},
	{cuckoo.ErrBadHeader, "Invalid header"},
	{cuckoo.ErrBadChunk, "Couldn't load chunk!"},
}

// openCuckoo opens the request's filter, or replies with an error. ifMissing is the error for a
// missing filter, or "" if the filter may be missing.
func openCuckoo(c *command.Ctx, ifMissing string) (*cuckoo.Filter, bool) {
	f, err := cuckoo.Open(c.Txn, c.Key(1))
	switch {
	case err != nil:
		c.Fail(err)
	case ifMissing != "" && !f.Exists():
		c.Out.Error(ifMissing)
	default:
		return f, true
	}
	return nil, false
}

func cuckooDefaults(c *command.Ctx) cuckoo.Params { return cuckoo.Params(c.Node.Config.Cuckoo()) }

// cuckooOption parses the value of the option at index i, or replies with an error.
func cuckooOption(c *command.Ctx, i int, name string, lo, hi int64) (int64, bool) {
	return boundedArg(c, i+1, lo, hi, "Couldn't parse "+name, fmt.Sprintf("%s: value must be in the range [%d, %d]", name, lo, hi))
}

func cuckooReserve(c *command.Ctx) {
	if len(c.Args)%2 == 0 {
		c.WrongArity()
		return
	}
	p, ok := cuckooDefaults(c), false
	p.Capacity, ok = boundedArg(c, 2, 1, cuckoo.MaxCapacity, errBadCapacity, errCuckooCapacity)
	for i := 3; ok && i < len(c.Args); i += 2 {
		switch {
		case c.ArgIs(i, "bucketsize"):
			p.BucketSize, ok = cuckooOption(c, i, "BUCKETSIZE", 1, cuckoo.MaxBucketSize)
		case c.ArgIs(i, "maxiterations"):
			p.MaxIterations, ok = cuckooOption(c, i, "MAXITERATIONS", 1, cuckoo.MaxIterations)
		case c.ArgIs(i, "expansion"):
			p.Expansion, ok = cuckooOption(c, i, "EXPANSION", 0, cuckoo.MaxExpansion)
		default:
			c.SyntaxError()
			return
		}
	}
	if !ok {
		return
	}
	if p.Capacity < 2*p.BucketSize {
		c.Out.Error(errCuckooCapacity)
		return
	}
	f, ok := openCuckoo(c, "")
	switch {
	case !ok:
	case f.Exists():
		c.Out.Error(errExists)
	default:
		finishWrite(c, f.Create(p), cuckooErrors)
	}
}

// cuckooAdd returns the handler of CF.ADD or CF.ADDNX.
func cuckooAdd(unique bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		f, ok := openCuckoo(c, "")
		if !ok {
			return
		}
		addToCuckoo(c, f, cuckooDefaults(c), c.Args[2:], unique, func(o cuckoo.Outcome) {
			if o == cuckoo.Full {
				c.Out.Error("Filter is full")
			} else {
				c.Out.Bool(o == cuckoo.Added)
			}
		})
	}
}

// cuckooInsert returns the handler of CF.INSERT or CF.INSERTNX.
func cuckooInsert(unique bool) func(*command.Ctx) {
	return func(c *command.Ctx) {
		p, ifMissing := cuckooDefaults(c), ""
		i, ok := 2, true
		for ; ok && i+1 < len(c.Args) && !c.ArgIs(i, "items"); i++ {
			switch {
			case c.ArgIs(i, "nocreate"):
				ifMissing = errNotFound
			case c.ArgIs(i, "capacity"):
				i++
				p.Capacity, ok = boundedArg(c, i, 2*p.BucketSize, cuckoo.MaxCapacity, errBadCapacity, errCuckooCapacity)
			default:
				c.Out.Error(errUnknownArgument)
				return
			}
		}
		if !ok {
			return
		}
		if i+1 >= len(c.Args) {
			c.WrongArity()
			return
		}
		f, ok := openCuckoo(c, ifMissing)
		if !ok {
			return
		}
		addToCuckoo(c, f, p, c.Args[i+1:], unique, func(o cuckoo.Outcome) {
			if c.Out.Proto3 && !unique {
				c.Out.Bool(o == cuckoo.Added)
			} else {
				c.Out.Int(int64(o))
			}
		})
	}
}

// addToCuckoo adds items to f, which it creates with p if necessary.
func addToCuckoo(c *command.Ctx, f *cuckoo.Filter, p cuckoo.Params, items [][]byte, unique bool, reply func(cuckoo.Outcome)) {
	limit := c.Node.Config.CuckooMaxExpansions()
	if !f.Exists() {
		if err := f.Create(p); err != nil {
			fail(c, err, cuckooErrors)
			return
		}
	}
	// As in Redis, a filter that has grown to the limit accepts no more items.
	if f.Info().Layers >= int64(max(limit, 2)) {
		c.Out.Error("Maximum expansions reached")
		return
	}
	begin, changed := len(c.Out.Buf), false
	if c.Cmd.Arity < 0 {
		c.Out.Array(len(items))
	}
	err := f.Add(items, unique, limit, func(o cuckoo.Outcome) {
		reply(o)
		changed = changed || o == cuckoo.Added
	})
	if err == nil && changed {
		emit(c)
	}
	c.FailAtOnError(begin, err)
}

// cuckooExists serves CF.EXISTS and CF.MEXISTS.
func cuckooExists(c *command.Ctx) {
	if f, ok := openCuckoo(c, ""); ok {
		replyContains(c, f.Contains)
	}
}

func cuckooCount(c *command.Ctx) {
	if f, ok := openCuckoo(c, ""); ok {
		c.ReplyInt(f.Count(c.Args[2]))
	}
}

func cuckooDel(c *command.Ctx) {
	f, ok := openCuckoo(c, "Not found")
	if !ok {
		return
	}
	deleted, err := f.Delete(c.Args[2])
	if err == nil && deleted {
		emit(c)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.Bool(deleted)
}

func cuckooCompact(c *command.Ctx) {
	if f, ok := openCuckoo(c, "Cuckoo filter was not found"); ok {
		finishWrite(c, f.Compact(), nil)
	}
}

func cuckooInfo(c *command.Ctx) {
	f, ok := openCuckoo(c, errNotFound)
	if !ok {
		return
	}
	info := f.Info()
	fields := []struct {
		name  string
		value int64
	}{
		{"Size", info.Size},
		{"Number of buckets", info.Buckets},
		{"Number of filters", info.Layers},
		{"Number of items inserted", info.Items},
		{"Number of items deleted", info.Deletions},
		{"Bucket size", info.BucketSize},
		{"Expansion rate", info.Expansion},
		{"Max iterations", info.MaxIterations},
	}
	c.Out.Map(len(fields))
	for _, f := range fields {
		c.Out.Simple(f.name)
		c.Out.Int(f.value)
	}
}

func cuckooDebug(c *command.Ctx) {
	if f, ok := openCuckoo(c, errNotFound); ok {
		info := f.Info()
		c.Out.Bulk(fmt.Appendf(nil, "bktsize:%d buckets:%d items:%d deletes:%d filters:%d max_iterations:%d expansion:%d",
			info.BucketSize, info.Buckets, info.Items, info.Deletions, info.Layers, info.MaxIterations, info.Expansion))
	}
}

func cuckooScanDump(c *command.Ctx) {
	iterator, ok := boundedArg(c, 2, 0, math.MaxInt64, errBadPosition, errBadPosition)
	if !ok {
		return
	}
	f, ok := openCuckoo(c, errNotFound)
	if !ok {
		return
	}
	next, data, err := f.ScanDump(iterator)
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.Array(2)
	if c.Out.Int(next); next == 0 {
		c.Out.Null()
	} else {
		c.Out.Bulk(data)
	}
}

func cuckooLoadChunk(c *command.Ctx) {
	iterator, ok := boundedArg(c, 2, 1, math.MaxInt64, errBadPosition, errBadPosition)
	if !ok {
		return
	}
	if f, ok := openCuckoo(c, ""); ok {
		finishWrite(c, f.LoadChunk(iterator, c.Args[3]), cuckooErrors)
	}
}

// onCuckooItems completes the row of a command that accesses the buckets of its items.
func onCuckooItems(items itemsOf, access cuckoo.Access, row *command.Command) *command.Command {
	row.Long = func(args [][]byte, rec engine.Record) bool {
		return len(items(args))*cuckoo.PagesPerItem(&rec, access) > fewPages
	}
	if row.Costly = manyItems(items, row); row.Costly != nil {
		run := row.Run
		row.Run = func(c *command.Ctx) {
			if rec, _ := c.Txn.Large(c.Key(1)); !row.Long(c.Args, rec) || !moveToWorker(c) {
				run(c)
			}
		}
	}
	row.Probe = func(t *engine.Txn, k engine.Key, rec *engine.Record, args [][]byte, cold func([]byte)) bool {
		list := items(args)
		return len(list) <= probedItems && cuckoo.Probe(t, k, rec, list, access, cold)
	}
	return row
}
