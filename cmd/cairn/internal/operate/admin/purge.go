package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	purgeCommand = "CAIRN.PURGE"
	// The interval between polls doubles, so that a short purge is reported promptly.
	firstPurgePoll, maxPurgePoll = 25 * time.Millisecond, 500 * time.Millisecond
	// maxPurgeFailures is the number of a node's failed attempts after which the command ends.
	maxPurgeFailures = 3
	// maxPurgeRequests limits how often changes of slot owners make the command start again.
	maxPurgeRequests = 5
)

// Purge erases deleted data from all nodes of a cluster, or from a standalone node and its
// replicas. The nodes do the work, and continue if the command ends; see package
// server/internal/purge.
type Purge struct {
	Client Client
	// Wait is how long a member may be unreachable or disconnected from its primary.
	Wait time.Duration
	// Resume waits for the latest request instead of making a new one.
	Resume bool
	// Rollbacks permits the deletion of rollback files.
	Rollbacks bool
	// Forget lists the addresses of former standalone peers that will not return.
	Forget []string
	// Progress receives a line that describes the current state, and Event one for each change of
	// plan.
	Progress, Event func(line string)

	roster
	id       int64 // of the request: Unix milliseconds, and higher than all earlier ones
	requests int
	// reclaimed is set once all members have the deletions of the request in their logs.
	reclaimed bool
}

// PurgePlan describes the nodes before a purge.
type PurgePlan struct {
	Members     []string `json:"members"`
	Unreachable []string `json:"unreachable,omitempty"`
	// RollbackFiles has an entry "ADDRESS: PATH" for each file.
	RollbackFiles []string `json:"rollback_files,omitempty"`
	// Unfinished is the time of an earlier request that a member has not completed, or zero.
	Unfinished time.Time `json:"unfinished,omitzero"`
}

// Plan finds the members, and fails if one of them cannot purge. It changes nothing. The caller
// must call Close afterwards.
func (p *Purge) Plan(ctx context.Context, seed string) (*PurgePlan, error) {
	p.Client.AllowStandalone, p.Client.Pool, p.Client.Extra = true, new(remote.Pool), [][]string{{purgeCommand, "STATUS"}}
	p.roster = roster{client: &p.Client, ignored: map[string]bool{}}
	if err := p.open(ctx, seed); err != nil {
		return nil, err
	}
	if err := p.exclude(); err != nil {
		return nil, err
	}
	var plan PurgePlan
	var unable []error
	for _, m := range p.members {
		plan.Members = append(plan.Members, m.name())
		if m.unable() {
			unable = append(unable, fmt.Errorf("%s: %w", m.name(), m.err))
		} else if m.err != nil {
			plan.Unreachable = append(plan.Unreachable, m.name())
		}
		for _, path := range m.rollbackFiles() {
			plan.RollbackFiles = append(plan.RollbackFiles, m.name()+": "+path)
		}
		if m.number("requested-id") > m.number("completed-id") {
			plan.Unfinished = time.UnixMilli(p.latestRequest())
		}
	}
	if p.Resume && p.latestRequest() == 0 {
		unable = append(unable, errors.New("there is no purge to resume"))
	}
	return &plan, errors.Join(unable...)
}

// Close closes the connections.
func (p *Purge) Close() { p.Client.Pool.Close() }

// exclude removes the members that are listed in Forget.
func (p *Purge) exclude() error {
	for _, addr := range p.Forget {
		i := slices.IndexFunc(p.members, func(m *purgeMember) bool { return m.addr == addr })
		if i >= 0 && (!p.members[i].absent || p.members[i].err == nil) {
			return fmt.Errorf("%s is a current member, and cannot be forgotten", addr)
		}
		p.ignored[addr] = true
	}
	p.dropStrangers()
	return nil
}

func (m *purgeMember) name() string { return cmp.Or(m.addr, m.id) }

// unable reports whether waiting for the member is pointless.
func (m *purgeMember) unable() bool {
	return m.err != nil && (errors.Is(m.err, errTooOld) || isAuthError(m.err.Error()))
}

func (p *Purge) latestRequest() (id int64) {
	for _, m := range p.members {
		id = max(id, m.number("requested-id"))
	}
	return id
}

// Run requests the purge, and waits until every member has confirmed it, or cannot. The result is
// valid even after an error.
func (p *Purge) Run(ctx context.Context) (*PurgeResult, error) {
	began := time.Now()
	err := p.await(ctx)
	r := p.result(time.Since(began))
	if err == nil {
		err = r.err()
	}
	if err == nil {
		r.Backups, err = p.listBackups(ctx)
	}
	if r.Complete = err == nil; err != nil {
		r.Error = err.Error()
	}
	return r, err
}

