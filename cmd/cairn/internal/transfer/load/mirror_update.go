package load

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
)

// updateBuilder converts an update of the feed to commands. They can be repeated, except for those
// of a list, which depend on the indexes that the target has.
type updateBuilder struct {
	*record.Update
	key      string // on the target
	commands [][]string
	features
}

// features describes the commands that a target has.
type features struct {
	expiringMembers bool // SPERSIST
	releases        bool // XNACK
}

func (b *updateBuilder) add(name string, args ...string) {
	b.commands = append(b.commands, slices.Concat([]string{name, b.key}, args))
}

// addEach adds as many commands as it takes to pass all items.
func (b *updateBuilder) addEach(items []string, name string, leading ...string) {
	for chunk := range slices.Chunk(items, maxItems) {
		b.add(name, slices.Concat(leading, chunk)...)
	}
}

// maxItems limits the elements of one command.
const maxItems = 1024

func decimal[N int | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// withExpiry returns all commands. The expiry is set before TYPE checks that the key exists. It is
// set again at the end, because the edits may have recreated a key that has expired since.
func (b *updateBuilder) withExpiry() [][]string {
	check := []string{"TYPE", b.key}
	if b.ExpireAt == 0 {
		return slices.Concat([][]string{{"PERSIST", b.key}, check}, b.commands)
	}
	expire := []string{"PEXPIREAT", b.key, decimal(b.ExpireAt)}
	if len(b.commands) == 0 {
		return [][]string{expire, check}
	}
	return slices.Concat([][]string{expire, check}, b.commands, [][]string{expire})
}

func (b *updateBuilder) editString() {
	end := int64(0)
	for _, e := range b.Elements {
		b.add("SETRANGE", e.Name, e.Value)
		end = max(end, indexOf(e)+int64(len(e.Value)))
	}
	if end < b.Length { // extends the string, and changes no byte
		b.add("BITFIELD", "INCRBY", "u8", "#"+decimal(b.Length-1), "0")
	}
}

// indexOf returns the offset or the index of an element, which package changes has validated.
func indexOf(e record.Element) int64 {
	n, _ := strconv.ParseInt(e.Name, 10, 64)
	return n
}

var removalCommands = map[string]string{record.TypeHash: "HDEL", record.TypeSet: "SREM", record.TypeZSet: "ZREM"}

// editCollection removes elements last, so that the key does not become empty in between.
func (b *updateBuilder) editCollection() {
	if b.Type == record.TypeSet && b.expiringMembers { // unlike HSET, SADD keeps an expiry
		for chunk := range slices.Chunk(b.Elements, maxItems) {
			args := []string{"MEMBERS", decimal(len(chunk))}
			for _, e := range chunk {
				args = append(args, e.Name)
			}
			b.add("SPERSIST", args...)
		}
	}
	w := valueWriter{yield: func(args []string) error {
		b.commands = append(b.commands, args)
		return nil
	}}
	_ = w.elements(&record.Record{Key: b.key, Type: b.Type, Elements: b.Elements}) // only yield can fail
	b.addEach(b.Removed, removalCommands[b.Type])
}

// indexRange is the indexes of a list from first up to, but excluding, end.
type indexRange struct{ first, end int64 }

// editList updates have, and reports false if the list would be empty or have a gap.
func (b *updateBuilder) editList(have *indexRange, head int64) bool {
	elements := slices.SortedFunc(slices.Values(b.Elements), func(a, b record.Element) int { return cmp.Compare(indexOf(a), indexOf(b)) })
	kept := indexRange{max(have.first, head), min(have.end, head+b.Length)}
	replaced := kept.first >= kept.end
	switch {
	case replaced && len(elements) == 0:
		return false
	case replaced:
		kept = indexRange{indexOf(elements[0]), indexOf(elements[0])}
	case kept != *have:
		b.add("LTRIM", decimal(kept.first-have.first), decimal(kept.end-have.first-1))
	}
	var before, after []string
	for _, e := range elements {
		switch i := indexOf(e); {
		case i < kept.first:
			before = append(before, e.Value)
		case i < kept.end:
			b.add("LSET", decimal(i-kept.first), e.Value)
		default:
			after = append(after, e.Value)
		}
	}
	now := indexRange{kept.first - int64(len(before)), kept.end + int64(len(after))}
	if len(before) > 0 && indexOf(elements[0]) != now.first || len(after) > 0 && indexOf(elements[len(elements)-1]) != now.end-1 {
		return false
	}
	slices.Reverse(before)
	b.addEach(before, "LPUSH")
	if b.addEach(after, "RPUSH"); replaced {
		b.add("LTRIM", decimal(have.end-have.first), "-1")
	}
	*have = now
	return true
}

// editStream reports false if the stream must be copied again. A last ID that is ahead of the
// entries would make the target reject them, so it is set only if it cannot be.
func (b *updateBuilder) editStream(exact bool) bool {
	s := b.Stream
	if s == nil || b.OmitsIdempotency {
		return false
	}
	settled := exact || len(b.Entries) > 0 && b.Entries[len(b.Entries)-1].ID == s.LastID.String()
	if !settled && (b.Length == 0 || s.LastID == s.MaxDeletedID) { // no later update need have the last entry
		return false
	}
	for _, e := range b.Entries {
		b.add("XADD", slices.Concat([]string{"NOMKSTREAM", e.ID}, e.Fields)...)
	}
	for i := range b.GroupUpdates {
		b.editGroup(&b.GroupUpdates[i])
	}
	if b.addEach(b.Removed, "XDEL"); b.Length == 0 {
		b.add("XTRIM", "MAXLEN", "0")
	} else {
		b.add("XTRIM", "MINID", b.FirstID.String())
	}
	if settled {
		b.add("XSETID", s.LastID.String(), "ENTRIESADDED", strconv.FormatUint(s.EntriesAdded, 10), "MAXDELETEDID", s.MaxDeletedID.String())
	}
	for _, g := range b.GroupUpdates { // a server limits ENTRIESREAD to the entries that were added
		b.addToGroup("SETID", g.Name, g.LastID.String(), "ENTRIESREAD", decimal(g.EntriesRead))
	}
	return true
}

func (b *updateBuilder) addToGroup(subcommand, group string, args ...string) {
	b.commands = append(b.commands, slices.Concat([]string{"XGROUP", subcommand, b.key, group}, args))
}

func (b *updateBuilder) editGroup(g *record.GroupUpdate) {
	b.addToGroup("CREATE", g.Name, "0")
	for _, name := range g.RemovedConsumers {
		b.addToGroup("DELCONSUMER", g.Name, name)
	}
	b.addEach(g.Acknowledged, "XACK", g.Name)
	for _, c := range g.Consumers {
		if c.Name == "" && c.Seen == 0 && b.releases { // see types.Consumer.IsPlaceholder
			for _, p := range slices.SortedStableFunc(slices.Values(c.Pending), func(a, b record.Pending) int { return cmp.Compare(a.Delivered, b.Delivered) }) {
				b.add("XNACK", g.Name, "FAIL", "IDS", "1", p.ID.String(), "RETRYCOUNT", strconv.FormatUint(p.Deliveries, 10), "FORCE")
			}
			continue
		}
		b.addToGroup("CREATECONSUMER", g.Name, c.Name)
		for _, p := range c.Pending {
			b.add("XCLAIM", g.Name, c.Name, "0", p.ID.String(), "TIME", decimal(p.Delivered),
				"RETRYCOUNT", strconv.FormatUint(p.Deliveries, 10), "FORCE", "JUSTID")
		}
	}
}
