package load

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
)

// idmpCommand records the idempotency ID of an entry that is already in a stream.
const idmpCommand = "XIDMPRECORD"

// Redis writes forms of XADD and XTRIM to replicas and files that it rejects from clients:
//
//   - An approximate threshold becomes exact but keeps its LIMIT, which a replica then ignores.
//   - The generated ID replaces "*" even if the entry has an idempotency ID.
//
// Redis also writes an XADD that it ignored as a duplicate. Such an XADD keeps its "*".

// isDuplicate reports whether a command that a server logged is an XADD that added no entry.
func isDuplicate(args []string) bool {
	id, _, idmp, _ := streamOptions(args)
	return idmp != nil && id < len(args) && args[id] == "*"
}

// rewriteStream returns an XADD or XTRIM in a form that clients may send. record, if not nil,
// records the entry's idempotency ID.
func rewriteStream(args []string) (rewritten, record []string) {
	i, limit, idmp, exact := streamOptions(args)
	if !exact || i > len(args) {
		limit = nil
	}
	if i >= len(args) || args[i] == "*" {
		idmp = nil
	}
	if limit == nil && idmp == nil {
		return args, nil
	}
	switch len(idmp) {
	case 2:
		record = []string{idmpCommand, args[1], args[idmp[1]], string(rdb.AutoID(args[i+1:])), args[i]}
	case 3:
		record = []string{idmpCommand, args[1], args[idmp[1]], args[idmp[2]], args[i]}
	}
	for at, arg := range args {
		if at >= i || !slices.Contains(limit, at) && !slices.Contains(idmp, at) {
			rewritten = append(rewritten, arg)
		}
	}
	return rewritten, record
}

// streamOptions returns the position of the entry's ID, the positions of the arguments of LIMIT and
// of IDMP or IDMPAUTO, and whether the threshold is marked as exact.
func streamOptions(args []string) (i int, limit, idmp []int, exact bool) {
	i = 2
options:
	for i < len(args) {
		width := 1
		switch strings.ToUpper(args[i]) {
		case "NOMKSTREAM", "KEEPREF", "DELREF", "ACKED":
		case "LIMIT":
			limit, width = append(limit, i, i+1), 2
		case "MAXLEN", "MINID":
			width = 2
			if i+1 < len(args) && (args[i+1] == "=" || args[i+1] == "~") {
				exact, width = args[i+1] == "=", 3
			}
		case "IDMPAUTO":
			idmp, width = []int{i, i + 1}, 2
		case "IDMP":
			idmp, width = []int{i, i + 1, i + 2}, 3
		default: // the entry's ID
			break options
		}
		i += width
	}
	return i, limit, idmp, exact
}

// fieldWidths maps each command with a FIELDS clause to the number of arguments per field.
var fieldWidths = map[string]int{"HSETEX": 2, "HGETEX": 1, "HEXPIRE": 1, "HPEXPIRE": 1, "HEXPIREAT": 1, "HPEXPIREAT": 1}

// fieldsLast moves options before the FIELDS clause. Redis 8 replicates them in the client's order,
// and other servers require the clause to be last.
func fieldsLast(args []string, width int) []string {
	for i := 2; i+1 < len(args); i++ {
		if strings.EqualFold(args[i], "FIELDS") {
			n, err := strconv.ParseUint(args[i+1], 10, 30)
			if end := i + 2 + int(n)*width; err == nil && end < len(args) {
				return slices.Concat(args[:i], args[end:], args[i:end])
			}
			break
		}
	}
	return args
}

// lastExpiryOnly removes all but the last expiry option from an HSETEX whose FIELDS clause is last.
// Valkey accepts and replicates repeated options, of which the last takes effect, and other servers
// reject them.
func lastExpiryOnly(args []string) []string {
	var from, to int // the previous expiry option
	for i := 2; i+1 < len(args) && !strings.EqualFold(args[i], "FIELDS"); i++ {
		option, width := strings.ToUpper(args[i]), 1
		if _, timed := expiryOptions[option]; timed {
			width = 2
		} else if option != "KEEPTTL" {
			continue
		}
		if to > 0 {
			args, i = slices.Concat(args[:from], args[to:]), i-(to-from)
		}
		from, to = i, i+width
		i = to - 1
	}
	return args
}

