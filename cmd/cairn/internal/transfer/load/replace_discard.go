package load

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	discardTimeout       = 5 * time.Second // for one attempt
	discardRetryInterval = 250 * time.Millisecond
)

// discard gives up replacements and deletes their staging keys, which otherwise occupy the target
// until they expire. If a primary is down, it waits for the failover, unless it is interrupted.
func (l *Loader) discard(all ...*replacement) {
	_ = l.awaitReplies() // a failure has canceled l
	var staged []*replacement
	for _, r := range all {
		if r.overwritten {
			l.report("the key " + quoted(r.key) + " was written in place, and may be incomplete")
		}
		if !l.mayHaveLostParts(r) { // only the last part may or may not have been applied
			r.firstID = max(r.firstID, r.id-1)
		}
		if r.failed = true; r.id != 0 && !r.inPlace {
			staged = append(staged, r)
		}
	}
	owners, deadline := l.topology, time.Now().Add(retryTimeout)
	for len(staged) > 0 {
		lastAttempt := len(replicas(&l.topology)) == 0 || l.caller.Err() != nil || time.Now().After(deadline)
		if staged = l.unstageAll(&owners, staged, lastAttempt); len(staged) == 0 {
			return
		}
		_ = wake.Sleep(l.caller, discardRetryInterval) // an interrupt leaves one more attempt
		ctx, cancel := context.WithTimeout(l.caller, discardTimeout)
		if _, now, err := l.locate(ctx); err == nil {
			owners = now
		}
		cancel()
	}
}

// mayHaveLostParts reports whether a node has failed, or has not found the staging key.
func (l *Loader) mayHaveLostParts(r *replacement) bool {
	return l.ctx.Err() != nil && l.caller.Err() == nil || strings.Contains(r.rejection, "lost in a failover")
}

// unstageAll returns the replacements whose node was unavailable, unless this is the last attempt.
// It has its own connections, because it must also work after a failure or an interrupt.
func (l *Loader) unstageAll(owners *wire.Topology, staged []*replacement, lastAttempt bool) (remaining []*replacement) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(l.ctx), discardTimeout)
	defer cancel()
	cleaner := newLane(&Loader{ctx: ctx, target: l.target}, "")
	defer cleaner.close()
	for _, r := range staged {
		i := slices.IndexFunc(owners.Shards, func(s wire.Shard) bool { return s.Has(max(r.slot, 0)) })
		cleaner.addr = owners.Shards[max(i, 0)].Primary
		v, err := cleaner.unstage(r)
		if err != nil && !lastAttempt {
			remaining = append(remaining, r)
		} else if err != nil || v.IsError() {
			l.note(fmt.Sprintf("failed to delete a staging key: %v (%s)", cmp.Or(err, v.Err()), quoted(r.key)))
		}
	}
	return remaining
}

// unstage deletes the staging key of a value, and returns the first error reply. Each part renames
// the key, and a failover can undo any number of parts, so it may have any of its names so far.
func (n *lane) unstage(r *replacement) (v wire.Value, err error) {
	send := func(args ...string) (wire.Value, error) {
		return n.sendWithRetry(&sentCommand{args: args, db: r.db, slot: r.slot})
	}
	if r.staged != "" {
		return send("DEL", r.staged)
	}
	for ; r.id >= r.firstID; r.id-- { // a later attempt continues here
		if v, err = send("CAIRN.UNSTAGE", r.key, strconv.FormatInt(r.id, 10)); err != nil || v.IsError() {
			break
		}
	}
	return v, err
}
