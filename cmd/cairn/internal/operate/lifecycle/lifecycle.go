// Package lifecycle adds, removes, replaces and restarts the nodes of a cluster and fails its
// shards over, as an ordinary client that names nodes by address. It prints nothing.
//
// An operation compares the cluster with the requested end state, and returns the missing steps as
// a Plan. Plans depend only on the state of the nodes, so an interrupted operation is resumed by
// planning it again. Each step checks its preconditions again when it runs, because roles can
// change at any time, and the last step verifies the end state.
package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

// Operator plans and executes one operation.
type Operator struct {
	Seed    string // any node, as host:port
	Access  wire.Access
	Timeout time.Duration // for each request
	// Wait limits how long a step may make no progress. It does not limit data transfers.
	Wait time.Duration
	// Force turns the failed checks that an operator may override into warnings.
	Force bool
	// Policy holds the other losses that the operator accepts.
	Policy *loss.Policy
	// JournalDir holds the record of earlier removals, unless it is empty. Without such a record, a
	// node to remove must be a current member, unless IgnoreMissing is set.
	JournalDir    string
	IgnoreMissing bool
	// Logf reports each step as it starts. Progress starts a progress display.
	Logf     func(format string, args ...any)
	Progress func(label, unit string, total int64) (set func(done int64), end func())
	// Waiting, if set, reports the condition being waited for.
	Waiting func(reason string)

	seeds []string // the nodes through which to inspect the cluster; Seed if empty
	pool  remote.Pool
	// reconciling is set by Reconcile, which has no operator to prepare the nodes that it adds.
	reconciling bool
}

// Close closes the connections to the nodes.
func (o *Operator) Close() { o.pool.Close() }

// Plan lists the steps that remain to reach an operation's end state.
type Plan struct {
	Steps    []Step   `json:"steps"`
	Notes    []string `json:"notes"`
	Warnings []string `json:"warnings"`
	// NotErased lists the addresses of the removed nodes that keep values in their files.
	NotErased []string `json:"not_erased,omitempty"`
	// Result describes the end state.
	Result string `json:"-"`

	epilogue    string // follows Result once the plan has been executed
	problems    []error
	overridable int  // the number of problems that Operator.Force overrides
	unchecked   bool // the consequences of moving slots are not known yet
	verify      func(context.Context) error
	// removes lists the addresses to record in the journal, and members identifies their cluster.
	removes, members []string
}

// Step is one change to the cluster.
type Step struct {
	// Action is create, join, replicate, rebalance, drain, failover, remove, configure or persist.
	Action      string `json:"action"`
	Node        string `json:"node"`
	Description string `json:"description"`

	run func(context.Context) error
}

func newPlan() *Plan { return &Plan{Steps: []Step{}, Notes: []string{}, Warnings: []string{}} }

func (p *Plan) step(action, addr, description string, run func(context.Context) error) {
	p.Steps = append(p.Steps, Step{action, addr, description, run})
}

func (p *Plan) note(format string, args ...any) { p.Notes = appendOnce(p.Notes, format, args...) }

func (p *Plan) warn(format string, args ...any) { p.Warnings = appendOnce(p.Warnings, format, args...) }

func appendOnce(lines []string, format string, args ...any) []string {
	if line := fmt.Sprintf(format, args...); !slices.Contains(lines, line) {
		return append(lines, line)
	}
	return lines
}

// reject records a problem that prevents the operation.
func (p *Plan) reject(format string, args ...any) {
	p.problems = append(p.problems, fmt.Errorf(format, args...))
}

// rejectUnlessForced records a problem that prevents the operation, or only a warning if o.Force is
// set.
func (o *Operator) rejectUnlessForced(p *Plan, format string, args ...any) {
	if o.Force {
		p.warn(format, args...)
		return
	}
	p.reject(format, args...)
	p.overridable++
}

// checked returns the plan, or an error that lists all of its problems.
func (p *Plan) checked() (*Plan, error) {
	switch len(p.problems) {
	case 0:
		return p, nil
	case p.overridable:
		return nil, overridableError{errors.Join(p.problems...)}
	}
	return nil, errors.Join(p.problems...)
}

// overridableError lists problems that Operator.Force would all override.
type overridableError struct{ problems error }

func (e overridableError) Unwrap() error { return e.problems }

func (e overridableError) Error() string {
	return (&loss.Error{Cause: e.problems.Error() + "\nNothing was changed", Option: loss.Force}).Error()
}

// withoutOverride removes the advice to pass --force, for an operation that lacks that flag.
func withoutOverride(err error) error {
	if e, ok := errors.AsType[overridableError](err); ok {
		return e.problems
	}
	return err
}

