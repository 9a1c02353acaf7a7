package console

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// A job is an operation that changes the cluster. It is first planned, which changes nothing, and
// runs only after the user has confirmed the plan.

// States of a job.
const (
	planned = "planned"
	running = "running"
	done    = "done"
	failed  = "failed"
	stopped = "stopped"
)

// jobState is the part of a job that the page displays.
type jobState struct {
	ID    string   `json:"id"`
	Kind  string   `json:"kind"` // see jobRequest
	Title string   `json:"title"`
	State string   `json:"state"`
	Plan  string   `json:"plan"`  // description of the plan
	Idle  bool     `json:"idle"`  // the plan is empty
	Lines []string `json:"lines"` // output so far
	Done  int64    `json:"done"`  // of Total steps
	Total int64    `json:"total"`
	// Warning describes the data that the job destroys.
	Warning string `json:"warning,omitempty"`
	// Skipped counts the records of an import that did not become keys.
	Skipped int64 `json:"skipped,omitempty"`
	// Incomplete is set if the job has had a loss that the user accepted.
	Incomplete bool `json:"incomplete,omitempty"`
	// Option accepts the loss because of which the job has failed.
	Option loss.Option `json:"option,omitempty"`
	// File is the name of the file that the page must download once the job has started.
	File string `json:"file,omitempty"`
}

type job struct {
	jobState
	user string // the only user who may see it
	// session provides the credentials that run uses. Both session and run are nil once the job has
	// ended.
	session *session
	run     func(ctx context.Context, j *job) error
	stop    context.CancelFunc
	all     *jobs
	// download passes the content of File to the one request that has claimed it.
	download chan *io.PipeReader
	claimed  bool
}

// onKeys reports whether the job affects only keys, and not the cluster.
func (j *job) onKeys() bool {
	return slices.Contains([]string{"delete", "export", "import", "restore"}, j.Kind)
}

// excludes reports whether two jobs cannot run at the same time.
func (j *job) excludes(other *job) bool {
	if j.Kind == "scrub" || other.Kind == "scrub" {
		return j.Kind == other.Kind
	}
	// The title of a job on keys contains their names, so other users must not see it.
	return other.onKeys() == j.onKeys() && (!j.onKeys() || other.user == j.user)
}

// jobs holds the most recent jobs. It runs at most one cluster job at a time, plus one scrub and
// one job on keys per user, so that neither can delay a failover.
type jobs struct {
	mu   sync.Mutex
	list []*job
	wait sync.WaitGroup
}

const (
	maxJobs  = 20
	maxLines = 200 // output lines per job
)

func (all *jobs) add(j *job) jobState {
	all.mu.Lock()
	defer all.mu.Unlock()
	j.ID, j.State, j.Lines, j.all = rand.Text(), planned, []string{}, all
	all.list = slices.DeleteFunc(all.list, func(old *job) bool { return old.State == planned && old.session == j.session })
	if len(all.list) >= maxJobs {
		all.list = slices.DeleteFunc(all.list, func(old *job) bool { return old.State != running })
	}
	all.list = append(all.list, j)
	return j.jobState
}

// of returns the jobs that a user has started, newest first.
func (all *jobs) of(user string) []jobState {
	all.mu.Lock()
	defer all.mu.Unlock()
	states := []jobState{}
	for _, j := range slices.Backward(all.list) {
		if j.user == user && j.State != planned {
			state := j.jobState
			state.Lines = slices.Clone(state.Lines)
			states = append(states, state)
		}
	}
	return states
}

// endSession discards the plans of an ended session and stops its running job, so that nothing
// retains its password.
func (all *jobs) endSession(s *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.list = slices.DeleteFunc(all.list, func(j *job) bool { return j.session == s && j.State == planned })
	for _, j := range all.list {
		if j.session == s {
			j.stop()
		}
	}
}

// busy reports whether a session has a running job.
func (all *jobs) busy(s *session) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.ContainsFunc(all.list, func(j *job) bool { return j.session == s && j.State == running })
}

func (all *jobs) close() {
	all.mu.Lock()
	for _, j := range all.list {
		if j.stop != nil {
			j.stop()
		}
	}
	all.mu.Unlock()
	all.wait.Wait()
}

