package keycmd

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/resp"
)

// sortRequest is a parsed SORT or SORT_RO.
type sortRequest struct {
	by       []byte // pattern of the weight keys; nil sorts by the elements
	unsorted bool   // BY names a constant key, so the order is unchanged
	desc     bool
	alpha    bool
	offset   int64
	count    int64 // negative for all
	get      [][]byte
	store    []byte // nil for none
}

// sortItem is an element with its sort key.
type sortItem struct {
	element []byte
	score   float64
	text    []byte // with ALPHA and BY; nil if the key is missing
	at      int    // original index, which breaks ties
}

const sortItemBytes = 64

const errSortScore = "ERR One or more scores can't be converted into double"

// denyPattern rejects an option whose pattern can name keys of other slots.
func denyPattern(c *command.Ctx, option string) {
	text := "ERR " + option + " option of SORT denied in Cluster mode"
	if c.Follows(config.Redis8) {
		text += " when keys formed by the pattern may be in different slots"
	}
	c.Out.Error(text + ".")
}

// sortKeys finds the keys of a SORT (Redis: sortGetKeys). The last STORE applies.
func sortKeys(args [][]byte) ([]int, error) {
	idx := []int{1}
	for i := 2; i < len(args); i++ {
		switch {
		case command.EqualFold(args[i], "limit"):
			i += 2
		case command.EqualFold(args[i], "get"), command.EqualFold(args[i], "by"):
			i++
		case command.EqualFold(args[i], "store") && i+1 < len(args):
			i++ // the destination may be named like an option
			idx = append(idx[:1], i)
		}
	}
	return idx, nil
}

// sortPatterns reports whether a SORT may read undeclared keys outside its own slot. It then needs
// access to all slots.
func sortPatterns(args [][]byte) bool {
	for i := 2; i+1 < len(args); i++ {
		if (command.EqualFold(args[i], "by") || command.EqualFold(args[i], "get")) && !sameSlot(args[i+1], args[1]) {
			return true
		}
	}
	return false
}

// isPattern reports whether b contains '*' before its first zero byte, where a C string would end.
func isPattern(b []byte) bool { return bytes.IndexByte(resp.CString(b), '*') >= 0 }

// sameSlot reports whether all keys that a BY or GET pattern can name, if any, are in the slot of
// key. The hash tag must precede the '*' that the elements replace.
func sameSlot(pattern, key []byte) bool {
	if !isPattern(pattern) {
		return true
	}
	tag, _, _ := bytes.Cut(pattern, []byte("*"))
	_, tag, opened := bytes.Cut(tag, []byte("{"))
	return opened && bytes.IndexByte(tag, '}') > 0 && keys.Slot(pattern) == keys.Slot(key)
}

// patternIsLocal reports whether the keys that a BY or GET pattern names are on this node.
func patternIsLocal(c *command.Ctx, pattern []byte) bool {
	view := c.Node.View()
	return !view.Enabled() || sameSlot(pattern, c.Args[1]) || view.CrossSlot() && view.OwnsAllSlots()
}

func sortCommand(c *command.Ctx)  { sort(c, true) }
func sortReadOnly(c *command.Ctx) { sort(c, false) }

func sort(c *command.Ctx, mayStore bool) {
	s, ok := parseSort(c, mayStore)
	if !ok {
		return
	}
	elements, typ, err := sortElements(c, &s)
	if err = cmp.Or(err, c.Txn.Err()); err != nil {
		c.Fail(err)
		return
	}
	from, to := 0, len(elements)
	if !s.unsorted || typ == keys.TypeSet {
		from, to = s.limits(len(elements))
	}
	if !s.unsorted {
		sortable, err := loadSortKeys(c, &s, elements)
		if err != nil {
			c.Fail(err)
			return
		}
		if !sortable {
			c.Out.Error(errSortScore)
			return
		}
		s.sort(elements, to)
	}
	elements = elements[from:to]
	if s.store != nil {
		sortStore(c, &s, elements)
		return
	}
	begin := len(c.Out.Buf)
	c.Out.Array(len(elements) * max(len(s.get), 1))
	for i := range elements {
		if len(s.get) == 0 {
			c.Out.Bulk(elements[i].element)
		}
		for _, pattern := range s.get {
			v, found, err := byPattern(c, pattern, elements[i].element)
			switch {
			case err != nil:
				c.FailAtOnError(begin, err)
				return
			case found:
				c.Out.Bulk(v)
			default:
				c.Out.Null()
			}
		}
	}
}

