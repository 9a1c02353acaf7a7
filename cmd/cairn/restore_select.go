package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/replication/backup/repo"
	"github.com/cairndb/cairn/server/glob"
)

// intoOptions are the flags of a restore into a running node or cluster.
type intoOptions struct {
	Into     string   `help:"Copy keys into this running node or cluster. DIR is then the scratch directory." placeholder:"HOST:PORT" group:"Into a running cluster"`
	Key      []string `help:"Restore this key. Repeatable." sep:"none" allowempty:"" placeholder:"NAME" group:"Into a running cluster"`
	Match    []string `help:"Restore the keys that match this glob pattern. Repeatable." sep:"none" placeholder:"PATTERN" group:"Into a running cluster"`
	DB       []int    `name:"db" help:"Restore only this database. Repeatable." placeholder:"N" group:"Into a running cluster"`
	Prefix   string   `help:"Prepend this text to the names of the restored keys." xor:"where" placeholder:"TEXT" group:"Into a running cluster"`
	Replace  bool     `help:"Overwrite the current keys." xor:"where" group:"Into a running cluster"`
	Exact    bool     `help:"With --replace, also delete selected keys that are not in the backup." group:"Into a running cluster"`
	Yes      bool     `short:"y" help:"Do not ask for confirmation at a terminal." group:"Into a running cluster"`
	Password string   `env:"CAIRN_PASSWORD,REDISCLI_AUTH" help:"The password for --into." group:"Into a running cluster"`
}

func (o *intoOptions) check() error {
	switch {
	case o.Into == "" && (len(o.Key)+len(o.Match)+len(o.DB) > 0 || o.Prefix != "" || o.Replace || o.Exact):
		return errors.New("--key, --match, --db, --prefix, --replace and --exact need --into")
	case o.Into != "" && o.Prefix == "" && !o.Replace:
		return errors.New("--into needs --prefix, to restore keys under new names, or --replace, to overwrite the current keys")
	case o.Exact && !o.Replace:
		return errors.New("--exact needs --replace")
	}
	for _, db := range o.DB {
		if db < 0 || db >= engine.MaxDatabases {
			return fmt.Errorf("--db %d: a database number is from 0 to %d", db, engine.MaxDatabases-1)
		}
	}
	return nil
}

// selection is the set of keys that a restore applies to. A key is selected if it is named or
// matches a pattern, and is in one of the databases and slots. An absent filter selects everything.
type selection struct {
	names     []string // sorted and distinct
	patterns  []string
	databases []int
	slots     *slotmap.Set
}

func (o *intoOptions) selection(slots *slotmap.Set) *selection {
	names := slices.Compact(slices.Sorted(slices.Values(o.Key)))
	return &selection{names: names, patterns: o.Match, databases: o.DB, slots: slots}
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
	if !s.hasDatabase(db) || !s.hasSlotOf(name) {
		return false
	}
	return len(s.names)+len(s.patterns) == 0 || s.isNamed(name) || slices.ContainsFunc(s.patterns, func(p string) bool {
		return p == "*" || glob.Match([]byte(p), []byte(name), false) // as in KEYS, * includes the empty name
	})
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
		text += ", in slots " + shortened(repo.FormatSlots(s.slots), 60)
	}
	return text
}

// quotedList formats the first few of a list of key names, which may be long or binary.
func quotedList(names []string) string {
	const maxNames, maxLength = 10, 100
	var quoted []string
	for _, name := range names[:min(len(names), maxNames)] {
		quoted = append(quoted, fmt.Sprintf("%q", shortened(name, maxLength)))
	}
	if more := len(names) - maxNames; more > 0 {
		quoted = append(quoted, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(quoted, ", ")
}
