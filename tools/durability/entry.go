package durability

import (
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// entry is a key and the two versions that it may have. A write that was not confirmed can take
// effect or be undone at any time, so the key is not written again until that is decided.
type entry struct {
	key                string
	confirmed, written version
	// ack is set while written is acknowledged but not confirmed.
	ack *ack
}

// version is the state of a key. Its serial is 0 if the key does not exist.
type version struct {
	serial   int
	shape    *shape
	expireAt int64 // Unix milliseconds, or 0
}

const (
	// farFuture is an expiry time that no test reaches: the year 2100.
	farFuture = 4102444800000
	// maxDrift is how far an expiry time may move, in milliseconds. MIGRATE sends a relative TTL,
	// so it adds the time in transit and the difference between two clocks.
	maxDrift = 12 * 3600 * 1000
)

// shape is a data type and an encoding. Its commands omit the key.
type shape struct {
	write          string
	numbered       bool // each element has a field name or a score
	read           string
	elements, size int
}

// shapes covers the core types, and the ways to store a value: in an SSTable, in a blob file,
// packed, and as sub-keys. The versions of the largest string are logged as deltas.
var shapes = []*shape{
	{"SET", false, "GET", 1, 100},
	{"SET", false, "GET", 1, 600},
	{"SET", false, "GET", 1, 1000},
	{"SETRANGE 0", false, "GET", 1, editedSize},
	{"HSET", true, "HVALS", 3, 20},
	{"HSET", true, "HVALS", 3, 100},
	{"RPUSH", false, "LRANGE 0 -1", 3, 20},
	{"RPUSH", false, "LRANGE 0 -1", 5, 300},
	{"SADD", false, "SMEMBERS", 3, 20},
	{"SADD", false, "SMEMBERS", 3, 100},
	{"ZADD", true, "ZRANGE 0 -1", 3, 20},
	{"ZADD", true, "ZRANGE 0 -1", 3, 100},
	{"XADD 1-1", true, "XRANGE - +", 2, 100},
}

// noise returns incompressible bytes that depend only on name.
func noise(name string, size int) string {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8(sha256.Sum256([]byte(name))).Read(b) // never fails
	return string(b)
}

// labelSize is the length of the readable prefix of an element.
const labelSize = 12

// editedSize is the size of the elements that have all but their label in common.
const editedSize = 1100

// elements returns the content of a version, which is sorted.
func (v version) elements() (elements []string) {
	for i := range v.shape.elements {
		label := fmt.Sprintf("v%08d.%d ", v.serial, i)
		seed := label
		if v.shape.size == editedSize {
			seed = ""
		}
		elements = append(elements, label+noise(seed, v.shape.size-labelSize))
	}
	return elements
}

func (v version) exists() bool { return v.serial != 0 }

// fleeting reports whether the version expires during the test.
func (v version) fleeting() bool { return v.expireAt != 0 && v.expireAt < farFuture }

func (v version) String() string {
	if !v.exists() {
		return "no key"
	}
	return fmt.Sprintf("v%08d (%s, expiry %d)", v.serial, v.shape.write, v.expireAt)
}

func withKey(command, key string) []string { return slices.Insert(strings.Fields(command), 1, key) }

// writeCommands returns a transaction that replaces a key with the version.
func (v version) writeCommands(key string) [][]string {
	commands := [][]string{{"DEL", key}}
	if !v.exists() {
		return commands
	}
	if v.shape.size == editedSize {
		commands = [][]string{{"PERSIST", key}}
	}
	write := withKey(v.shape.write, key)
	for i, element := range v.elements() {
		if v.shape.numbered {
			write = append(write, strconv.Itoa(i))
		}
		write = append(write, element)
	}
	if commands = append(commands, write); v.expireAt != 0 {
		commands = append(commands, []string{"PEXPIREAT", key, strconv.FormatInt(v.expireAt, 10)})
	}
	return commands
}

func (v version) readCommands(key string) [][]string {
	return [][]string{withKey(v.shape.read, key), {"PEXPIRETIME", key}}
}

// observation is the state of a key on a node.
type observation struct {
	elements []string
	expireAt int64 // as PEXPIRETIME returns it
}

func (o observation) exists() bool { return o.expireAt != -2 }

func (o observation) String() string { return fmt.Sprintf("%.11q (expiry %d)", o.elements, o.expireAt) }

// observe parses the replies to readCommands.
func (s *shape) observe(replies []wire.Value) observation {
	o := observation{elementsIn(replies[0]), replies[1].Int()}
	if s.read == "SMEMBERS" || s.read == "HVALS" {
		slices.Sort(o.elements)
	}
	return o
}

// elementsIn flattens a reply, and omits the IDs and field names of a stream.
func elementsIn(v wire.Value) (elements []string) {
	if len(v.Text) >= labelSize {
		return []string{v.Text}
	}
	for _, e := range v.Elems {
		elements = append(elements, elementsIn(e)...)
	}
	return elements
}

// matches reports whether a key has the version. A fleeting version may have expired at any time,
// because clocks are stepped.
func (v version) matches(o observation) bool {
	if !o.exists() {
		return !v.exists() && len(o.elements) == 0 || v.fleeting()
	}
	drift := o.expireAt - v.expireAt
	return v.exists() && max(drift, -drift) < maxDrift && slices.Equal(o.elements, v.elements())
}

// check returns an error unless a node has one of the two versions of the key.
func (e *entry) check(addr string, o observation) error {
	if e.written.matches(o) || e.confirmed.matches(o) {
		return nil
	}
	return fmt.Errorf("%w: %s (slot %d) on %s: got %v, want %v", ErrLost, e.key, slotOf(e.key), addr, o, e.confirmed)
}

func slotOf(key string) uint16 { return keys.Slot([]byte(key)) }
