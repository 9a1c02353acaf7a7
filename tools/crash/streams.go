package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
)

// stream models a stream and its consumer group. Entries have IDs of the form n-1 and are stored as
// lines "n-1 value". If the consumer group exists, the first line is "group", followed by the last
// delivered entry and the pending entries.
type stream struct {
	entries []string
	grouped bool
	last    int
	pending []int
}

func parseStream(text string) (s stream) {
	s.entries = lines(text)
	if len(s.entries) == 0 || !strings.HasPrefix(s.entries[0], "group ") {
		return s
	}
	words := strings.Fields(s.entries[0])
	s.grouped, s.entries = true, s.entries[1:]
	s.last, _ = strconv.Atoi(words[1])
	for _, id := range words[2:] {
		s.pending = append(s.pending, number(id))
	}
	return s
}

func (s stream) String() string {
	all := s.entries
	if s.grouped {
		group := fmt.Sprintln("group", s.last, strings.Trim(fmt.Sprint(s.pending), "[]"))
		all = append([]string{strings.TrimSpace(group)}, all...)
	}
	return strings.Join(all, "\n")
}

// number returns n for an ID n-1 or an entry's line.
func number(id string) int {
	n, _, _ := strings.Cut(id, "-")
	i, _ := strconv.Atoi(n)
	return i
}

// onStream returns an operation that modifies a stream if it exists.
func onStream(k string, command []string, change func(s *stream) (reply string)) operation {
	return operation{[][]string{command}, func(m map[string]string) string {
		text, exists := m[k]
		s := parseStream(text)
		reply := change(&s)
		if exists {
			m[k] = s.String()
		}
		return reply
	}}
}

// streamOperation returns an operation that adds an entry, trims the oldest entries, delivers
// entries to the consumer group or acknowledges one. Each new ID exceeds all IDs that this worker
// has used.
func (w *worker) streamOperation(k string, maxLen int, remove bool) operation {
	if w.rng.IntN(2) == 0 {
		return w.groupOperation(k)
	}
	if remove {
		n := w.rng.IntN(maxLen)
		return onStream(k, []string{"XTRIM", k, "MAXLEN", strconv.Itoa(n)}, func(s *stream) string {
			s.entries = s.entries[max(0, len(s.entries)-n):]
			return ""
		})
	}
	w.ids++
	n, v := w.ids, strconv.Itoa(w.rng.IntN(1e6))
	id := fmt.Sprintf("%d-1", n)
	recent := append(w.added[k], n)
	w.added[k] = recent[max(0, len(recent)-maxLen):]
	return operation{[][]string{{"XADD", k, id, "v", v}}, func(m map[string]string) string {
		s := parseStream(m[k])
		s.entries = append(s.entries, id+" "+v)
		m[k] = s.String()
		return `$"` + id + `"`
	}}
}

func (w *worker) groupOperation(k string) operation {
	recent := w.added[k]
	switch n := w.rng.IntN(10); {
	case n == 0:
		return operation{[][]string{{"XGROUP", "CREATE", k, "g", "0", "MKSTREAM"}}, func(m map[string]string) string {
			s := parseStream(m[k])
			s.grouped = true
			m[k] = s.String()
			return ""
		}}
	case n < 5 && len(recent) > 0:
		id := recent[w.rng.IntN(len(recent))]
		return onStream(k, []string{"XACK", k, "g", fmt.Sprintf("%d-1", id)}, func(s *stream) string {
			at := slices.Index(s.pending, id)
			if at < 0 {
				return ":0"
			}
			s.pending = slices.Delete(s.pending, at, at+1)
			return ":1"
		})
	}
	count := 1 + w.rng.IntN(10)
	return onStream(k, []string{"XREADGROUP", "GROUP", "g", "c", "COUNT", strconv.Itoa(count), "STREAMS", k, ">"}, func(s *stream) string {
		delivered := 0
		for _, e := range s.entries {
			if n := number(e); s.grouped && n > s.last && delivered < count {
				s.last = n
				s.pending = append(s.pending, n)
				delivered++
			}
		}
		return ""
	})
}

// readGroup adds the stored state of a stream's consumer group to the text of its entries.
func readGroup(c *wire.Conn, k, text string) (string, error) {
	groups, err := c.Must("XINFO", "GROUPS", k)
	if err != nil || len(groups.Elems) == 0 {
		return text, err
	}
	s := stream{entries: lines(text), grouped: true}
	fields := groups.Elems[0].Strings()
	s.last = number(fields[slices.Index(fields, "last-delivered-id")+1])
	pending, err := c.Must("XPENDING", k, "g", "-", "+", "1000000")
	for _, e := range pending.Elems {
		s.pending = append(s.pending, number(e.Elems[0].Text))
	}
	return s.String(), err
}
