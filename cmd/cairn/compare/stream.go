package compare

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
)

// streamAttributes are the fields of XINFO STREAM that are compared if both servers report them.
// The others describe the storage layout or repeat the entries.
var streamAttributes = []string{
	"last-generated-id", "max-deleted-entry-id", "entries-added", "idmp-duration", "idmp-maxsize",
}

// groupAttributes omits entries-read and lag: they are estimates that differ between versions, and
// between a Redis primary and its own replica.
var groupAttributes = []string{"last-delivered-id", "pending"}

func (p *probe) compareStream(length [2]int64) *finding {
	if length[src] != length[dst] {
		return differ(Value, "length", length[src], length[dst])
	}
	info, f := p.both(command{"XINFO", "STREAM", p.key}, command{"XINFO", "GROUPS", p.key})
	if f != nil {
		return f
	}
	streams := [2]record{parseRecord(info[src][0]), parseRecord(info[dst][0])}
	if f := compareAttributes("", streamAttributes, streams); f != nil {
		return f
	}
	groups := [2]map[string]record{recordsByName(info[src][1]), recordsByName(info[dst][1])}
	if f := compareNames("consumer group ", groups); f != nil {
		return f
	}
	if len(groups[src]) > 0 && p.opts.OnGroups != nil {
		p.opts.OnGroups(p.key)
	}
	if !p.opts.SkipEntries {
		read := func(start, count string) command { return command{"XRANGE", p.key, start, "+", "COUNT", count} }
		if f := p.compareByID("entry", length[src], read, compareEntries); f != nil {
			return f
		}
	}
	for _, name := range slices.Sorted(maps.Keys(groups[src])) {
		if f := p.compareGroup(name, [2]record{groups[src][name], groups[dst][name]}); f != nil {
			return f
		}
	}
	return nil
}

func compareEntries(a, b []wire.Value) *finding {
	if slices.EqualFunc(a[1].Elems, b[1].Elems, wire.Value.Equal) {
		return nil
	}
	x, y := a[1].Strings(), b[1].Strings()
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			subject := "name of field " + strconv.Itoa(i/2)
			if i%2 == 1 {
				subject = "field " + excerpt(x[i-1])
			}
			return differ(Value, subject, excerpt(x[i]), excerpt(y[i]))
		}
	}
	return differ(Value, "number of fields", len(x)/2, len(y)/2)
}

func (p *probe) compareGroup(name string, groups [2]record) *finding {
	prefix := "consumer group " + excerpt(name) + ": "
	if f := compareAttributes(prefix, groupAttributes, groups); f != nil {
		return f
	}
	// With IgnoreUnreplicated, only consumers with pending entries matter, and the comparison of
	// those entries covers them.
	if !p.opts.IgnoreUnreplicated {
		replies, f := p.both(command{"XINFO", "CONSUMERS", p.key, name})
		if f != nil {
			return f
		}
		consumers := [2]map[string]record{recordsByName(replies[src][0]), recordsByName(replies[dst][0])}
		if f := compareNames(prefix+"consumer ", consumers); f != nil {
			return f
		}
	}
	pending, _ := strconv.ParseInt(groups[src]["pending"], 10, 64)
	p.resize(elementOverhead, pending)
	read := func(start, count string) command { return command{"XPENDING", p.key, name, start, "+", count} }
	return p.compareByID(prefix+"pending entry", pending, read, func(a, b []wire.Value) *finding {
		// The idle time, at index 2, depends on the clock and is not compared.
		const consumer, deliveries = 1, 3
		switch {
		case len(a) <= deliveries || len(b) <= deliveries:
			return &finding{Unverified, "XPENDING: unexpected reply"}
		case a[consumer].Text != b[consumer].Text:
			return differ(Value, "consumer", excerpt(a[consumer].Text), excerpt(b[consumer].Text))
		case a[deliveries].Int() != b[deliveries].Int() && !p.opts.IgnoreUnreplicated:
			return differ(Value, "delivery count", a[deliveries].Int(), b[deliveries].Int())
		}
		return nil
	})
}

// compareByID compares total items that are ordered by stream ID. Each item is an array of at
// least two values, of which the first is the ID.
func (p *probe) compareByID(
	noun string, total int64, read func(start, count string) command, compare func(a, b []wire.Value) *finding,
) *finding {
	for n, start := 0, "-"; total > 0 && p.wantsPage(n); n++ {
		a, b, page, f := p.readBoth(func(count int) command { return read(start, itoa(min(int64(count), total))) })
		if f != nil {
			return f
		}
		count := int(min(int64(page), total))
		if len(a) != count || len(b) != count {
			return &finding{Unverified, noun + ": the server returned fewer than it had counted"}
		}
		for i := range a {
			x, y := a[i].Elems, b[i].Elems
			if len(x) < 2 || len(y) < 2 {
				return &finding{Unverified, noun + ": unexpected reply"}
			}
			if x[0].Text != y[0].Text {
				return differ(Value, noun+" ID", escape(x[0].Text), escape(y[0].Text))
			}
			if f := compare(x, y); f != nil {
				f.detail = noun + " " + escape(x[0].Text) + ": " + f.detail
				return f
			}
		}
		start, total = successor(a[count-1].Elems[0].Text), total-int64(count)
	}
	return nil
}

// successor returns the next stream ID. Redis before 6.2 has no exclusive ranges.
func successor(id string) string {
	var ms, seq uint64
	_, _ = fmt.Sscanf(id, "%d-%d", &ms, &seq) // both servers returned this ID
	if seq++; seq == 0 {
		ms++
	}
	return fmt.Sprintf("%d-%d", ms, seq)
}

// record holds the scalar fields of a reply that alternates names and values.
type record map[string]string

func parseRecord(v wire.Value) record {
	r := record{}
	for i := 0; i+1 < len(v.Elems); i += 2 {
		r[v.Elems[i].Text] = v.Elems[i+1].Text
	}
	return r
}

func recordsByName(v wire.Value) map[string]record {
	records := make(map[string]record, len(v.Elems))
	for _, e := range v.Elems {
		r := parseRecord(e)
		records[r["name"]] = r
	}
	return records
}

func compareAttributes(prefix string, names []string, records [2]record) *finding {
	for _, name := range names {
		a, inSource := records[src][name]
		b, inTarget := records[dst][name]
		if inSource && inTarget && a != b {
			return differ(Value, prefix+name, escape(a), escape(b))
		}
	}
	return nil
}

func compareNames(prefix string, records [2]map[string]record) *finding {
	for side := range records {
		for _, name := range slices.Sorted(maps.Keys(records[side])) {
			if _, ok := records[1-side][name]; !ok {
				return &finding{Value, prefix + excerpt(name) + " only in the " + roles[side]}
			}
		}
	}
	return nil
}
