package load

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
)

// checkReplayable fails if a command of a server's log may have another result than it had on that
// server. A live migration needs no such check, because it compares the results.
func (l *LeftOut) checkReplayable(args []string) error {
	name := strings.ToUpper(args[0])
	cause := whyUnreplayable(name, args)
	if cause == "" {
		return nil
	}
	return l.Loss.Check(loss.Partial, "the append-only file does not determine the result of %s, %s: "+
		"load an RDB file, or run BGREWRITEAOF first, or use --follow", name, cause)
}

func whyUnreplayable(name string, args []string) string {
	switch name {
	case "TOPK.ADD", "TOPK.INCRBY":
		return "which is random"
	case "XADD", "XTRIM":
		// Redis 8.8 logs "~" as "=", with a threshold that is wrong in these cases.
		end, _, _, exact := streamOptions(args)
		options := args[min(2, len(args)):min(end, len(args))]
		if exact && (hasOption(options, "ACKED") || hasOption(options, "DELREF") && hasOption(options, "MINID")) {
			return "for which Redis logs a wrong threshold if it combines ~ with ACKED or DELREF"
		}
	case "GEORADIUS", "GEORADIUSBYMEMBER", "GEOSEARCHSTORE":
		if len(args) > 4 && hasOption(args[4:], "STOREDIST") {
			return "whose stored distances depend on the C library"
		}
	case "SORT":
		if by := indexOfOption(args, 2, "BY"); by > 0 && strings.Contains(args[by+1], "*") && hasOption(args[2:], "ALPHA") {
			return "which orders equal weights arbitrarily"
		}
	case "ZRANGESTORE":
		if limit := indexOfOption(args, 5, "LIMIT"); limit > 0 && strings.HasPrefix(args[limit+1], "-") {
			return "whose negative offset has another effect in Valkey"
		}
	}
	if usesClock(args) {
		return "which is logged without its timestamp"
	}
	return ""
}

// indexOfOption returns the position of an option that has a value, or -1.
func indexOfOption(args []string, from int, option string) int {
	if from >= len(args) {
		return -1
	}
	if i := slices.IndexFunc(args[from:len(args)-1], func(s string) bool { return strings.EqualFold(s, option) }); i >= 0 {
		return from + i
	}
	return -1
}
