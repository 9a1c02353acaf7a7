package standby

import (
	"context"
	"fmt"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/changes"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
)

// RejoinResult describes a rejoin.
type RejoinResult struct {
	// Rejoined is set once the returning cluster is a standby.
	Rejoined bool `json:"rejoined"`
	// Saved and Deleted count the keys that it has written and deleted since the last position that
	// the other cluster had copied.
	Saved   int64 `json:"saved_keys"`
	Deleted int64 `json:"deleted_keys"`
}

// Rejoin makes old, which was active before a promotion, a standby of active. It first saves the
// keys that active may lack to a new file; see saveChanged.
func Rejoin(ctx context.Context, active, old *Cluster, path string, o Options) (result RejoinResult, err error) {
	ofActive, ofOld, err := records(ctx, active, old)
	switch {
	case err != nil:
		return result, err
	case ofActive.role == epoch.RoleActive && ofOld.follows(active):
		o.Logf("%s is already a standby of %s.", old, active)
		return RejoinResult{Rejoined: true}, nil
	case ofActive.role != epoch.RoleActive || !ofOld.leads() || ofActive.peer != old.ID && ofOld.peer != active.ID:
		return result, fmt.Errorf("the first address must be the promoted cluster, and the second its former active cluster: %s, and %s",
			ofActive.describe(active), ofOld.describe(old))
	case ofOld.term >= ofActive.term:
		if err := o.Losses.Check(loss.Force, "%s was promoted after %s, and loses its writes since then; the addresses may be swapped", old, active); err != nil {
			return result, err
		}
	}
	from, err := lastCopied(ctx, active, ofActive, old)
	if err == nil {
		err = checkAbsent(path)
	}
	if err != nil {
		return result, err
	}
	plan := fmt.Sprintf("%s stops accepting writes. Its keys that %s may lack are saved in %s, and then replaced.", old, active, path)
	if ok, err := o.Approve(plan); !ok {
		return result, err
	}
	if ofOld, err = old.change(ctx, ofOld, epoch.RoleFenced, active.ID, ofOld.term); err != nil {
		return result, err
	}
	if err = old.enforce(ctx, ofOld); err == nil {
		result, err = saveChanged(ctx, old, from, path, o.Logf)
	}
	if err != nil {
		return result, fmt.Errorf("%s rejects writes, but is not a standby until you repeat this command: %w", old, err)
	}
	if err = follow(ctx, active, old, ofActive, ofOld); err != nil {
		return result, fmt.Errorf("%s rejects writes, but is not a standby until you repeat this command with another -o: %w", old, err)
	}
	result.Rejoined = true
	o.Logf("Saved %s in %s.", human.Count(result.Saved, "key", "keys"), path)
	if result.Deleted > 0 {
		o.Logf("Listed %s in %s.", human.Count(result.Deleted, "deleted key", "deleted keys"), path+DeletedSuffix)
	}
	o.Logf("%s is a standby. cairn standby run replaces its data.", old)
	return result, nil
}

// lastCopied returns the position in the feed of old up to which active has copied it.
func lastCopied(ctx context.Context, active *Cluster, ofActive record, old *Cluster) (string, error) {
	p, err := active.progress(ctx, old.ID, ofActive.term-1)
	if err != nil || p.State == "" {
		return changes.FromStart, err
	}
	return load.MirrorCursor(p.State)
}

// follow makes a fenced cluster a standby that copies all keys again.
func follow(ctx context.Context, active, old *Cluster, ofActive, fenced record) error {
	term := max(ofActive.term, fenced.term+1)
	if term > ofActive.term {
		if err := active.activate(ctx, ofActive, old.ID, term); err != nil {
			return err
		}
	}
	// A canceled switchover may have left a progress for this term.
	if err := old.reset(ctx, active, fenced, term, ""); err != nil {
		return err
	}
	_, err := old.change(ctx, fenced, epoch.RoleStandby, active.ID, term)
	return err
}
