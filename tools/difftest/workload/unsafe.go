package workload

import (
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/tools/difftest/differences"
)

// ofOneNode are commands whose answer is about one node of a cluster: its keys come and go. What
// approximate trimming deletes depends on how the entries are grouped, which MIGRATE does not
// carry.
func ofOneNode(args []string) bool {
	return slices.Contains([]string{"keys", "randomkey", "scan", "dbsize", "debug", "script", "evalsha", "evalsha_ro"}, strings.ToLower(args[0])) ||
		(differences.Is(args, "xadd") || differences.Is(args, "xtrim")) && slices.Contains(args, "~")
}

const leastInt = "-9223372036854775808"

// unsafeCommand keeps a damaged command from being one that would end the comparison.
func unsafeCommand(args []string) bool {
	name := strings.ToLower(args[0])
	if name == "client" && len(args) > 2 && strings.EqualFold(args[1], "reply") {
		return slices.ContainsFunc(args[2:], func(a string) bool {
			return strings.EqualFold(a, "off") || strings.EqualFold(a, "skip")
		})
	}
	// Redis 7.0 sets the name of a HELLO that fails afterwards.
	if name == "hello" && len(args) > 2 && !strings.EqualFold(args[len(args)-2], "SETNAME") {
		return slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, "setname") })
	}
	switch name {
	case "shutdown":
		return true
	case "xadd":
		return slices.Contains(args, "*") // ids from the clock differ
	case "blpop", "brpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax":
		return waitsLong(args[len(args)-1])
	case "blmpop", "bzmpop":
		return len(args) > 1 && waitsLong(args[1])
	case "xread", "xreadgroup":
		return slices.Contains(args, "0") && slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, "block") })
	case "spop": // what is popped must be the same
		if len(args) < 3 {
			return len(args) == 2
		}
		n, err := strconv.Atoi(args[2])
		return err == nil && n > 0 && n < 100_000
	case "srandmember": // a reply of some exabytes
		if len(args) < 3 {
			return false
		}
		n, err := strconv.Atoi(args[2])
		return err == nil && n < -1000
	case "lrem":
		// Redis 7.0 takes this number for a count, and removes more than it says.
		return len(args) > 2 && args[2] == leastInt
	case "zrank", "zrevrank":
		return len(args) > 3 // Redis 7.0 has no WITHSCORE, and lets it spoil a transaction
	case "zadd": // see the pool lexset
		return len(args) > 1 && strings.HasPrefix(Untagged(args[1]), "lex") && slices.ContainsFunc(everySecond(args[2:]), func(score string) bool { return score != "0" })
	}
	return false
}

// waitsLong reports whether a command with this timeout, in seconds, would delay the comparison.
func waitsLong(timeout string) bool {
	seconds, err := strconv.ParseFloat(timeout, 64)
	return strings.Contains(timeout, "0x") || err == nil && (seconds == 0 || seconds > 0.01 && seconds < 1e9)
}

func everySecond(args []string) (some []string) {
	for i := 0; i < len(args); i += 2 {
		some = append(some, args[i])
	}
	return some
}
