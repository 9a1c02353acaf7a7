package keycmd

import (
	"math"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

func del(c *command.Ctx) {
	n := int64(0)
	for i := 1; i < len(c.Args); i++ {
		found, err := c.Txn.Delete(c.Key(i))
		if err != nil {
			c.Fail(err)
			return
		}
		if found {
			n++
			c.Emit(engine.EventGeneric, "del", i)
		}
	}
	c.Out.Int(n)
}

func exists(c *command.Ctx) {
	n := int64(0)
	for i := 1; i < len(c.Args); i++ {
		_, found, err := c.Txn.Stat(c.Key(i), engine.NeedExistence)
		if err != nil {
			c.Fail(err)
			return
		}
		if found {
			n++
		}
	}
	c.Out.Int(n)
}

func typeCommand(c *command.Ctx) {
	info, found, err := c.Txn.Stat(c.Key(1), engine.NeedSize)
	switch {
	case err != nil:
		c.Fail(err)
	case found:
		c.Out.Simple(types.TypeName(info.Type))
	default:
		c.Out.Simple(types.TypeName(keys.TypeNone))
	}
}

func rename(c *command.Ctx) {
	if renameKey(c, false) {
		c.Out.OK()
	}
}

func renamenx(c *command.Ctx) {
	if renameKey(c, true) {
		c.Out.Int(1)
	}
}

// renameKey reports whether it renamed the key. If not, it has replied. A key may be renamed to
// itself.
func renameKey(c *command.Ctx, onlyIfFree bool) bool {
	from, to := c.Key(1), c.Key(2)
	rec, found, err := c.Txn.Get(from)
	targetExists := false
	if err == nil && found && onlyIfFree {
		_, targetExists, err = c.Txn.Get(to)
	}
	if err == nil && !found {
		err = types.ErrNoKey
	}
	if err == nil && !targetExists && string(from.Name) != string(to.Name) {
		old := c.Peek(to, command.OverwriteEvents|engine.EventNew)
		if _, err = types.Rename(c.Txn, from, to); err == nil {
			placementEvents(c, to, old, "rename_to", &from)
			err = types.Relink(c.Txn, rec.Type, from, to, c.ResolveLink)
		}
	}
	switch {
	case err != nil:
		c.Fail(err)
		return false
	case targetExists:
		c.Out.Int(0)
		return false
	}
	return true
}

// dbIndex parses args[i] as a database number, or replies with an error.
func dbIndex(c *command.Ctx, i int) (int, bool) {
	n, ok := c.IntArg(i)
	switch {
	case !ok:
	case n < math.MinInt32 || n > math.MaxInt32:
		c.Out.Error("ERR value is out of range, value must between -2147483648 and 2147483647")
	case n < 0 || n >= int64(c.Node.Store.Databases()):
		c.Out.Error(resp.ErrDBRange)
	default:
		return int(n), true
	}
	return 0, false
}

// keyIn returns the engine key for args[i] in the logical database db.
func keyIn(c *command.Ctx, db, i int) engine.Key {
	k := c.Key(i)
	k.DB = c.Node.Store.DB(db)
	return k
}

// copyTargetDB and moveTargetDB implement Command.TargetDB.
func copyTargetDB(args [][]byte) (db int, ok bool) {
	for i := 3; i+1 < len(args); i++ {
		if command.EqualFold(args[i], "db") {
			i++
			db, ok = command.ParseDB(args[i])
		}
	}
	return db, ok
}

func moveTargetDB(args [][]byte) (db int, ok bool) { return command.ParseDB(args[2]) }

func copyKey(c *command.Ctx) {
	db, replace := c.DB, false
	for i := 3; i < len(c.Args); i++ {
		switch {
		case c.ArgIs(i, "replace"):
			replace = true
		case c.ArgIs(i, "db") && i+1 < len(c.Args):
			var ok bool
			i++
			if n, number := command.ParseDB(c.Args[i]); number && n != 0 && c.OneDatabase() {
				c.Out.Error("ERR Copying to another database is not allowed in cluster mode")
				return
			}
			if db, ok = dbIndex(c, i); !ok {
				return
			}
		default:
			c.SyntaxError()
			return
		}
	}
	if db == c.DB && string(c.Args[1]) == string(c.Args[2]) {
		c.Out.Error(resp.ErrSameObject)
		return
	}
	to, targetExists := keyIn(c, db, 2), false
	_, done, err := c.Txn.Get(c.Key(1))
	c.CountLookup(1, done)
	if err == nil && done && !replace {
		_, targetExists, err = c.Txn.Get(to)
	}
	var old command.KeyState
	if done = done && !targetExists; done && err == nil {
		old = c.Peek(to, command.OverwriteEvents|engine.EventNew)
		done, err = types.Copy(c.Txn, c.Key(1), to)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if done {
		placementEvents(c, to, old, "copy_to", nil)
	}
	c.ReplyBool(done)
}

func moveKey(c *command.Ctx) {
	if c.OneDatabase() {
		c.Out.Error("ERR MOVE is not allowed in cluster mode")
		return
	}
	db, ok := dbIndex(c, 2)
	if !ok {
		return
	}
	if db == c.DB {
		c.Out.Error(resp.ErrSameObject)
		return
	}
	to := keyIn(c, db, 1)
	_, targetExists, err := c.Txn.Get(to)
	moved := false
	if err == nil && !targetExists {
		moved, err = c.Txn.Move(c.Key(1), to)
	}
	if err != nil {
		c.Fail(err)
		return
	}
	if moved {
		c.Emit(engine.EventGeneric, "move_from", 1)
		c.Txn.Notify(engine.EventGeneric, "move_to", db, c.Args[1])
	}
	c.ReplyBool(moved)
}

// Redis shares one object for each integer from 0 to 9999, and reports sharedCount as its reference
// count.
const (
	sharedIntegers = 10000
	sharedCount    = math.MaxInt32
)

// renameLong is Long for RENAME, which does not copy the value within a slot.
func renameLong(args [][]byte, _ engine.Record) bool { return keys.Slot(args[1]) != keys.Slot(args[2]) }

// placementEvents emits the events for a value that RENAME or COPY has put at k. from is the source
// key of RENAME, otherwise nil.
func placementEvents(c *command.Ctx, k engine.Key, old command.KeyState, name string, from *engine.Key) {
	if old.Found { // Redis deletes the old key first
		c.Txn.NotifyKey(engine.EventNew, "new", k)
	}
	if from != nil {
		c.Txn.NotifyKey(engine.EventGeneric, "rename_from", *from)
	}
	c.Txn.NotifyKey(engine.EventGeneric, name, k)
	if old.Found {
		c.EmitOverwritten(k, old, c.Peek(k, engine.EventTypeChanged).Type)
	}
}