// String formats the plan for display.
func (p *Plan) String() string {
	var b strings.Builder
	if len(p.Steps) > 0 {
		b.WriteString("Plan:\n")
	}
	for i, s := range p.Steps {
		fmt.Fprintf(&b, "  %d. %s\n", i+1, s.Description)
	}
	for _, note := range p.Notes {
		fmt.Fprintf(&b, "Note: %s\n", note)
	}
	for _, warning := range p.Warnings {
		fmt.Fprintf(&b, "Warning: %s\n", warning)
	}
	return b.String()
}

// Execute runs the steps of a plan, and returns nil once the nodes report its end state.
func (o *Operator) Execute(ctx context.Context, p *Plan) error {
	if len(p.removes) > 0 {
		o.recordRemoval(p.removes, p.members)
	}
	err := o.runSteps(ctx, p)
	switch {
	case err == nil:
		p.Result += p.epilogue
		return nil
	case ctx.Err() != nil:
		return errors.New("interrupted: completed steps are kept; run the same command again to resume")
	}
	return fmt.Errorf("%w\nCompleted steps are kept; run the same command again to resume", err)
}

func (o *Operator) runSteps(ctx context.Context, p *Plan) error {
	for i, s := range p.Steps {
		o.Logf("[%d/%d] %s", i+1, len(p.Steps), s.Description)
		if err := s.run(ctx); err != nil {
			return fmt.Errorf("step %d failed: %w", i+1, err)
		}
	}
	if err := p.verify(ctx); err != nil {
		return fmt.Errorf("failed to verify the result: %w", err)
	}
	return nil
}

const (
	pollInterval = 200 * time.Millisecond
	// resendInterval is the time after which a request that a node handles in the background, and
	// may abandon, is sent again.
	resendInterval = 6 * time.Second
)

// errProgress is returned by a condition that is not met yet, but has advanced.
var errProgress = errors.New("still in progress")

// permanentError is returned by a condition that waiting cannot fulfill.
type permanentError struct{ error }

// await polls until condition returns nil. It gives up after o.Wait without progress.
func (o *Operator) await(ctx context.Context, condition func() error) error {
	for deadline := time.Now().Add(o.Wait); ; {
		err := condition()
		var permanent permanentError
		switch {
		case err == nil:
			return nil
		case errors.As(err, &permanent), strings.Contains(err.Error(), "NOPERM"):
			return err
		case errors.Is(err, errProgress):
			deadline = time.Now().Add(o.Wait)
		case time.Now().After(deadline):
			return fmt.Errorf("after %v (--wait): %w", o.Wait, err)
		case o.Waiting != nil:
			o.Waiting(err.Error())
		}
		if err := wake.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// awaitView polls the cluster until condition returns nil.
func (o *Operator) awaitView(ctx context.Context, condition func(*view) error) error {
	return o.await(ctx, func() error {
		v, err := o.inspect(ctx)
		if err != nil {
			return err
		}
		return condition(v)
	})
}

// minVoters is the size of the smallest Raft group that survives the loss of a voter.
const minVoters = 3

// verifyMembers returns a function that verifies a membership change. The Raft group changes voters
// one at a time, so the function also waits until the cluster can tolerate the next failure.
func (o *Operator) verifyMembers(check func(*view) error) func(context.Context) error {
	return func(ctx context.Context) error {
		announce := sync.OnceFunc(func() { o.Logf("Waiting until the Raft group has %d voters", minVoters) })
		return o.awaitView(ctx, func(v *view) error {
			if err := check(v); err != nil {
				return err
			}
			if err := v.checkEnoughVoters(); err != nil {
				announce()
				return err
			}
			return v.checkGroupSettled()
		})
	}
}

// resender limits a request to one successful attempt per resendInterval.
type resender struct{ sent time.Time }

func (r *resender) try(send func() error) error {
	if time.Since(r.sent) < resendInterval {
		return nil
	}
	err := send()
	if err == nil {
		r.sent = time.Now()
	}
	return err
}

func (o *Operator) client(a wire.Access) *admin.Client {
	return &admin.Client{Access: a, Timeout: o.Timeout, AllowStandalone: true}
}

// send sends a command to a node of the cluster.
func (o *Operator) send(ctx context.Context, addr string, command ...string) error {
	if command[0] == "CLUSTER" && command[1] == "RESET" { // the caller checks the result
		o.Access.Pin.ExpectEmpty(addr)
	}
	if _, err := o.client(o.Access).Call(ctx, addr, command...); err != nil {
		return fmt.Errorf("%s: %s: %w", addr, strings.Join(command[:2], " "), err)
	}
	return nil
}