// parseSort parses the request, or replies with an error.
func parseSort(c *command.Ctx, mayStore bool) (s sortRequest, ok bool) {
	s.count = -1
	for i := 2; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "asc"):
			s.desc = false
		case c.ArgIs(i, "desc"):
			s.desc = true
		case c.ArgIs(i, "alpha"):
			s.alpha = true
		case c.ArgIs(i, "limit") && more >= 2:
			if s.offset, ok = c.IntArg(i + 1); !ok {
				return s, false
			}
			if s.count, ok = c.IntArg(i + 2); !ok {
				return s, false
			}
			i += 2
		case mayStore && c.ArgIs(i, "store") && more >= 1:
			s.store = c.Args[i+1]
			i++
		case c.ArgIs(i, "by") && more >= 1:
			i++
			s.by = c.Args[i]
			if !isPattern(s.by) {
				s.unsorted = true
			} else if !patternIsLocal(c, s.by) {
				denyPattern(c, "BY")
				return s, false
			} else if !c.MayReadPattern(c.Args[i]) {
				c.Out.Error("ERR BY option of SORT denied due to insufficient ACL permissions.")
				return s, false
			}
		case c.ArgIs(i, "get") && more >= 1:
			i++
			if !patternIsLocal(c, c.Args[i]) {
				denyPattern(c, "GET")
				return s, false
			}
			if !c.MayReadPattern(c.Args[i]) {
				c.Out.Error("ERR GET option of SORT denied due to insufficient ACL permissions.")
				return s, false
			}
			s.get = append(s.get, c.Args[i])
		default:
			c.SyntaxError()
			return s, false
		}
	}
	return s, true
}

// limits returns the range [from, to) that LIMIT selects from n elements.
func (s *sortRequest) limits(n int) (from, to int) {
	start := min(max(s.offset, 0), int64(n))
	if s.count < 0 {
		return int(start), n
	}
	return int(start), int(min(start+min(s.count, int64(n)), int64(n)))
}

// sortElements reads the elements to sort. For a list or sorted set that keeps its order, it reads
// only the range that LIMIT selects.
func sortElements(c *command.Ctx, s *sortRequest) (elements []sortItem, typ keys.Type, err error) {
	k := c.Key(1)
	rec, found, err := c.Txn.Get(k)
	c.CountLookup(1, found)
	if err != nil || !found {
		return nil, keys.TypeNone, err
	}
	var block []byte // shared backing array for the copies
	reserve := func(n int) error {
		err := c.Txn.Charge(n * sortItemBytes)
		if err == nil {
			elements = make([]sortItem, 0, n)
		}
		return err
	}
	keep := func(e []byte) bool {
		if cap(block)-len(block) < len(e) {
			size := max(len(e), min(2*cap(block), 64<<10), 256)
			if c.Txn.Charge(size) != nil {
				return false
			}
			block = make([]byte, 0, size)
		}
		at := len(block)
		block = append(block, e...)
		elements = append(elements, sortItem{element: block[at:len(block):len(block)]})
		return true
	}
	switch rec.Type {
	case keys.TypeList:
		l, err := types.OpenList(c.Txn, k)
		if err != nil {
			return nil, rec.Type, err
		}
		from, to := 0, int(l.Len())
		reverse := s.unsorted && s.desc
		if s.unsorted {
			if from, to = s.limits(to); reverse {
				from, to = int(l.Len())-to, int(l.Len())-from
			}
		}
		if err = reserve(to - from); err == nil && from < to {
			err = l.Each(int64(from), int64(to-from), reverse, keep)
		}
		return elements, rec.Type, err
	case keys.TypeSet:
		// A stored result, or one that a script sees, must depend only on the set's contents.
		if s.unsorted && (s.store != nil || c.InScript()) {
			s.unsorted, s.alpha, s.by = false, true, nil
		}
		set, err := types.OpenSet(c.Txn, k)
		if err != nil {
			return nil, rec.Type, err
		}
		to := int(set.Len())
		if s.unsorted {
			_, to = s.limits(to)
		}
		if err = reserve(to); err == nil {
			err = set.Each(func(e []byte) bool { return keep(e) && len(elements) < to })
		}
		return elements, rec.Type, err
	case keys.TypeZSet:
		z, err := types.OpenZSet(c.Txn, k)
		if err != nil {
			return nil, rec.Type, err
		}
		from, to := 0, int(z.Len())
		if s.unsorted {
			from, to = s.limits(to)
		}
		if err = reserve(to - from); err == nil && from < to {
			err = z.Walk(types.Span{}, s.unsorted && s.desc, int64(from), int64(to-from), func(e types.Scored) bool { return keep(e.Member) })
		}
		return elements, rec.Type, err
	}
	return nil, rec.Type, types.ErrWrongType
}

