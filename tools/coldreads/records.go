package coldreads

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/wire"
)

const groupSize = 32

// version identifies a value of a record.
type version int

const absent version = 0

// record is the model of a string key or a hash field.
type record struct {
	// current is the version of the last acknowledged write, and issued that of the last SET sent.
	current, issued version
	// unacknowledged has the versions of writes whose outcome is unknown. Such a write can be
	// applied at any later time, even after newer ones, so its version stays acceptable.
	unacknowledged []version
}

// group is a set of records in one slot: strings with a common hash tag, or the fields of a hash.
type group struct {
	tag     string
	hash    bool
	records [groupSize]record
}

func (g *group) name(i int) string {
	if g.hash {
		return "f" + strconv.Itoa(i)
	}
	return g.tag + strconv.Itoa(i)
}

// command returns the command on strings or its equivalent on the hash.
func (g *group) command(onStrings, onHash string, args ...string) []string {
	if g.hash {
		return append([]string{onHash, g.tag}, args...)
	}
	return append([]string{onStrings}, args...)
}

// value names its record and version. It has 100 to 900 bytes that compress poorly, so that values
// are stored both in tables and in blob files.
func (g *group) value(i int, v version) string {
	b := fmt.Appendf(nil, "%s%d v%d ", g.tag, i, v)
	rng := rand.NewPCG(uint64(crc32.ChecksumIEEE(b)), 0)
	for size := 100 + int(rng.Uint64()%800); len(b) < size; {
		b = strconv.AppendUint(b, rng.Uint64(), 32)
	}
	return string(b)
}

func (g *group) matches(i int, v version, reply wire.Value) bool {
	if v == absent {
		return reply.Null
	}
	return reply.Text == g.value(i, v)
}

// read is a set of commands that read some records of a group.
type read struct {
	group    *group
	records  []int
	commands [][]string
	// before has the current versions at the time that the read was created.
	before []version
}

// newRead returns one MGET or HMGET, or a pipeline of GETs or HGETs.
func newRead(g *group, records []int, pipelined bool) *read {
	r := &read{group: g, records: records}
	var names []string
	for _, i := range records {
		names, r.before = append(names, g.name(i)), append(r.before, g.records[i].current)
		if pipelined {
			r.commands = append(r.commands, g.command("GET", "HGET", g.name(i)))
		}
	}
	if !pipelined {
		r.commands = [][]string{g.command("MGET", "HMGET", names...)}
	}
	return r
}

// check compares the replies with the model, which must include the writes that ran concurrently:
// at most one for each record. Replies that are missing or errors count as unanswered.
func (r *read) check(replies []wire.Value) (answered int, err error) {
	if len(replies) == 1 && replies[0].Kind == '*' {
		if replies = replies[0].Elems; len(replies) != len(r.records) {
			return 0, fmt.Errorf("%s: %d values for %d records", r.group.tag, len(replies), len(r.records))
		}
	}
	for n, reply := range replies {
		if reply.IsError() {
			continue
		}
		i := r.records[n]
		model := &r.group.records[i]
		acceptable := slices.Compact(append([]version{r.before[n], model.current}, model.unacknowledged...))
		if !slices.ContainsFunc(acceptable, func(v version) bool { return r.group.matches(i, v, reply) }) {
			return answered, fmt.Errorf("stale or corrupt read: %s of record %d of %s returned %.50s; acceptable versions are %v (0 is absent)",
				r.commands[0][0], i, r.group.tag, reply, acceptable)
		}
		answered++
	}
	return answered, nil
}

// write is a pipeline with one command for each of some records of a group.
type write struct {
	group    *group
	records  []int
	versions []version
	commands [][]string
}

func (w *write) add(i int, remove bool) {
	g, v := w.group, absent
	command := g.command("DEL", "HDEL", g.name(i))
	if !remove {
		g.records[i].issued++
		v = g.records[i].issued
		command = g.command("SET", "HSET", g.name(i), g.value(i, v))
	}
	w.records, w.versions, w.commands = append(w.records, i), append(w.versions, v), append(w.commands, command)
}

// apply updates the model from the replies, of which the last ones can be missing. It also checks
// the counts that DEL, HDEL and HSET return, since writes look their records up too.
func (w *write) apply(replies []wire.Value) (acknowledged int, err error) {
	for n, i := range w.records {
		model := &w.group.records[i]
		switch {
		case n < len(replies) && !replies[n].IsError():
			existed := (replies[n].Text == "1") == (w.versions[n] == absent)
			if replies[n].Kind == ':' && len(model.unacknowledged) == 0 && existed != (model.current != absent) {
				return acknowledged, fmt.Errorf("stale read: %s of record %d of %s returned %s at version %d (0 is absent)",
					w.commands[n][0], i, w.group.tag, replies[n], model.current)
			}
			model.current = w.versions[n]
			acknowledged++
		case n >= len(replies) || !rejected(replies[n]):
			model.unacknowledged = append(model.unacknowledged, w.versions[n])
		}
	}
	return acknowledged, nil
}

// rejected reports whether an error reply guarantees that the command had no effect.
func rejected(reply wire.Value) bool {
	codes := []string{"MOVED", "ASK", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MASTERDOWN", "READONLY"}
	return slices.ContainsFunc(codes, func(code string) bool { return wire.IsReply(reply.Err(), code) })
}