func (j *job) log(text string) {
	j.all.mu.Lock()
	defer j.all.mu.Unlock()
	for line := range strings.Lines(text) {
		j.Lines = append(j.Lines, strings.TrimRight(line, "\n"))
	}
	j.Lines = j.Lines[max(0, len(j.Lines)-maxLines):]
}

func (j *job) logf(format string, args ...any) { j.log(fmt.Sprintf(format, args...)) }

func (j *job) progress(steps, total int64) {
	j.all.mu.Lock()
	defer j.all.mu.Unlock()
	j.Done, j.Total = steps, total
}

func (j *job) moving(total int) (set func(int64), end func()) {
	set = func(n int64) { j.progress(n, int64(total)) }
	set(0)
	return set, func() {}
}

// begin starts a planned job.
func (c *Console) begin(s *session, r *http.Request) (any, error) {
	var which struct{ ID string }
	if err := read(r, &which); err != nil {
		return nil, err
	}
	return struct{}{}, c.jobs.begin(s, which.ID)
}

func (all *jobs) begin(s *session, id string) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	i := slices.IndexFunc(all.list, func(j *job) bool { return j.ID == id && j.session == s && j.State == planned })
	if i < 0 {
		return httpError{http.StatusConflict, "this plan is out of date: create a new one"}
	}
	j := all.list[i]
	for _, other := range all.list {
		if other.State == running && j.excludes(other) {
			return httpError{http.StatusConflict, "another job is running: " + other.Title}
		}
	}
	var ctx context.Context
	ctx, j.stop = context.WithCancel(context.Background())
	j.State = running
	all.wait.Go(func() {
		err := j.run(ctx, j)
		if err != nil {
			j.log(err.Error())
		}
		all.mu.Lock()
		defer all.mu.Unlock()
		switch {
		case ctx.Err() != nil:
			j.State = stopped
		case err != nil:
			j.State, j.Option = failed, optionFor(err)
		default:
			j.State = done
		}
		j.stop()
		j.session, j.run = nil, nil
	})
	return nil
}

// cancel stops a running job.
func (c *Console) cancel(s *session, r *http.Request) (any, error) {
	var which struct{ ID string }
	if err := read(r, &which); err != nil {
		return nil, err
	}
	c.jobs.mu.Lock()
	defer c.jobs.mu.Unlock()
	for _, j := range c.jobs.list {
		if j.ID == which.ID && j.user == s.account.User && j.stop != nil {
			j.stop()
		}
	}
	return struct{}{}, nil
}

// jobRequest is the page's request to plan a job.
type jobRequest struct {
	Kind string // rebalance, drain, failover, backup, scrub, delete, export, import or restore
	By   string // rebalance: keys, bytes, slots or load
	Node string // drain, failover: its address
	Name string // backup

	DB      int    // delete, export, restore
	Pattern string // delete, export; see searchPattern
	Format  string // export: jsonl or csv
	Key, At string // restore; see pastKey
	Prefix  string // restore: prepended to the key's name

	Import importRequest

	Accept    []loss.Option // see losses.go
	UTCOffset int           // export: of the browser, in minutes
}

// plan plans a job and returns its description.
func (c *Console) plan(s *session, r *http.Request) (any, error) {
	var want jobRequest
	if err := read(r, &want); err != nil {
		return nil, err
	}
	var j *job
	var err error
	switch want.Kind {
	case "rebalance", "drain":
		j, err = c.planMoves(r.Context(), s, want)
	case "failover":
		j, err = c.planFailover(s, want.Node)
	case "backup":
		j = c.planBackup(s, want.Name)
	case "scrub":
		j = c.planScrub(s)
	case "delete":
		j, err = c.planDelete(r.Context(), s, want)
	case "export":
		j, err = c.planExport(r.Context(), s, want)
	case "import":
		want.Import.Partial = want.Import.Partial || slices.Contains(want.Accept, loss.Partial)
		j, err = c.planImport(r.Context(), s, want.Import)
	case "restore":
		j, err = c.planRestore(r.Context(), s, want)
	default:
		err = httpError{http.StatusBadRequest, "unknown job " + want.Kind}
	}
	if err != nil {
		return nil, err
	}
	j.Kind, j.user, j.session = want.Kind, s.account.User, s
	var state jobState
	err = c.sessions.during(s, func() { state = c.jobs.add(j) })
	return state, err
}

