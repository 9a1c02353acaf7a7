package compare

import (
	"fmt"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/datatype"
	"github.com/cairndb/cairn/server/wire"
)

const (
	// assumedElementBytes is the element size that is assumed if a server rejects MEMORY USAGE.
	assumedElementBytes = 16 << 10

	// Replies of PEXPIRETIME and its variants for fields and members.
	persistent = -1
	absent     = -2
)

// finding is a difference that one check of a key found.
type finding struct {
	kind   Kind
	detail string
}

func differ(kind Kind, subject string, source, target any) *finding {
	return &finding{kind, fmt.Sprintf("%s: source %v, target %v", subject, source, target)}
}

// command is a command and its arguments.
type command []string

// probe is the comparison of one key. Its methods run as a coroutine; see worker.check.
type probe struct {
	key   string
	opts  *Options
	yield func(struct{}) bool
	typ   *datatype.Type

	pending   [2][]request // the requests that the coroutine waits for
	weight    int64        // the estimated size of one side's replies, in bytes
	page      int          // elements per read
	length    int64        // of the collection, at least 1
	paging    bool         // readPage is running
	received  int64        // the most bytes that a side has sent for the page at once
	truncated bool         // only the start of the value was compared
}

// comparers has the function that compares the contents of each type in datatype.ByName.
var comparers = map[string]func(p *probe, length [2]int64) *finding{
	"string":    (*probe).compareString,
	"list":      (*probe).compareList,
	"zset":      (*probe).compareSortedSet,
	"stream":    (*probe).compareStream,
	"hash":      (*probe).compareUnordered,
	"set":       (*probe).compareUnordered,
	"array":     (*probe).compareArray,
	"ReJSON-RL": (*probe).compareJSON,
	"TSDB-TYPE": (*probe).compareSeries,
	"MBbloom--": (*probe).compareBloom,
	"MBbloomCF": (*probe).compareCuckoo,
	"CMSk-TYPE": (*probe).compareCountMin,
	"TopK-TYPE": (*probe).compareTopK,
	"TDIS-TYPE": (*probe).compareDigest,
	"vectorset": (*probe).compareVectorSet,
	"trietype0": (*probe).compareSuggestions,
}

// compare returns the first difference in the key, or nil if there is none.
func (p *probe) compare() *finding {
	head, f := p.both(command{"TYPE", p.key}, command{"PEXPIRETIME", p.key})
	if f != nil {
		return f
	}
	var types [2]string
	for side, replies := range head {
		if types[side] = replies[0].Text; replies[0].Null {
			types[side] = "none"
		}
	}
	switch {
	case types[src] == "none" && (types[dst] == "none" || p.opts.IgnoreExtra):
		return nil
	case types[src] == "none":
		return p.oneSided(types[dst], &finding{Extra, escape(types[dst]) + " only in the target"})
	case types[dst] == "none":
		return p.oneSided(types[src], &finding{Missing, escape(types[src]) + " only in the source"})
	case types[src] != types[dst]:
		return differ(Type, "type", escape(types[src]), escape(types[dst]))
	}
	if f := p.compareValue(types[src]); f != nil {
		return f
	}
	expiry := [2]int64{head[src][1].Int(), head[dst][1].Int()}
	if head[src][1].IsError() || head[dst][1].IsError() {
		if expiry, f = p.expiryFromTTL(); f != nil {
			return f
		}
	}
	return p.compareExpiry("expiry", expiry)
}

// oneSided returns f for a key that exists on one side, unless all of its elements have expired.
func (p *probe) oneSided(typeName string, f *finding) *finding {
	if t := datatype.ByName[typeName]; t != nil && t.Expiry != nil && p.compareValue(typeName) == nil {
		return nil
	}
	return f
}

func (p *probe) compareValue(typeName string) *finding {
	compare := comparers[typeName]
	if p.typ = datatype.ByName[typeName]; p.typ == nil || compare == nil {
		return &finding{Unverified, "values of type " + quote(typeName) + " cannot be compared"}
	}
	length, f := p.measure(typeName)
	if f == nil && p.typ.Stable != nil {
		f = p.compareProperties()
	}
	if f != nil {
		return f
	}
	return compare(p, length)
}

