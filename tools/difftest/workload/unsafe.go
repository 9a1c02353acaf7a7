package workload

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// isNodeLocal reports whether the reply to a command depends on state that does not move with a
// slot: a node's set of keys, its scripts, and the stream metadata that MIGRATE omits (node
// boundaries, IDMP).
func isNodeLocal(args []string) bool {
	return slices.Contains([]string{"keys", "randomkey", "scan", "dbsize", "debug", "script", "evalsha", "evalsha_ro", "function", "fcall", "fcall_ro", "xcfgset", "xidmprecord"}, strings.ToLower(args[0])) ||
		(differences.Is(args, "xadd") || differences.Is(args, "xtrim")) && slices.Contains(args, "~") || differences.Has(args, "idmp", "idmpauto")
}

// escapesSlotCheck reports whether a mutation has moved a key of MSETEX to another slot, which
// Valkey does not reject.
func (g *Generator) escapesSlotCheck(args []string) bool {
	if g.oracle != oracle.Valkey || !differences.Is(args, "msetex") || len(args) < 2 {
		return false
	}
	n, _ := strconv.Atoi(args[1])
	keys := everySecond(args[2:])
	return n > 1 && n <= len(keys) && slices.ContainsFunc(keys[:n], func(key string) bool {
		return !strings.HasPrefix(key, g.tagged(""))
	})
}

const minInt64 = "-9223372036854775808"

// unsafeCommand reports whether a mutated command would break the comparison.
func unsafeCommand(args []string) bool {
	if expiresSoon(args) {
		return true
	}
	name := strings.ToLower(args[0])
	if name == "client" && len(args) > 2 && strings.EqualFold(args[1], "reply") {
		return slices.ContainsFunc(args[2:], func(a string) bool {
			return strings.EqualFold(a, "off") || strings.EqualFold(a, "skip")
		})
	}
	// Redis 7.0 applies SETNAME even if the HELLO then fails.
	if name == "hello" && len(args) > 2 && !strings.EqualFold(args[len(args)-2], "SETNAME") {
		return slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, "setname") })
	}
	switch name {
	case "shutdown":
		return true
	case "config": // see the differences "encoding of long elements" and "set-max-listpack-value"
		for i := 3; i < len(args); i++ {
			directive := strings.ToLower(args[i-1])
			n, err := strconv.Atoi(args[i])
			if n > 64 && strings.HasSuffix(directive, "-max-listpack-value") || err != nil && directive == "set-max-listpack-value" {
				return true
			}
		}
	case "vadd": // see the difference "vector set arguments"
		for i := 2; i < len(args); i++ {
			if args[i] == "" && strings.EqualFold(args[i-1], "setattr") {
				return true
			}
		}
	case "xadd":
		if len(args) > 3 && Untagged(args[1]) == futureStream {
			return args[2] != futureID && !strings.EqualFold(args[2], "nomkstream")
		}
		return slices.Contains(args, "*")
	case "wait", "waitaof":
		return args[len(args)-1] == "0" && slices.ContainsFunc(args[1:], func(a string) bool { return a != "0" })
	case "blpop", "brpop", "blmove", "brpoplpush", "bzpopmin", "bzpopmax":
		return waitsLong(args[len(args)-1])
	case "blmpop", "bzmpop":
		return len(args) > 1 && waitsLong(args[1])
	case "xread", "xreadgroup":
		return slices.Contains(args, "0") && slices.ContainsFunc(args, func(a string) bool { return strings.EqualFold(a, "block") })
	case "spop": // both servers must pop the same members
		if len(args) < 3 {
			return len(args) == 2
		}
		n, err := strconv.Atoi(args[2])
		return err == nil && n > 0 && n < 100_000
	case "srandmember": // the reply could be exabytes long
		if len(args) < 3 {
			return false
		}
		n, err := strconv.Atoi(args[2])
		return err == nil && n < -1000
	case "lrem":
		// Redis 7.0 accepts this count and removes more elements than it reports.
		return len(args) > 2 && args[2] == minInt64
	case "zadd": // see the pool lexset
		return len(args) > 1 && strings.HasPrefix(Untagged(args[1]), "lex") && slices.ContainsFunc(everySecond(args[2:]), func(score string) bool { return score != "0" })
	}
	return false
}

