// Package indexdef reads the definitions of search indexes, which are not keys, so that tools can
// copy them: from an RDB file (rdb.go), a running server (live.go) or a store (store.go).
package indexdef

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/engine/search/schema"
)

// Definition describes an index.
type Definition struct {
	DB       int
	Name     string
	Args     []string // the arguments that follow the name in FT.CREATE
	Aliases  []string
	Synonyms map[string][]string // terms by group

	// Omitted describes the parts of the source's definition that Args lacks, because Cairn does not
	// support them.
	Omitted []string
	// Err is set if only the name could be read.
	Err error
}

// Create is the form of FT.CREATE that Redis writes to its log and its replicas.
const Create = "FT._CREATEIFNX"

// Commands returns the commands that define the index in the selected database. The first is a
// Create.
func (d *Definition) Commands() [][]string {
	commands := [][]string{append([]string{Create, d.Name}, d.Args...)}
	for _, group := range slices.Sorted(maps.Keys(d.Synonyms)) {
		commands = append(commands, append([]string{"FT.SYNUPDATE", d.Name, group}, d.Synonyms[group]...))
	}
	for _, alias := range d.Aliases {
		commands = append(commands, []string{"FT.ALIASUPDATE", alias, d.Name})
	}
	return commands
}

// Script returns the commands that create indexes, one per line, for cairn load or redis-cli. It
// skips the indexes that could not be read. The commands fail for an index or alias that exists.
func Script(all []Definition) string {
	var text strings.Builder
	selected := 0
	for i := range all {
		d := &all[i]
		if d.Err != nil {
			continue
		}
		if d.DB != selected {
			fmt.Fprintf(&text, "SELECT %d\n", d.DB)
			selected = d.DB
		}
		commands := d.Commands()
		commands[0][0] = "FT.CREATE"
		for _, args := range commands {
			if args[0] == "FT.ALIASUPDATE" {
				args[0] = "FT.ALIASADD"
			}
			for j := range args {
				args[j] = human.Word(args[j])
			}
			text.WriteString(strings.Join(args, " ") + "\n")
		}
	}
	return text.String()
}

// Loss describes the parts of the source's index that a copy lacks, or returns "".
func (d *Definition) Loss() string {
	switch {
	case d.Err != nil:
		return fmt.Sprintf("%s is left out: %v", d, d.Err)
	case len(d.Omitted) > 0:
		return fmt.Sprintf("%s is copied without what Cairn does not support: %s", d, strings.Join(d.Omitted, ", "))
	}
	return ""
}

// String names the index in a message.
func (d *Definition) String() string {
	if d.DB != 0 {
		return fmt.Sprintf("search index %.100q of database %d", d.Name, d.DB)
	}
	return fmt.Sprintf("search index %.100q", d.Name)
}

// Names returns the names of indexes, quoted and separated by commas.
func Names(all []Definition) string {
	names := make([]string, len(all))
	for i := range all {
		if names[i] = fmt.Sprintf("%.100q", all[i].Name); all[i].DB != 0 {
			names[i] += fmt.Sprintf(" (database %d)", all[i].DB)
		}
	}
	return strings.Join(names, ", ")
}

// SplitTemporary separates the indexes that expire, and then delete their keys, from the others.
func SplitTemporary(all []Definition) (permanent, temporary []Definition) {
	for _, d := range all {
		if s, err := schema.Parse(d.Args); err == nil && s.Temporary > 0 {
			temporary = append(temporary, d)
		} else {
			permanent = append(permanent, d)
		}
	}
	return permanent, temporary
}

// SameName reports whether o has the name and the database of d.
func (d *Definition) SameName(o Definition) bool { return d.DB == o.DB && d.Name == o.Name }

// Matches reports whether args define the same documents and fields as d, and d would not delete
// keys on expiry that args protect.
func (d *Definition) Matches(args []string) bool {
	a, errA := schema.Parse(d.Args)
	b, errB := schema.Parse(args)
	if errA != nil || errB != nil {
		return false
	}
	if b.Temporary > 0 && b.SkipInitialScan && !a.SkipInitialScan {
		return false
	}
	b.SkipInitialScan = a.SkipInitialScan // it does not affect the documents
	return slices.Equal(a.Args(), b.Args())
}

func (d *Definition) add(args ...string) { d.Args = append(d.Args, args...) }

// addOption adds an option, unless its value is empty.
func (d *Definition) addOption(name, value string) {
	if value != "" {
		d.add(name, value)
	}
}

func (d *Definition) addList(name string, values []string) {
	d.add(name, strconv.Itoa(len(values)))
	d.add(values...)
}

func (d *Definition) addSynonym(group, term string) {
	if d.Synonyms == nil {
		d.Synonyms = map[string][]string{}
	}
	d.Synonyms[group] = append(d.Synonyms[group], term)
}

func (d *Definition) omit(format string, args ...any) {
	d.Omitted = append(d.Omitted, fmt.Sprintf(format, args...))
}

// addPayload adds a PAYLOAD_FIELD, except for __payload, which early releases set in every index.
func (d *Definition) addPayload(field string) {
	if field != "__payload" {
		d.addOption("PAYLOAD_FIELD", field)
	}
}

// startField returns the arguments that start a field of a schema.
func startField(identifier, name string) []string {
	if name == identifier {
		return []string{name}
	}
	return []string{identifier, "AS", name}
}
