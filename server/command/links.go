package command

import (
	"errors"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// errLinkUnlocked can occur only if a directive that Command.Implied depends on changes while a
// request runs.
var errLinkUnlocked = errors.New("a key that this key refers to is not locked; try again")

// ResolveLink implements types.Resolver for a command with the flag FollowsLinks. In a cluster,
// references to other slots are not followed, because slots move independently.
func (c *Ctx) ResolveLink(from engine.Key, name []byte) (k engine.Key, ok bool, err error) {
	k = engine.Key{Slot: keys.Slot(name), DB: from.DB, Name: name}
	switch {
	case k.Slot == from.Slot:
	case c.Node.View().Enabled():
		return k, false, nil
	case c.Cmd.Flags&Write != 0 && !c.Txn.Writable(k.Slot), !c.Txn.TryLock(k.Slot, false):
		return k, false, errLinkUnlocked
	}
	return k, true, nil
}