// leavesKeyPool reports whether a mutation has changed a key whose value cannot be compared in every
// way: an array, a vector set, the input of SORT or stored distances. Such values have their own
// pools of keys, on which the other commands are restricted.
func leavesKeyPool(before, after []string) bool {
	at := 1
	switch name := strings.ToLower(before[0]); {
	case name == "vadd", name == "sort", name == "sort_ro", strings.HasPrefix(name, "ar"):
	case !differences.Has(before, "storedist"):
		return false
	case name != "geosearchstore":
		at += slices.IndexFunc(before, func(a string) bool { return strings.EqualFold(a, "storedist") })
	}
	return at < min(len(before), len(after)) && before[at] != after[at]
}

// hitsBug reports whether a command triggers a bug or quirk of an oracle after which the servers
// can no longer be compared.
func hitsBug(o oracle.Oracle, args []string) bool {
	switch name := strings.ToLower(args[0]); {
	case differences.Is(args, "function", "list"): // an unknown argument is echoed with its CRLF
		return strings.Contains(strings.Join(args, ""), "\r\n")
	case differences.Is(args, "command", "getkeys", "getkeysandflags") && slices.Contains(args, "1e400"):
		return true // as a number of keys, the oracle reads it as 1
	case o == oracle.Redis7 && name == "eval" && len(args) > 2 && strings.Contains(args[1], "tonumber"):
		return slices.ContainsFunc(args[2:], func(a string) bool { // see the difference "scores"
			f, _ := strconv.ParseFloat(a, 64)
			return a == "-0" || math.Abs(f) >= 1e17
		})
	case o == oracle.Redis7:
		// The arities differ, and an arity error aborts a transaction.
		return (name == "zrank" || name == "zrevrank") && len(args) > 3 || differences.Is(args, "command", "getkeys", "getkeysandflags") && len(args) == 3
	case o == oracle.Valkey && name == "hsetex" && len(args) > 1 && differences.Has(args[:2], "nx", "xx", "fnx", "fxx"):
		return true // the oracle takes the key for an option, and publishes events for the wrong key
	case o == oracle.Valkey:
		// The oracle logs only the last expiry as an absolute time, and then cannot replay the
		// command.
		return (name == "msetex" || name == "hsetex" || name == "hgetex") && ExpiryOptions(args) > 1
	case name == "vadd", name == "vsim": // the oracle then normalizes the vector to zero
		return slices.ContainsFunc(components(args), func(x float64) bool { return x*x > math.MaxFloat32 })
	case name == "vrandmember": // the oracle accepts a count that it cannot negate
		return slices.Contains(args, minInt64)
	case name == "georadius": // in a cluster, the oracle rejects the unit before it compares slots
		return len(args) > 5 && differences.Has(args[4:6], "store", "storedist")
	case name == "set":
		return repliesTwice(args)
	case name == "xreadgroup": // the consumer with the empty name owns entries released by XNACK
		return slices.Contains(args[1:], "")
	case name == "xclaim", name == "xautoclaim", name == "xgroup":
		return len(args) > 3 && slices.Contains(args[3:], "")
	}
	return false
}

// ExpiryOptions returns the number of EX, PX, EXAT and PXAT options of a command.
func ExpiryOptions(args []string) (n int) {
	for _, a := range args[1:] {
		if slices.Contains([]string{"ex", "px", "exat", "pxat"}, strings.ToLower(a)) {
			n++
		}
	}
	return n
}

// repliesTwice reports whether a SET has the option GET and a digest of the wrong length.
func repliesTwice(args []string) bool {
	for i := 3; i+1 < len(args); i++ {
		if differences.Has(args[i-1:i+1], "ifdeq", "ifdne") && len(args[i+1]) != 16 {
			return differences.Has(args, "get")
		}
	}
	return false
}

// expiresSoon reports whether a mutation has turned a small number into a TTL, so that the outcome
// would depend on timing.
func expiresSoon(args []string) bool {
	for i := 2; i < len(args); i++ {
		if n, err := strconv.Atoi(args[i]); err == nil && n > 0 && n < 100_000 && strings.EqualFold(args[i-1], "ex") {
			return true
		}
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
