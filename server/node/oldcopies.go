package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/wire"
)

// The pauses between tries to delete old copies. The longest is short, because the copies count if
// the slot's move is completed before they are deleted.
const (
	shortestEraseWait = 100 * time.Millisecond
	longestEraseWait  = time.Second
	eraseDialTime     = 5 * time.Second
)

// Doubt makes keys doubtful (see Doubts) and deletes the copies that the target may have, in the
// background, until it has answered for sure, reign ends or their slot is not on its way there any
// more. last is the connection that they may still arrive by, nil for none.
func (n *Node) Doubt(reign context.Context, names []string, addr string, auth []string, last *Target) {
	d := &doubt{names: names, addr: addr, auth: auth, over: make(chan struct{})}
	for _, name := range names {
		d.to = cmp.Or(d.to, n.boundFor(name))
	}
	if d.to == "" { // nobody is sent to where the copies are
		if last != nil {
			last.Close()
		}
		return
	}
	n.Migrations.Doubts.add(d)
	n.Go(func() {
		ctx, cancel := context.WithCancel(n.Migrations.ctx)
		defer cancel()
		defer context.AfterFunc(reign, cancel)()
		defer n.Migrations.Doubts.resolve(d, names...)
		if last != nil {
			last.Finish(ctx)
		}
		close(d.over)
		n.eraseCopies(ctx, d)
	})
}

// boundFor returns the node that a key's slot is on its way to from this one, "" for none.
func (n *Node) boundFor(name string) slotmap.NodeID {
	view, slot := n.View(), keys.Slot([]byte(name))
	if to := view.Migrating(slot); to != nil && view.Owns(slot) {
		return to.ID
	}
	return ""
}

// eraseCopies tries until no key is left.
func (n *Node) eraseCopies(ctx context.Context, d *doubt) {
	told := false
	for pause := shortestEraseWait; ; pause = min(2*pause, longestEraseWait) {
		left := n.stillDoubtful(d)
		if len(left) == 0 {
			return
		}
		err := n.tryErase(ctx, d, left)
		if errors.Is(err, errPeerRefuses) && !told {
			n.Logger.Warn("old copies of keys that MIGRATE has sent can't be deleted on the target yet; who asks for one that is not here any more is told to try again", "err", err)
			told = true
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

// stillDoubtful returns the keys that are left to d, and whose slot is still on its way.
func (n *Node) stillDoubtful(d *doubt) (names []string) {
	for _, name := range n.Migrations.Doubts.left(d) {
		if n.boundFor(name) == d.to {
			names = append(names, name)
		} else {
			n.Migrations.Doubts.resolve(d, name)
		}
	}
	return names
}

func (n *Node) tryErase(ctx context.Context, d *doubt, names []string) error {
	dialing, cancel := context.WithTimeout(ctx, eraseDialTime)
	defer cancel()
	plain, err := n.dial(dialing, d.addr, n.isSecure(d.addr))
	if err != nil {
		return err
	}
	p := newPeer(ctx, plain, d.addr)
	defer p.Close()
	if len(d.auth) > 0 {
		if _, err := p.ask(append([]string{"AUTH"}, d.auth...)...); err != nil {
			return err
		}
	}
	for _, name := range names {
		if err := n.eraseCopy(p, d, name); err != nil {
			return err
		}
	}
	return nil
}

// eraseCopy deletes one copy, if it is old for sure. A plain DEL that is held up on its way could
// delete what another MIGRATE has brought meanwhile, or what clients have written since the target
// owns the slot. So the target watches the key from before this node looks whether the copy is old,
// and deletes nothing if the key has changed since.
func (n *Node) eraseCopy(p *peer, d *doubt, name string) error {
	if !n.isOld(d, name) {
		return nil
	}
	if _, err := p.askAll([]string{"UNWATCH"}, []string{"ASKING"}, []string{"WATCH", name}); err != nil {
		return err
	}
	if !n.isOld(d, name) {
		return nil
	}
	answer, err := p.askAll([]string{"ASKING"}, []string{"MULTI"}, []string{"DEL", name}, []string{"EXEC"})
	if err == nil && len(answer.Elems) == 1 && !answer.Elems[0].IsError() {
		n.Migrations.Doubts.resolve(d, name)
	}
	return err
}

// isOld reports whether the target's copy of a key is the one that d is about, and the key here
// counts. Another MIGRATE ends the doubt before its key is under way no more, so that is asked in
// the opposite order.
func (n *Node) isOld(d *doubt, name string) bool {
	if n.Migrations.UnderWay.On([]byte(name)) != nil || !n.Migrations.Doubts.leftTo(d, name) || !n.Cluster.Serving() {
		return false
	}
	_, undecided := n.View().Suspended([]uint16{keys.Slot([]byte(name))}, false)
	return !undecided && n.boundFor(name) == d.to
}

// askAll sends requests at once and returns the last answer. After an error the connection is of no
// use any more.
func (p *peer) askAll(requests ...[]string) (answer wire.Value, err error) {
	for _, args := range requests {
		if err := p.Send(args...); err != nil {
			return answer, err
		}
	}
	if err := p.Flush(); err != nil {
		return answer, err
	}
	for range requests {
		if answer, err = p.Receive(); err != nil {
			return answer, err
		}
		if answer.IsError() {
			return answer, fmt.Errorf("%w at %s: %s", errPeerRefuses, p.addr, answer.Text)
		}
	}
	return answer, nil
}
