package standby

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
)

const (
	// pollInterval is how often Run reads the records. It adds to the pause of a switchover.
	pollInterval = 50 * time.Millisecond
	// maxBackoff is the longest pause between two attempts to copy.
	maxBackoff = 10 * time.Second
)

// ErrSuperseded indicates that another Run has become the standby's writer.
var ErrSuperseded = errors.New("another cairn standby run has taken over")

// runner is the state of Run.
type runner struct {
	logf    func(format string, args ...any)
	replace bool // see load.Mirror.AcceptLoss
	// claimed is the record with which this process has last become the writer of claimedOn.
	claimed   record
	claimedOn *Cluster
	logged    string
}

// Run makes standby a standby of active, if it has no role yet. It then copies between the two, in
// whichever direction their roles give, until ctx ends or another Run takes over.
func Run(ctx context.Context, active, standby *Cluster, losses *loss.Policy, logf func(format string, args ...any)) error {
	if err := pair(ctx, active, standby, losses); err != nil {
		return err
	}
	r := &runner{logf: logf, replace: losses.Accepts(loss.Replace)}
	for pause := pollInterval; ; {
		began := time.Now()
		err := r.step(ctx, active, standby)
		if time.Since(began) > maxBackoff {
			pause, r.logged = pollInterval, ""
		}
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, ErrSuperseded):
			return err
		case err != nil:
			r.logOnce(fmt.Sprintf("failed to copy; retrying: %v", err))
			pause = min(2*pause, maxBackoff)
		default:
			pause = pollInterval
		}
		wake.Sleep(ctx, pause)
	}
}

func (r *runner) logOnce(line string) {
	if line != r.logged {
		r.logged = line
		r.logf("%s", line)
	}
}

// step copies until the roles change, or returns at once if they give no direction.
func (r *runner) step(ctx context.Context, a, b *Cluster) error {
	ofA, err := a.anyRecord(ctx)
	if err != nil {
		return err
	}
	ofB, err := b.anyRecord(ctx)
	if err != nil {
		return err
	}
	if ofA.follows(b) && ofB.leads() {
		a, b, ofA, ofB = b, a, ofB, ofA
	}
	switch {
	case ofB.follows(a) && ofA.leads() && ofB.term <= ofA.term:
		if err := r.claim(ctx, b, ofB); err != nil {
			return err
		}
		r.logOnce(fmt.Sprintf("copying %s to %s", a, b))
		return r.copyUntilChange(ctx, a, b, ofA)
	case ofA.leads() && ofB.leads():
		r.logOnce("neither cluster is a standby; waiting for cairn standby rejoin")
	default:
		r.logOnce(fmt.Sprintf("waiting for a switchover to finish: %s, and %s", ofA.describe(a), ofB.describe(b)))
	}
	return nil
}

// claim makes this process the only writer of a standby.
func (r *runner) claim(ctx context.Context, c *Cluster, now record) error {
	switch {
	case r.claimedOn != c || now.term > r.claimed.term:
		// Unlike Cluster.change, this cannot mistake another writer's record for its own.
		next := now.next(now.role, now.peer, now.term)
		if err := c.propose(ctx, next); err != nil {
			return err
		}
		r.claimed, r.claimedOn = next, c
	case now.generation > r.claimed.generation:
		return ErrSuperseded
	}
	return c.enforce(ctx, r.claimed)
}

// pair gives new clusters their roles, and rejects clusters that belong to different pairs.
func pair(ctx context.Context, active, standby *Cluster, losses *loss.Policy) error {
	if err := checkDistinct(active, standby); err != nil {
		return err
	}
	ofActive, err := active.anyRecord(ctx)
	if err != nil {
		return err
	}
	ofStandby, err := standby.anyRecord(ctx)
	switch {
	case err != nil:
		return err
	case ofStandby.role != epoch.RoleNone && (ofStandby.peer == active.ID || ofActive.peer == standby.ID && ofActive.follows(standby)):
		return nil
	case ofStandby.role != epoch.RoleNone || ofActive.role.RejectsClients():
		return fmt.Errorf("the clusters are not a pair: %s, and %s. A new standby must be the second address, and a new cluster",
			ofActive.describe(active), ofStandby.describe(standby))
	}
	if err := checkReplaceable(ctx, active, standby, losses); err != nil {
		return err
	}
	term := max(ofActive.term, 1)
	if _, err := active.change(ctx, ofActive, epoch.RoleActive, standby.ID, term); err != nil {
		return err
	}
	if ofStandby, err = standby.change(ctx, ofStandby, epoch.RoleStandby, active.ID, term); err != nil {
		return err
	}
	if err := standby.enforce(ctx, ofStandby); err != nil || losses.Accepts(loss.Replace) {
		return err
	}
	// Clients could write until now.
	if written, err := standby.hasData(ctx); err != nil || !written {
		return err
	}
	err = fmt.Errorf("a client has just written to %s, so it has not become a standby: stop the client, and use cairn standby rejoin --force", standby)
	return errors.Join(err, standby.activate(ctx, ofStandby, active.ID, term))
}

func checkReplaceable(ctx context.Context, active, standby *Cluster, losses *loss.Policy) error {
	overwrites, err := standby.hasData(ctx)
	if err != nil || !overwrites {
		return err
	}
	switch copies, err := active.hasData(ctx); {
	case err != nil:
		return err
	case !copies:
		return fmt.Errorf("%s is empty, and %s is not: the active cluster must be the first address", active, standby)
	}
	return losses.Check(loss.Replace, "%s has keys, functions or indexes, which the copy replaces", standby)
}

// hasData reports whether the cluster has anything that a copy would delete.
func (c *Cluster) hasData(ctx context.Context) (bool, error) {
	counts, err := survey(ctx, c, func(conn *remote.Conn) (int, error) {
		databases, err := conn.Info("keyspace")
		if err != nil {
			return 0, err
		}
		libraries, err := readLibraries(conn)
		if err != nil {
			return 0, err
		}
		search, err := readSearch(conn)
		return len(databases) + len(libraries) + len(search.indexes) + len(search.temporary) + len(search.dictionaries), err
	})
	total := 0
	for _, n := range counts {
		total += n
	}
	return total > 0, err
}