func (p *Purge) await(ctx context.Context) error {
	if p.Resume {
		p.id = p.latestRequest()
		p.reclaimed = p.allReclaimed()
	} else if err := p.newRequest(ctx); err != nil {
		return err
	}
	for pause := firstPurgePoll; ; pause = min(2*pause, maxPurgePoll) {
		if p.ownersChanged() {
			p.Event("A failover or a slot migration has interfered; starting again.")
			if err := p.newRequest(ctx); err != nil {
				return err
			}
			continue
		}
		eachMember(p.members, func(m *purgeMember) { p.instruct(ctx, m) })
		settled := p.settled(time.Now())
		if p.Progress(p.describe()); settled {
			return nil
		}
		if err := wake.Sleep(ctx, pause); err != nil {
			return err
		}
		if p.refresh(ctx); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// newRequest waits for running slot migrations, and chooses an ID that no member has seen.
func (p *Purge) newRequest(ctx context.Context) error {
	if p.requests++; p.requests > maxPurgeRequests {
		return errors.New("slots keep changing their owners; run the command again when the cluster is stable")
	}
	for deadline := time.Now().Add(p.Wait); ; {
		if p.refresh(ctx); ctx.Err() != nil {
			return ctx.Err()
		}
		i := slices.IndexFunc(p.members, (*purgeMember).migrating)
		if i < 0 {
			break
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s is migrating slots; run the command again when that has finished, or with a longer --wait", p.members[i].name())
		}
		p.Progress("Waiting for a slot migration to end")
		wake.Sleep(ctx, maxPurgePoll)
	}
	p.id, p.reclaimed = max(time.Now().UnixMilli(), p.latestRequest()+1), false
	for _, m := range p.members {
		m.slots = nil
	}
	return nil
}

func (m *purgeMember) migrating() bool { return m.err == nil && len(m.last.moves) > 0 }

func (p *Purge) allReclaimed() bool {
	return !slices.ContainsFunc(p.members, func(m *purgeMember) bool { return m.number("reclaimed-id") < p.id })
}

// ownersChanged reports whether a member may have received slots from a primary that had yet to
// delete their expired keys and dead sub-keys. That can happen only at the start of a purge.
func (p *Purge) ownersChanged() bool {
	if p.reclaimed {
		return false
	}
	p.reclaimed = p.allReclaimed()
	changed := false
	for _, m := range p.members {
		if m.err != nil {
			continue
		}
		slots := rangesText(m.last.Self().Slots)
		m.slots = cmp.Or(m.slots, &slots)
		changed = changed || m.migrating() || len(m.last.Self().Slots) > 0 && slots != *m.slots
	}
	return changed
}

// instruct sends a member the commands that it still needs. The next poll shows their effect.
func (p *Purge) instruct(ctx context.Context, m *purgeMember) {
	call := func(args ...string) (v wire.Value) {
		if m.err == nil {
			v, m.err = p.Client.Call(ctx, m.addr, append([]string{purgeCommand}, args...)...)
		}
		return v
	}
	if m.number("requested-id") < p.id {
		call("START", strconv.FormatInt(p.id, 10))
	}
	if p.Rollbacks && len(m.rollbackFiles()) > 0 {
		m.deleted = append(m.deleted, call("ROLLBACKS").Strings()...)
	}
	for _, addr := range m.status.Field("absent-peers").Strings() {
		if slices.Contains(p.Forget, addr) {
			call("FORGET", addr)
		}
	}
}

// confirmed reports whether a member has erased the data. A running sync may bring it back.
func (p *Purge) confirmed(m *purgeMember) bool {
	return m.number("completed-id") >= p.id && len(m.rollbackFiles()) == 0 && m.last.fields["master_sync_in_progress"] != "1"
}

// problemOf returns why a member cannot confirm, and whether that is final. A member that waits for
// something is expected to continue, unless another member has a problem, which may be the cause.
func (p *Purge) problemOf(m *purgeMember, othersHaveProblems bool) (problem string, final bool) {
	n, waiting := &m.last, m.status.Field("waiting-for").Text
	disconnected := n.fields["master_link_status"] == "down" && n.fields["master_sync_in_progress"] != "1"
	archiveFails := n.Self().Primary == "" && n.fields["backup_state"] != "ok" && n.fields["backup_last_error"] != ""
	switch {
	case p.confirmed(m):
		return "", false
	case m.err != nil:
		return m.err.Error(), m.unable()
	case m.number("requested-id") < p.id:
		return "", false
	case m.number("failures") >= maxPurgeFailures:
		return "its purge keeps failing: " + m.status.Field("last-error").Text, true
	case m.number("completed-id") >= p.id && len(m.rollbackFiles()) > 0 && !p.Rollbacks:
		return "it has new rollback files: " + strings.Join(m.rollbackFiles(), " ") + "; load what you need from them, then pass --rollbacks", true
	case waiting != "" && disconnected:
		return "it is disconnected from its primary", false
	case waiting != "" && archiveFails:
		return "its backup is failing: " + n.fields["backup_last_error"], false
	case waiting != "" && othersHaveProblems:
		return "it is waiting for " + waiting, false
	}
	return "", false
}

// settled reports whether each member has either confirmed, or has had a problem for p.Wait.
func (p *Purge) settled(now time.Time) bool {
	anyProblem := slices.ContainsFunc(p.members, func(m *purgeMember) bool {
		problem, _ := p.problemOf(m, false)
		return problem != ""
	})
	settled := true
	for _, m := range p.members {
		problem, final := p.problemOf(m, anyProblem)
		if m.problem == "" {
			m.since = now
		}
		m.problem = problem
		settled = settled && (p.confirmed(m) || problem != "" && (final || now.Sub(m.since) >= p.Wait))
	}
	return settled
}
