package load

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// On Redis, Valkey and earlier releases of Cairn, the loader manages the staging key itself, and
// needs neither transactions nor scripts. Each step starts only if the one before it has succeeded:
//
//  1. Build the value in the staging key, which gets a TTL after its first command.
//  2. Remove that TTL, and set the value's own. If there was none to remove, the staging key was
//     evicted or has expired, and a later command has recreated it with only part of the value.
//  3. Rename the staging key.
//  4. Restore the links of a time series, which RENAME would remove from its source.
//
// Values take these steps in groups, so that a small one costs no round trip of its own.

const maxUnrenamed = 1024

// renameState is the part of a replacement that only this file uses.
type renameState struct {
	staged        string // the name of the staging key
	node          string // the node that has answered the commands so far
	expire, links []string
	expired       bool // the value's own expiry has deleted the staging key
}

// stageForRename sends the buffered commands of a replacement to its staging key.
func (l *Loader) stageForRename(r *replacement, last bool) error {
	ttl := strconv.FormatInt(keys.StagingTTL.Milliseconds(), 10)
	first := r.id == 0
	if first {
		r.id = newStagingID()
		r.staged = string(keys.StagingName([]byte(r.key), uint64(r.id)))
	} else { // PEXPIRE has the option XX only since Redis 7
		l.step(r, "PERSIST", r.staged)
		l.step(r, "PEXPIRE", r.staged, ttl)
	}
	for _, args := range r.part {
		switch name := strings.ToUpper(args[0]); name {
		case "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT":
			r.expire = append([]string{name, r.staged}, args[2:]...)
		case "CAIRN.TSLINK":
			r.links = args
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
	if !last {
		return l.flush()
	}
	var err error
	if l.unrenamed[r.key] != nil || len(l.unrenamed) >= maxUnrenamed {
		err = l.renameStaged()
	}
	l.unrenamed[r.key] = r
	return err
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
		case (name == "PERSIST" || name == "PEXPIRE") && v.Int() == 0:
			r.rejection = "the incomplete value was evicted or has expired"
		case name == "PERSIST" && node != r.node && slices.Contains(nodes(&l.topology)[len(l.topology.Shards):], node):
			r.rejection = "the target has failed over, and may have lost part of the value"
		}
	}})
}

func (r *replacement) expiryPassed() bool {
	return r.expire != nil && new(LeftOut).hasExpired(expiryOf(r.expire[0], r.expire))
}

// renameStaged completes the values whose commands have all been sent.
func (l *Loader) renameStaged() error {
	if len(l.unrenamed) == 0 {
		return nil
	}
	group := slices.Collect(maps.Values(l.unrenamed))
	clear(l.unrenamed)
	err := l.awaitReplies()
	for _, step := range []func(*replacement){l.setOwnExpiry, l.rename, l.afterRename} {
		for _, r := range group {
			if err == nil && r.rejection == "" {
				step(r)
			}
		}
		err = l.awaitReplies()
	}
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
	if l.step(r, "PERSIST", r.staged); r.expire != nil {
		l.step(r, r.expire...)
	}
}

func (l *Loader) rename(r *replacement) { l.step(r, "RENAME", r.staged, r.key) }

func (l *Loader) afterRename(r *replacement) {
	if r.expired {
		l.step(r, "DEL", r.key)
	} else if r.links != nil {
		l.step(r, r.links...)
	}
}