// loadSortKeys sets the sort key of each element. sortable is false if a key is not a valid number.
func loadSortKeys(c *command.Ctx, s *sortRequest, elements []sortItem) (sortable bool, err error) {
	sortable = true
	emptyIsZero := !c.Follows(config.Redis88)
	for i := range elements {
		e := &elements[i]
		e.at = i
		text, found := e.element, true
		if s.by != nil {
			if text, found, err = byPattern(c, s.by, e.element); err != nil {
				return false, err
			}
		}
		switch {
		case !found:
		case s.alpha:
			if s.by != nil && c.Txn.Charge(len(text)) != nil {
				return false, c.Txn.Err()
			}
			if e.text = text; text == nil {
				e.text = []byte{}
			}
		default:
			var ok bool
			e.score, ok = types.ParseWeight(text)
			sortable = sortable && ok && (emptyIsZero || len(text) > 0 && text[0] != 0)
		}
	}
	return sortable, nil
}

// sort moves the first n elements of the result, in order, to the front. If n is small, it makes a
// single pass over the elements and sorts at most 2n at a time.
func (s *sortRequest) sort(elements []sortItem, n int) {
	compare := func(a, b sortItem) int {
		order := s.compare(&a, &b)
		if s.desc {
			order = -order
		}
		return cmp.Or(order, a.at-b.at)
	}
	if 2*n >= len(elements) {
		slices.SortFunc(elements, compare)
		return
	}
	kept, sorted := 0, false // candidates at the front; whether the first n are sorted
	for _, e := range elements {
		if n == 0 || sorted && compare(e, elements[n-1]) > 0 {
			continue
		}
		elements[kept] = e
		if kept++; kept == 2*n {
			slices.SortFunc(elements[:kept], compare)
			kept, sorted = n, true
		}
	}
	slices.SortFunc(elements[:kept], compare)
}

// compare orders elements as Redis does in the C locale. Without STORE, Redis compares them as C
// strings.
func (s *sortRequest) compare(a, b *sortItem) int {
	switch {
	case !s.alpha:
		if order := cmp.Compare(a.score, b.score); order != 0 {
			return order
		}
		return bytes.Compare(a.element, b.element)
	case a.text == nil || b.text == nil:
		return cmp.Compare(boolInt(a.text != nil), boolInt(b.text != nil))
	case s.store != nil:
		return bytes.Compare(a.text, b.text)
	}
	return bytes.Compare(resp.CString(a.text), resp.CString(b.text))
}

func boolInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// byPattern resolves a BY or GET pattern for an element (Redis: lookupKeyByPattern). "#" is the
// element itself. Otherwise the element replaces the first '*' to form the name of a string key, or
// of a hash if "->" and a field name follow.
func byPattern(c *command.Ctx, pattern, element []byte) (value []byte, found bool, err error) {
	if string(resp.CString(pattern)) == "#" {
		return element, true, nil
	}
	star := bytes.IndexByte(resp.CString(pattern), '*')
	if star < 0 {
		return nil, false, nil
	}
	rest, field := pattern[star+1:], []byte(nil)
	if arrow := bytes.Index(resp.CString(rest), []byte("->")); arrow >= 0 && arrow+2 < len(resp.CString(rest)) {
		rest, field = rest[:arrow], rest[arrow+2:]
	}
	k := c.KeyNamed(slices.Concat(pattern[:star], element, rest))
	if field != nil {
		h, err := types.OpenHash(c.Txn, k)
		if err != nil {
			return nil, false, ignoreWrongType(err)
		}
		c.CountKeyLookup(k.Name, h.Exists())
		return h.Get(field)
	}
	str, err := types.OpenString(c.Txn, k)
	if err == nil {
		c.CountKeyLookup(k.Name, str.Exists())
	}
	if err != nil || !str.Exists() {
		return nil, false, ignoreWrongType(err)
	}
	value, err = str.Bytes()
	if value == nil {
		value = []byte{}
	}
	return value, true, err
}

// ignoreWrongType treats a key of another type as missing.
func ignoreWrongType(err error) error {
	if errors.Is(err, types.ErrWrongType) {
		return nil
	}
	return err
}

// sortStore stores the result as a list.
func sortStore(c *command.Ctx, s *sortRequest, elements []sortItem) {
	count := len(elements) * max(len(s.get), 1)
	if err := c.Txn.Charge(count * types.ElementOverhead / 4); err != nil {
		c.Fail(err)
		return
	}
	values := make([][]byte, 0, count)
	for i := range elements {
		if len(s.get) == 0 {
			values = append(values, elements[i].element)
		}
		for _, pattern := range s.get {
			v, _, err := byPattern(c, pattern, elements[i].element)
			if err = cmp.Or(err, c.Txn.Charge(len(v))); err != nil {
				c.Fail(err)
				return
			}
			values = append(values, v)
		}
	}
	to := c.KeyNamed(s.store)
	old := c.Peek(to, command.ReplaceEvents)
	var err error
	if len(values) > 0 {
		l := types.NewList(c.Txn, to)
		err = l.Push(types.Right, values...)
	} else {
		_, err = c.Txn.Delete(to)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	c.EmitStored(keys.TypeList, "sortstore", to, int64(len(values)), old)
	c.Out.Int(int64(len(values)))
}