// Rebalance parameters. The tolerances match those of "cairn cluster rebalance".
const (
	measureLoad   = 10 * time.Second
	tolerance     = 2
	loadTolerance = 10
	nodeWait      = time.Minute
)

func (c *Console) planMoves(ctx context.Context, s *session, want jobRequest) (*job, error) {
	if !slices.Contains([]string{"keys", "bytes", "slots", admin.ByLoad}, want.By) {
		return nil, httpError{http.StatusBadRequest, "the balancing metric must be keys, bytes, slots or load"}
	}
	moves := &admin.Rebalance{
		Seeds: c.addresses(), By: want.By, Tolerance: tolerance, Access: s.account.Apply(c.Access),
		Over: measureLoad, Timeout: c.Timeout, Wait: nodeWait,
	}
	title := "Rebalance the shards by " + want.By
	if want.By == admin.ByLoad {
		moves.Tolerance = loadTolerance
	}
	if want.Kind == "drain" {
		moves.Drain, title = []string{want.Node}, "Drain all slots from "+want.Node
	}
	plan, err := moves.Plan(ctx)
	if err == nil {
		err = plan.Err()
	}
	if err != nil {
		return nil, err
	}
	text := plan.String()
	if plan.Slots() > 0 {
		text += "The cluster stays online. You can stop the job; completed migrations are kept."
	}
	return &job{
		Title: title, Plan: text, Idle: plan.Slots() == 0,
		run: func(ctx context.Context, j *job) error {
			moves.Logf, moves.Moving = j.logf, j.moving
			return moves.Execute(ctx, plan)
		},
	}, nil
}

func (c *Console) planFailover(s *session, addr string) (*job, error) {
	s.watcher.mu.Lock()
	defer s.watcher.mu.Unlock()
	var replica, primary admin.Member
	for _, m := range s.watcher.report.Members() {
		if m.Role == "primary" {
			primary = m // its replicas are listed next
		} else if m.Address == addr {
			replica = m
			break
		}
	}
	if replica.ID == "" || s.watcher.newest.Standalone {
		return nil, httpError{http.StatusBadRequest, addr + " is not a replica in a cluster"}
	}
	text := fmt.Sprintf("%s becomes the primary of slots %s, and %s its replica.\nClients pause for 30 to 140 ms and are redirected. No data is lost.", addr, admin.BriefSlots(primary.Slots), primary.Name())
	return &job{Title: "Fail over to " + addr, Plan: text, run: func(ctx context.Context, j *job) error {
		return c.failover(ctx, s.account, addr, j)
	}}, nil
}

// failoverTimeout limits the wait for a replica's promotion.
const failoverTimeout = 30 * time.Second

func (c *Console) failover(ctx context.Context, account Account, addr string, j *job) error {
	ctx, cancel := context.WithTimeout(ctx, failoverTimeout)
	defer cancel()
	return c.withConn(ctx, account, addr, func(conn *wire.Conn) error {
		if _, err := do(conn, "CLUSTER", "FAILOVER"); err != nil {
			return err
		}
		for {
			v, err := do(conn, "INFO", "replication")
			if err != nil {
				return err
			}
			if wire.Fields(v.Text)["role"] == "master" {
				j.log(addr + " is now the primary")
				return nil
			}
			if wake.Sleep(ctx, 50*time.Millisecond) != nil {
				return fmt.Errorf("%s was not promoted; see its log for the cause", addr)
			}
		}
	})
}

func (c *Console) planBackup(s *session, name string) *job {
	text := fmt.Sprintf("Backs up the current state as %s, to the nodes' backup storage.\nAll shards pause writes for a few milliseconds, so that the backup is consistent across them.", name)
	return &job{Title: "Back up as " + name, Plan: text, run: func(ctx context.Context, j *job) error {
		return c.BackUp(ctx, s.account, c.addresses()[0], name, j.log)
	}}
}