// expireAsDelete turns an unconditional EXPIRE or HEXPIRE with a TTL of zero or less into the
// deletion that it stands for. In import mode the data would otherwise remain visible to the
// commands that follow. Only hand-written files have such commands: servers log the deletion.
func expireAsDelete(name string, args []string) []string {
	if len(args) < 3 {
		return args
	}
	switch ttl, err := strconv.ParseInt(args[2], 10, 64); {
	case err != nil || ttl > 0:
	case name[0] != 'H' && len(args) == 3:
		return []string{"DEL", args[1]}
	case name[0] == 'H' && ttl == 0 && len(args) > 5 && strings.EqualFold(args[3], "FIELDS") && args[4] == strconv.Itoa(len(args)-5):
		return append([]string{"HDEL", args[1]}, args[5:]...)
	}
	return args
}

// idempotentFunction returns a FUNCTION command that also succeeds if it was executed before. Each
// primary of a source cluster has its own copy of the command in its stream and its files.
func idempotentFunction(args []string) []string {
	switch {
	case len(args) == 3 && strings.EqualFold(args[1], "LOAD"):
		return []string{args[0], args[1], "REPLACE", args[2]}
	case len(args) >= 3 && strings.EqualFold(args[1], "RESTORE") && (len(args) == 3 || strings.EqualFold(args[3], "APPEND")):
		return []string{args[0], args[1], args[2], "REPLACE"}
	}
	return args
}

// isSyncSlots reports whether a command only carries the state of a slot migration, whose keys
// arrive as ordinary commands.
func isSyncSlots(name string, args []string) bool {
	return name == "CLUSTER" && len(args) > 1 && strings.EqualFold(args[1], "SYNCSLOTS")
}

// flushedSlots returns the slots that Redis's TRIMSLOTS or Valkey's CLUSTER FLUSHSLOT deletes, or
// nil for any other command.
func flushedSlots(name string, args []string) *wire.Shard {
	var bounds []string
	switch {
	case name == "CLUSTER" && len(args) >= 3 && strings.EqualFold(args[1], "FLUSHSLOT"):
		bounds = []string{args[2], args[2]}
	case name == "TRIMSLOTS" && len(args) >= 5 && len(args)%2 == 1 && strings.EqualFold(args[1], "RANGES"):
		bounds = args[3:]
	default:
		return nil
	}
	var slots wire.Shard
	for pair := range slices.Chunk(bounds, 2) {
		first, firstErr := strconv.Atoi(pair[0])
		last, lastErr := strconv.Atoi(pair[1])
		if firstErr != nil || lastErr != nil {
			return nil
		}
		slots.Ranges = append(slots.Ranges, [2]int{first, last})
	}
	slices.SortFunc(slots.Ranges, func(a, b [2]int) int { return a[0] - b[0] })
	return &slots
}

// restoreCommand returns a RESTORE that replaces a key. expireAt is in unix milliseconds, or 0.
func restoreCommand(key, payload string, expireAt int64) []string {
	return []string{"RESTORE", key, strconv.FormatInt(expireAt, 10), payload, "REPLACE", "ABSTTL"}
}

// restoreExpiry returns the expiry that a RESTORE command sets, in unix milliseconds or 0.
func restoreExpiry(args []string) int64 {
	ttl, _ := strconv.ParseInt(args[2], 10, 64)
	if ttl == 0 || hasOption(args[4:], "ABSTTL") {
		return ttl
	}
	return time.Now().UnixMilli() + ttl
}

func hasOption(args []string, option string) bool {
	return slices.ContainsFunc(args, func(arg string) bool { return strings.EqualFold(arg, option) })
}

// retentionBeforeLabels repeats a label such as "retention 30" as an option. Redis applies it in
// any letter case, whereas Cairn takes it for a mere label unless it is in upper case.
func retentionBeforeLabels(args []string) []string {
	if !hasOption([]string{"TS.CREATE", "TS.ALTER", "TS.ADD", "TS.INCRBY", "TS.DECRBY"}, args[0]) {
		return args
	}
	for i, labels := 2, 0; i+1 < len(args); i++ {
		if labels == 0 && strings.EqualFold(args[i], "LABELS") {
			labels = i
		} else if strings.EqualFold(args[i], "RETENTION") {
			if _, err := strconv.ParseUint(args[i+1], 10, 63); err != nil || labels == 0 {
				break
			}
			return slices.Concat(args[:labels], args[i:i+2], args[labels:])
		}
	}
	return args
}
