package filtercmd

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/bloom"
	"github.com/cairndb/cairn/server/command"
)

// maxErrorRate is the largest error rate. As in Redis, higher rates are clamped to it.
const maxErrorRate = 0.25

var (
	bloomErrors = []errorText{
		{bloom.ErrTooLarge, "ERR could not create filter"},
		{bloom.ErrNotFound, errNotFound},
		{bloom.ErrBadHeader, "ERR received bad data"},
		{bloom.ErrBadChunk, "ERR invalid chunk - Too big for current filter"},
	}
	bloomFullErrors = []errorText{
		{bloom.ErrFull, "ERR non scaling filter is full"},
		{bloom.ErrTooLarge, "ERR problem inserting into filter"},
	}
)

// openBloom opens the request's filter, or replies with an error.
func openBloom(c *command.Ctx, mustExist bool) (*bloom.Filter, bool) {
	f, err := bloom.Open(c.Txn, c.Key(1))
	switch {
	case err != nil:
		c.Fail(err)
	case mustExist && !f.Exists():
		c.Out.Error(errNotFound)
	default:
		return f, true
	}
	return nil, false
}

func bloomDefaults(c *command.Ctx) bloom.Params {
	d := c.Node.Config.Bloom()
	return bloom.Params{ErrorRate: d.ErrorRate, Capacity: d.Capacity, Expansion: d.Expansion}
}

func errorRateArg(c *command.Ctx, i int, malformed, outOfRange string) (float64, bool) {
	rate, ok := types.ParseDouble(c.Args[i])
	switch {
	case !ok:
		c.Out.Error(malformed)
	case rate <= 0 || rate >= 1:
		c.Out.Error(outOfRange)
	default:
		return min(rate, maxErrorRate), true
	}
	return 0, false
}

func bloomReserve(c *command.Ctx) {
	p, ok := parseBloomReserve(c)
	if !ok {
		return
	}
	f, ok := openBloom(c, false)
	switch {
	case !ok:
	case f.Exists():
		c.Out.Error(errExists)
	default:
		finishWrite(c, f.Create(p), bloomErrors)
	}
}

func parseBloomReserve(c *command.Ctx) (p bloom.Params, ok bool) {
	p = bloomDefaults(c)
	if len(c.Args) > 7 {
		c.WrongArity()
		return p, false
	}
	if p.ErrorRate, ok = errorRateArg(c, 2, "ERR bad error rate", "ERR error rate must be in the range (0.000000, 1.000000)"); !ok {
		return p, false
	}
	p.Capacity, ok = boundedArg(c, 3, 1, bloom.MaxCapacity, "ERR bad capacity", "ERR capacity must be in the range [1, 1099511627776]")
	expands := false
	for i := 4; ok && i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "nonscaling"):
			p.NonScaling = true
		case !c.ArgIs(i, "expansion"):
			c.SyntaxError()
			return p, false
		case i+1 == len(c.Args):
			c.Out.Error("ERR no expansion")
			return p, false
		default:
			i++
			p.Expansion, ok = boundedArg(c, i, 0, bloom.MaxExpansion, "ERR bad expansion", "ERR expansion must be in the range [0, 32768]")
			expands = p.Expansion > 0
		}
	}
	if ok && expands && p.NonScaling {
		c.Out.Error("Nonscaling filters cannot expand")
		return p, false
	}
	return p, ok
}

// bloomAdd serves BF.ADD and BF.MADD.
func bloomAdd(c *command.Ctx) {
	if f, ok := openBloom(c, false); ok {
		addToBloom(c, f, bloomDefaults(c), c.Args[2:])
	}
}