// measure returns the value's lengths, if the type has any, and chooses the page size.
func (p *probe) measure(typeName string) (length [2]int64, f *finding) {
	if p.typ.Length == "" {
		return length, nil
	}
	commands := []command{{p.typ.Length, p.key}}
	if typeName != "string" {
		commands = append(commands, command{"MEMORY", "USAGE", p.key})
	}
	replies, f := p.both(commands...)
	if f != nil {
		return length, f
	}
	var elementBytes int64
	for side, r := range replies {
		length[side] = r[0].Int()
		switch {
		case len(r) == 1:
		case r[1].IsError():
			elementBytes = max(elementBytes, assumedElementBytes)
		default:
			elementBytes = max(elementBytes, r[1].Int()/max(length[side], 1))
		}
	}
	p.resize(elementBytes, max(length[src], length[dst]))
	return length, nil
}

// expiryFromTTL derives the expiry times from PTTL, because Redis before 7.0 has no PEXPIRETIME.
func (p *probe) expiryFromTTL() (expiry [2]int64, f *finding) {
	replies, f := p.both(command{"PTTL", p.key})
	if f != nil {
		return expiry, f
	}
	now := time.Now().UnixMilli()
	for side, r := range replies {
		if expiry[side] = r[0].Int(); expiry[side] >= 0 {
			expiry[side] += now
		}
	}
	return expiry, nil
}

// compareExpiry compares two Unix times in milliseconds.
func (p *probe) compareExpiry(subject string, at [2]int64) *finding {
	low, high := min(at[src], at[dst]), max(at[src], at[dst])
	if low == high || low >= 0 && high-low <= p.opts.TTLTolerance.Milliseconds() {
		return nil
	}
	return differ(TTL, subject, formatExpiry(at[src]), formatExpiry(at[dst]))
}

func formatExpiry(at int64) string {
	switch at {
	case persistent:
		return "none"
	case absent:
		return "expired"
	}
	return time.UnixMilli(at).UTC().Format("2006-01-02T15:04:05.000Z")
}

// both sends the same commands to both sides.
func (p *probe) both(commands ...command) ([2][]wire.Value, *finding) {
	return p.ask([2][]command{commands, commands})
}

// ask sends commands to each side and waits for the replies. An unexpected error reply becomes a
// finding; usually the key was replaced meanwhile, and the recheck succeeds.
func (p *probe) ask(commands [2][]command) (replies [2][]wire.Value, f *finding) {
	for side := range commands {
		key := p.opts.key(side, p.key)
		p.pending[side] = make([]request, len(commands[side]))
		allowance := p.newAllowance()
		for i, args := range commands[side] {
			if key != p.key {
				args = storedCommand(key, args)
			}
			p.pending[side][i] = request{key: key, args: args, allowance: allowance}
		}
	}
	if !p.yield(struct{}{}) {
		return replies, &finding{Unverified, "the comparison was canceled"}
	}
	if p.overflowed() {
		return replies, pageTooLarge
	}
	for side, requests := range p.pending {
		replies[side] = make([]wire.Value, len(requests))
		for i, r := range requests {
			if r.reply.IsError() && !optional(r.args[0], r.reply) {
				return replies, &finding{Unverified, roles[side] + ": " + replyError(r.args[0], r.reply).Error()}
			}
			if r.args[0] == "TS.INFO" && side == dst {
				translateLinks(&p.opts.Scope, r.reply)
			}
			replies[side][i] = r.reply
		}
	}
	return replies, nil
}

var roles = [2]string{src: "source", dst: "target"}

// optional reports whether an error reply can be ignored without making the comparison inexact.
func optional(command string, reply wire.Value) bool {
	switch command {
	case "MEMORY": // only sizes the pages
		return true
	case "PEXPIRETIME": // PTTL replaces it
		return isUnknownCommand(reply) || reply.Code() == "NOPERM"
	case "HPEXPIRETIME", "SPEXPIRETIME": // older servers lack the feature
		return isUnknownCommand(reply)
	case "TS.GET": // older servers lack LATEST
		return wire.IsReply(reply.Err(), "ERR wrong number of arguments")
	}
	return false
}
