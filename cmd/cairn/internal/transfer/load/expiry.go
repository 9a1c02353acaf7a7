package load

import (
	"hash/maphash"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/engine/rdb"
)

// maxTrackedKeys bounds the memory of an expiryTracker, to about 70 MB.
const maxTrackedKeys = 1 << 21

// expiryTracker decides whether expiry on a target without import mode can have changed the result
// of a replay. That is possible only if a key, or one of its fields, is given an expiry that passes
// before the replay ends, and a later command depends on the key. The tracker may overestimate the
// risk, but never underestimates it.
//
// Times are Unix milliseconds, and 0 stands for none. Only atRisk is safe for concurrent use.
type expiryTracker struct {
	seed      maphash.Seed
	keys      map[uint64]int64 // earliest expiry by hash of the name; nil if keys are not tracked
	untracked int64            // earliest expiry of the keys that are not in keys
	unused    bool             // the load detects early expiry in another way
	risk      atomic.Int64     // earliest expiry that a later command depends on
}

// trackKeys enables tracking by key. Without it, every expiry counts as a risk.
func (t *expiryTracker) trackKeys() {
	if t.keys == nil {
		t.seed, t.keys = maphash.MakeSeed(), map[uint64]int64{}
	}
}

func (t *expiryTracker) atRisk(now int64) bool {
	risk := t.risk.Load()
	return risk != 0 && risk <= now
}

func earliest(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}

func (t *expiryTracker) addRisk(at int64) {
	if at != 0 {
		t.risk.Store(earliest(t.risk.Load(), at))
	}
}

// observe records a command that is sent to the target.
func (t *expiryTracker) observe(args []string) {
	if t.unused {
		return
	}
	name := strings.ToUpper(args[0])
	at := expiryOf(name, args)
	if t.keys == nil {
		t.addRisk(at)
		return
	}
	replaces := replacesKeys(name, args)
	for _, i := range keysOf(args) {
		hash := maphash.String(t.seed, args[i])
		before, tracked := t.keys[hash]
		if !replaces {
			t.addRisk(earliest(before, t.untracked))
		}
		// Entries are never removed: a key of the same name may exist in another database.
		switch {
		case at == 0:
		case tracked || len(t.keys) < maxTrackedKeys:
			t.keys[hash] = earliest(before, at)
		default:
			t.untracked = earliest(t.untracked, at)
		}
	}
}

// replacesKeys reports whether the result of a command is independent of its keys' earlier state.
func replacesKeys(name string, args []string) bool {
	switch name {
	case loadValue, "DEL", "UNLINK", "MSET", "SETEX", "PSETEX":
		return true
	case "RESTORE":
		return len(args) > 4 && hasOption(args[4:], "REPLACE")
	case "SET":
		return len(args) == 3 || len(args) == 5 && expiryOptions[strings.ToUpper(args[3])] != expiryUnit{}
	}
	return false
}

type expiryUnit struct {
	millis   int64
	absolute bool
}

var expiryOptions = map[string]expiryUnit{"EX": {1000, false}, "PX": {1, false}, "EXAT": {1000, true}, "PXAT": {1, true}}

// at returns the expiry that a command's argument specifies.
func (u expiryUnit) at(arg string) int64 {
	n, err := strconv.ParseInt(arg, 10, 64)
	if err != nil || n > math.MaxInt64/2/u.millis {
		return 0
	}
	n = max(n, 0) * u.millis
	if !u.absolute {
		n += time.Now().UnixMilli()
	}
	return max(n, 1)
}

// expiryOf returns the earliest expiry that a command can set on a key, a field or a member.
func expiryOf(name string, args []string) (at int64) {
	switch {
	case len(args) < 3:
	case name == loadValue:
		return earliest(rdb.BareExpiry(args[2]), rdb.EarliestExpiry(args[2]))
	case name == "RESTORE" && len(args) > 3:
		return earliest(restoreExpiry(args), rdb.EarliestExpiry(args[3]))
	case name == "SETEX":
		return expiryOptions["EX"].at(args[2])
	case name == "PSETEX":
		return expiryOptions["PX"].at(args[2])
	case strings.Contains(name, "EXPIRE"):
		unit := expiryUnit{millis: 1000, absolute: strings.HasSuffix(name, "AT")}
		if strings.Contains(name, "PEXPIRE") {
			unit.millis = 1
		}
		return unit.at(args[2])
	case name == "SET" || strings.HasSuffix(name, "EX"):
		for i := 2; i+1 < len(args); i++ {
			if len(args[i]) > len("PXAT") {
				continue
			}
			if unit, ok := expiryOptions[strings.ToUpper(args[i])]; ok {
				at = earliest(at, unit.at(args[i+1]))
			}
		}
	}
	return at
}
