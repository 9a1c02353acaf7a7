package restore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/glob"
)

// selection is the set of keys that a restore applies to. A key is selected if it is named or
// matches a pattern, and is in one of the databases and slots. An absent filter selects everything.
type selection struct {
	names     []string // sorted and distinct
	patterns  []string
	databases []int
	slots     *slotmap.Set
}

func (o *IntoOptions) selection(slots *slotmap.Set) *selection {
	names := slices.Compact(slices.Sorted(slices.Values(o.Keys)))
	return &selection{names: names, patterns: o.Patterns, databases: o.Databases, slots: slots}
}

// unfiltered reports whether the user gave no filter at all.
func (s *selection) unfiltered() bool {
	return len(s.names)+len(s.patterns)+len(s.databases) == 0 && s.slots == nil
}

// namesOnly reports whether the user named every selected key.
func (s *selection) namesOnly() bool { return len(s.names) > 0 && len(s.patterns) == 0 }

func (s *selection) hasDatabase(db int) bool {
	return len(s.databases) == 0 || slices.Contains(s.databases, db)
}

func (s *selection) hasSlotOf(name string) bool {
	return s.slots == nil || s.slots.Has(keys.Slot([]byte(name)))
}

func (s *selection) isNamed(name string) bool {
	_, found := slices.BinarySearch(s.names, name)
	return found
}

func (s *selection) has(db int, name string) bool {
	if !s.hasDatabase(db) || !s.hasSlotOf(name) || keys.IsStaging(name) {
		return false
	}
	return len(s.names)+len(s.patterns) == 0 || s.isNamed(name) || slices.ContainsFunc(s.patterns, func(p string) bool {
		return p == "*" || glob.Match([]byte(p), []byte(name), false) // as in KEYS, * includes the empty name
	})
}

// auditNames describes the selection for the audit log. The filters come first, because the log
// truncates a long list.
func (s *selection) auditNames() (names []string) {
	if len(s.databases) > 0 {
		names = append(names, fmt.Sprint("db=", s.databases))
	}
	if s.slots != nil {
		names = append(names, fmt.Sprint("slots=", s.slots.Ranges()))
	}
	if len(s.patterns)+len(s.names) == 0 {
		return append(names, "*")
	}
	return slices.Concat(names, s.patterns, s.names)
}

// String describes the selection for the plan.
func (s *selection) String() string {
	var alternatives []string
	if len(s.names) > 0 {
		alternatives = append(alternatives, "named "+quotedList(s.names))
	}
	if len(s.patterns) > 0 {
		alternatives = append(alternatives, "matching "+quotedList(s.patterns))
	}
	text := "ALL keys"
	if len(alternatives) > 0 {
		text = "keys " + strings.Join(alternatives, " or ")
	}
	if len(s.databases) == 0 {
		text += ", in every database"
	} else {
		text += ", in database " + strings.Trim(fmt.Sprint(s.databases), "[]")
	}
	if s.slots != nil {
		text += ", in slots " + human.Shorten(repo.FormatSlots(s.slots), 60)
	}
	return text
}

// quotedList formats the first few of a list of key names, which may be long or binary.
func quotedList(names []string) string {
	const maxNames, maxLength = 10, 100
	var quoted []string
	for _, name := range names[:min(len(names), maxNames)] {
		quoted = append(quoted, fmt.Sprintf("%q", human.Shorten(name, maxLength)))
	}
	if more := len(names) - maxNames; more > 0 {
		quoted = append(quoted, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(quoted, ", ")
}
