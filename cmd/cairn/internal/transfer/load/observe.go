package load

import (
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/engine/types"
)

// The names of module types, as in payloads and in the reply to TYPE.
const seriesType, bloomType, cuckooType = "TSDB-TYPE", "MBbloom--", "MBbloomCF"

// Observer inspects the commands of a load for the cases in which replies alone mislead: a series
// is accepted although its rule cannot work (rules.go), or an item is rejected as it was by the
// source (filters.go). Its memory is bounded. The zero value is ready for use.
type Observer struct {
	rules   splitRules
	filters fixedFilters
}

// Observe must be called for each command, in order. It returns the compaction rules between two
// slots whose second series the command loads.
func (o *Observer) Observe(db int, args []string) (split []Rule) {
	if len(args) > replaceHeader && args[0] == replaceCommand {
		for rest := args[replaceHeader:]; len(rest) > 0; {
			n, err := strconv.Atoi(rest[0])
			if err != nil || n < 1 || n >= len(rest) {
				break
			}
			split, rest = append(split, o.observe(db, rest[1:1+n])...), rest[1+n:]
		}
		return split
	}
	return o.observe(db, args)
}

func (o *Observer) observe(db int, args []string) []Rule {
	name := strings.ToUpper(args[0])
	o.filters.observe(db, name, args)
	return o.rules.observe(db, name, args)
}

// payloadIn returns the serialized value that a command stores, or "".
func payloadIn(name string, args []string) string {
	switch {
	case name == loadValue && len(args) == 3:
		return args[2]
	case name == "RESTORE" && len(args) >= 4:
		return args[3]
	}
	return ""
}

// moduleFields returns a function that opens the fields of a payload or a bare value, or nil if it
// is not a valid value of the module type.
func moduleFields(payload, module string) func() types.RDBReader {
	if name, _ := rdb.ModuleOf(payload); name != module {
		return nil
	}
	v, _, err := rdb.OpenBare([]byte(payload), MaxArgument)
	if err != nil {
		return nil
	}
	return v.Fields
}

// IsLog reports whether the file's commands are a server's log of the commands that it executed.
func (l *LeftOut) IsLog() bool { return l != nil && l.replay }