func bloomInsert(c *command.Ctx) {
	p, mustExist := bloomDefaults(c), false
	i, ok := 2, true
	// Every option is followed by its value, or at least by ITEMS.
	for ; ok && i+1 < len(c.Args) && !c.ArgIs(i, "items"); i++ {
		switch {
		case c.ArgIs(i, "nocreate"):
			mustExist = true
		case c.ArgIs(i, "nonscaling"):
			p.NonScaling = true
		case c.ArgIs(i, "error"):
			i++
			p.ErrorRate, ok = errorRateArg(c, i, "Bad error rate", "Bad error rate")
		case c.ArgIs(i, "capacity"):
			i++
			p.Capacity, ok = boundedArg(c, i, 1, bloom.MaxCapacity, errBadCapacity, errBadCapacity)
		case c.ArgIs(i, "expansion"):
			i++
			p.Expansion, ok = boundedArg(c, i, 0, bloom.MaxExpansion, "Bad expansion", "Bad expansion")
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
	if f, ok := openBloom(c, mustExist); ok {
		addToBloom(c, f, p, c.Args[i+1:])
	}
}

// addToBloom adds items to f, which it creates with p if necessary. If the filter fills up, the
// reply ends with an error for the first item that does not fit, and earlier items remain added.
func addToBloom(c *command.Ctx, f *bloom.Filter, p bloom.Params, items [][]byte) {
	work := f.Work(len(items), true)
	if !f.Exists() {
		work = p.Work(len(items))
	}
	if work > fewBits && moveToWorker(c) {
		return
	}
	if !f.Exists() {
		if err := f.Create(p); err != nil {
			fail(c, err, bloomErrors)
			return
		}
	}
	begin, replies, changed := len(c.Out.Buf), 0, false
	err := f.Add(items, func(added bool) {
		c.Out.Bool(added)
		replies, changed = replies+1, changed || added
	})
	if errors.Is(err, bloom.ErrFull) || errors.Is(err, bloom.ErrTooLarge) {
		fail(c, err, bloomFullErrors)
		replies, err = replies+1, nil
	}
	if c.Cmd.Arity < 0 {
		c.InsertHeader(begin, '*', replies)
	}
	if err == nil && changed {
		emit(c)
	}
	c.FailAtOnError(begin, err)
}

// bloomExists serves BF.EXISTS and BF.MEXISTS.
func bloomExists(c *command.Ctx) {
	f, ok := openBloom(c, false)
	if !ok || f.Work(len(c.Args)-2, false) > fewBits && moveToWorker(c) {
		return
	}
	replyContains(c, f.Contains)
}

func bloomCard(c *command.Ctx) {
	if f, ok := openBloom(c, false); ok {
		c.Out.Int(f.Info().Items)
	}
}

func bloomInfo(c *command.Ctx) {
	if len(c.Args) > 3 {
		c.WrongArity()
		return
	}
	f, ok := openBloom(c, true)
	if !ok {
		return
	}
	type field struct {
		option, name string
		value        int64
	}
	info := f.Info()
	fields := []field{
		{"capacity", "Capacity", info.Capacity},
		{"size", "Size", info.Size},
		{"filters", "Number of filters", info.Layers},
		{"items", "Number of items inserted", info.Items},
		{"expansion", "Expansion rate", info.Expansion},
	}
	if len(c.Args) == 3 {
		if fields = slices.DeleteFunc(fields, func(f field) bool { return !c.ArgIs(2, f.option) }); len(fields) == 0 {
			c.Out.Error("Invalid information value")
			return
		}
	}
	named := len(fields) > 1 || c.Out.Proto3
	if named {
		c.Out.Map(len(fields))
	} else {
		c.Out.Array(1)
	}
	for _, f := range fields {
		if named {
			c.Out.Simple(f.name)
		}
		if f.option == "expansion" && f.value == 0 {
			c.Out.Null()
		} else {
			c.Out.Int(f.value)
		}
	}
}

func bloomDebug(c *command.Ctx) {
	f, ok := openBloom(c, true)
	if !ok {
		return
	}
	layers := f.Layers()
	c.Out.Array(1 + len(layers))
	c.Out.Bulk(fmt.Appendf(nil, "size:%d", f.Info().Items))
	for _, l := range layers {
		c.Out.Bulk(fmt.Appendf(nil, "bytes:%d bits:%d hashes:%d hashwidth:%d capacity:%d size:%d ratio:%.6g",
			l.Bytes, l.Bits, l.Hashes, l.HashBits, l.Capacity, l.Items, l.ErrorRate))
	}
}

func bloomScanDump(c *command.Ctx) {
	f, ok := openBloom(c, true)
	if !ok {
		return
	}
	iterator, ok := types.ParseInt(c.Args[2])
	if !ok {
		c.Out.Error("Second argument must be numeric")
		return
	}
	next, data, err := f.ScanDump(iterator)
	if err != nil {
		c.Fail(err)
		return
	}
	c.Out.Array(2)
	c.Out.Int(next)
	c.Out.Bulk(data)
}

func bloomLoadChunk(c *command.Ctx) {
	iterator, ok := types.ParseInt(c.Args[2])
	if !ok {
		c.Out.Error("ERR Second argument must be numeric")
		return
	}
	if f, ok := openBloom(c, false); ok {
		finishWrite(c, f.LoadChunk(iterator, c.Args[3]), bloomErrors)
	}
}

// onBloomItems completes the row of a command that accesses the pages of its items.
func onBloomItems(items itemsOf, row *command.Command) *command.Command {
	adding := row.Flags&command.Write != 0
	// An item accesses one page in every layer, so this flag makes a small filter with many layers
	// count toward the weight of a transaction.
	row.Flags |= command.CopiesElements
	row.Long = func(args [][]byte, rec engine.Record) bool {
		return bloom.WorkOf(&rec, len(items(args)), adding) > fewBits
	}
	row.Costly = manyItems(items, row)
	row.Probe = func(t *engine.Txn, k engine.Key, rec *engine.Record, args [][]byte, cold func([]byte)) bool {
		list := items(args)
		return len(list) <= probedItems && bloom.Probe(t, k, rec, list, adding, fewBits, cold)
	}
	return row
}
