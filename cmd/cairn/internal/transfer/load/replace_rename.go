package load

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// On Redis and Valkey, the loader manages the staging key itself, and
// needs neither transactions nor scripts. Each step starts only if the one before it has succeeded:
//
//  1. Build the value in the staging key, which gets a TTL after its first command.
//  2. Remove that TTL, and set the value's own. If there was none to remove, the staging key was
//     evicted or has expired, and a later command has recreated it with only part of the value.
//  3. Rename the staging key.
//  4. Restore the links of a time series, which RENAME would remove from its source. Expire
//     the element that has kept the staging key from becoming empty.
//
// Values take these steps in groups, so that a small one costs no round trip of its own.
// If the target denies them, see replace_inplace.go.

// Limits of a group.
const (
	maxUnrenamed      = 1024
	maxUnrenamedBytes = 8 << 20
)

// renameState is the part of a replacement that is needed only without replaceCommand.
type renameState struct {
	staged  string     // the name of the staging key
	started bool       // a part has been sent
	node    string     // the node that has answered the commands so far
	expire  []string   // the command for step 2
	final   [][]string // the commands for step 4
	expired bool       // the value's own expiry has deleted the staging key

	inPlace     bool // the target denies staging
	overwritten bool // writes to the key itself have been sent

	held      [][]string // the commands for a transaction; see replace_transaction.go
	heldBytes int
}

// stageForRename sends a part to its staging key. A last part waits for the rest of its group.
func (l *Loader) stageForRename(r *replacement, last bool) error {
	if l.unrenamed[r.key] != nil || len(l.unrenamed) >= maxUnrenamed || l.unrenamedBytes >= maxUnrenamedBytes {
		if err := l.renameStaged(); err != nil {
			l.discard(r)
			return err
		}
	}
	if r.id == 0 {
		r.id = newStagingID()
		r.staged = string(keys.StagingName([]byte(r.key), uint64(r.id)))
	}
	if !last {
		return l.runSteps([]*replacement{r}, l.probeStaging, l.holdForTransaction, l.tryInPlace, l.fill)
	}
	l.unrenamed[r.key] = r
	l.unrenamedBytes += r.heldBytes + r.bytes
	return nil
}

// runSteps applies each step to the values that have not failed, and waits for its replies.
func (l *Loader) runSteps(group []*replacement, steps ...func(*replacement)) error {
	for _, step := range steps {
		for _, r := range group {
			if r.rejection == "" {
				step(r)
			}
		}
		if err := l.awaitReplies(); err != nil {
			return err
		}
	}
	return nil
}

// fill sends the current part.
func (l *Loader) fill(r *replacement) {
	if r.held != nil {
		return
	}
	first := !r.started
	if r.started = true; r.inPlace {
		l.fillInPlace(r, first)
		return
	}
	ttl := strconv.FormatInt(keys.StagingTTL.Milliseconds(), 10)
	if !first { // PEXPIRE has the option XX only since Redis 7
		l.step(r, "PERSIST", r.staged)
		l.step(r, "PEXPIRE", r.staged, ttl)
	}
	for _, args := range r.part {
		name := strings.ToUpper(args[0])
		// Without the rules, a retention would delete the samples that their open buckets need.
		if name == linkCommand || name == "TS.ALTER" && r.final != nil {
			r.final = append(r.final, args)
			continue
		}
		switch name {
		case "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT":
			r.expire = append([]string{name, r.staged}, args[2:]...)
		case "HPEXPIREAT", "SPEXPIREAT":
			if r.final == nil && expiryOf(name, args) < time.Now().Add(time.Minute).UnixMilli() {
				r.final = [][]string{args}
				continue
			}
			fallthrough
		default:
			args = slices.Clone(args)
			for _, i := range keysOf(args) {
				args[i] = r.staged
			}
			if l.step(r, args...); first {
				l.step(r, "PEXPIRE", r.staged, ttl)
				first = false
			}
		}
	}
}

// step sends a command of a replacement, and records in r whether it has failed.
func (l *Loader) step(r *replacement, args ...string) {
	name := args[0]
	// An error has canceled l, so the next wait returns it.
	_ = l.enqueue(sentCommand{args: args, db: r.db, slot: r.slot, replied: func(v wire.Value, node string) {
		_, why := Rejection(args, v)
		switch r.node = cmp.Or(r.node, node); {
		case r.rejection != "":
		case name == "RENAME" && wire.IsReply(v.Err(), "ERR no such key") && r.expiryPassed():
			r.expired = true
		case why != "":
			if DescribeFailure(args, why) != "" {
				r.rejection = why
			}
		case r.inPlace:
		case (name == "PERSIST" || name == "PEXPIRE") && v.Int() == 0:
			r.rejection = "the incomplete value was evicted or has expired"
		case name == "PERSIST" && node != r.node && slices.Contains(replicas(&l.topology), node):
			r.rejection = "the target has failed over, and may have lost part of the value"
		}
	}})
}

func (r *replacement) expiryPassed() bool {
	return r.expire != nil && new(LeftOut).hasExpired(expiryOf(r.expire[0], r.expire))
}

// renameStaged completes the values whose commands have all been read.
func (l *Loader) renameStaged() error {
	if len(l.unrenamed) == 0 {
		return nil
	}
	group := slices.Collect(maps.Values(l.unrenamed))
	clear(l.unrenamed)
	l.unrenamedBytes = 0
	err := l.runSteps(group, l.probeStaging, l.holdForTransaction, l.tryInPlace, l.fill,
		l.transact, l.setOwnExpiry, l.rename, l.afterRename)
	if err != nil {
		l.discard(group...)
		return err
	}
	var rejected []*replacement
	for _, r := range group {
		if r.rejection == "" {
			l.loaded.Add(int64(r.commands))
		} else {
			l.reportRejection(r)
			rejected = append(rejected, r)
		}
	}
	l.discard(rejected...)
	return nil
}

func (l *Loader) setOwnExpiry(r *replacement) {
	if r.inPlace {
		return
	}
	if l.step(r, "PERSIST", r.staged); r.expire != nil {
		l.step(r, r.expire...)
	}
}

func (l *Loader) rename(r *replacement) {
	if !r.inPlace {
		l.step(r, "RENAME", r.staged, r.key)
	}
}

func (l *Loader) afterRename(r *replacement) {
	if r.expired {
		l.step(r, "DEL", r.key)
		return
	}
	for _, args := range r.final {
		l.step(r, args...)
	}
}
