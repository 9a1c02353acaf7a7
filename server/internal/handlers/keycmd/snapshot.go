package keycmd

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// CAIRN.KEYS SNAPSHOT pattern slot types rate [db ...] serves one export from a snapshot, with the
// permissions that SCAN and DUMP would have. slot is the only one to read, or -1. types lists, with
// commas, the types whose values are wanted, or is empty for all. rate limits the keys examined per
// second, unless it is 0.
//
// The command takes over the connection, and replies once it has a checkpoint. The client then
// sends MARK to all shards, until it knows that their marks are one instant, and finally READ:
//
//	SNAPSHOT …   → 1 if the user may not read some databases, otherwise 0
//	MARK         → log offset, node ID, [owned slot range ...], [[slot, target ID, endpoint] ...]
//	READ         → the frames of snapshot_send.go
//
// The last list has the slots that are being migrated key by key. Any reply can be an error, which
// ends the connection unless another MARK can succeed. After errSnapshotExpired, the client can
// start again on a new connection.

const (
	// markTimeout limits the time until READ, during which the checkpoint holds the log.
	markTimeout = 10 * time.Minute
	// stallTimeout limits how long a client that does not read keeps the snapshot's files on disk.
	stallTimeout = time.Hour
)

var (
	errSnapshotExpired    = cluster.TryAgain("Snapshot expired: it was not read in time, or too much was written meanwhile")
	errPermissionsChanged = errors.New("the user's permissions have changed during the export")
)

// snapshotExport is the state of a CAIRN.KEYS SNAPSHOT.
type snapshotExport struct {
	n      *node.Node
	conn   *wire.Conn
	secure bool
	user   *acl.User
	perms  *acl.Permissions // allow all that databases allows

	pattern    glob.Pattern
	types      []string
	slot, rate int64
	databases  []exportedDB
	restricted bool // the user may not read some of all databases

	view *cluster.View // at the last mark
}

type exportedDB struct {
	number  int
	allowed func(key []byte) bool
	// If located is set, only these scan cursors can have matching keys.
	cursors []uint64
	located bool
}

func snapshot(c *command.Ctx) {
	x := &snapshotExport{n: c.Node, secure: c.Secure, pattern: glob.CompileKeys(string(c.Args[2]))}
	x.user, x.perms = c.User(), c.User().Permissions()
	x.types = strings.FieldsFunc(string(c.Args[4]), func(r rune) bool { return r == ',' })
	var ok bool
	if x.slot, ok = c.IntArgInRange(3, -1, keys.Slots-1, "ERR Invalid or out of range slot"); !ok {
		return
	}
	if x.rate, ok = c.IntArgInRange(5, 0, math.MaxInt64, "ERR the rate must not be negative"); !ok || !x.selectDatabases(c) {
		return
	}
	c.Takeover = func(conn net.Conn) {
		x.conn = wire.NewConn(conn)
		if err := x.n.WithSnapshot(conn, x.serve); err != nil {
			_ = x.sendError(err) // the connection may be the cause
		}
	}
}

// selectDatabases selects the requested databases, or else those that the user may read. If it
// fails, it has replied.
func (x *snapshotExport) selectDatabases(c *command.Ctx) bool {
	count, requested := c.Node.Store.Databases(), map[int]bool{}
	for i := 6; i < len(c.Args); i++ {
		db, ok := c.IntArgInRange(i, 0, int64(count)-1, resp.ErrDBRange)
		if !ok {
			return false
		}
		requested[int(db)] = true
	}
	var denial string
	for db := range count {
		if len(requested) > 0 && !requested[db] {
			continue
		}
		allowed, refusal := c.KeyFilterIn(db, "scan", false)
		if refusal == "" {
			allowed, refusal = c.KeyFilterIn(db, "dump", false)
		}
		if refusal == "" {
			x.databases = append(x.databases, exportedDB{number: db, allowed: allowed})
		} else if denial == "" {
			denial = refusal
		}
	}
	if x.restricted = denial != ""; x.restricted && (len(requested) > 0 || len(x.databases) == 0) {
		c.Out.Error(denial)
		return false
	}
	return true
}

// checkPermissions fails if the user may have lost access to a selected key. A new password does
// not end an export.
func (x *snapshotExport) checkPermissions() error {
	current := x.user.Permissions()
	if current != x.perms && !current.All() && !slices.Equal(current.Selectors(), x.perms.Selectors()) {
		return errPermissionsChanged
	}
	x.perms = current
	return nil
}

func (x *snapshotExport) serve(ctx context.Context, pending *rdb.PendingSnapshot) error {
	var out resp.Writer
	deadline := time.Now().Add(markTimeout)
	for out.Bool(x.restricted); ; {
		if x.conn.Timeout = time.Until(deadline); x.conn.Timeout <= 0 {
			return errSnapshotExpired
		}
		if err := errors.Join(x.conn.SendRaw(string(out.Buf)), x.conn.Flush()); err != nil {
			return err
		}
		out.Buf = out.Buf[:0]
		// Requests are short lines, so that a client cannot make the node allocate memory.
		if err := x.conn.SetReadDeadline(deadline); err != nil {
			return err
		}
		request, err := x.conn.Reader().ReadSlice('\n')
		switch err = cmp.Or(err, x.checkPermissions()); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return errSnapshotExpired
		case err != nil:
			return err
		case string(request) == "MARK\r\n":
			if err := x.mark(pending, &out); err != nil {
				return err
			}
		case string(request) == "READ\r\n" && x.view != nil:
			x.conn.Timeout = stallTimeout
			return x.send(ctx, pending)
		default:
			return errors.New("expected MARK, or READ after it")
		}
	}
}

// mark advances the snapshot to the present, and describes it. The view must be the same before and
// after, because a node gains a slot only after its keys, and drops the keys only after the slot.
func (x *snapshotExport) mark(pending *rdb.PendingSnapshot, out *resp.Writer) error {
	view := x.n.View()
	offset, err := pending.Advance()
	if x.view = nil; errors.Is(err, rdb.ErrAdvanceLimit) {
		return errSnapshotExpired
	} else if err != nil {
		return err
	}
	var owned slotmap.Set
	moving := view != x.n.View()
	if view.Enabled() {
		_, suspended := view.Suspended(nil, true) // another shard may own a slot already
		moving = moving || suspended
	}
	for slot := range uint16(keys.Slots) {
		if view.Owns(slot) {
			owned.Add(slot)
			moving = moving || x.n.CurrentStore().IsImporting(slot)
		}
	}
	switch {
	case !x.n.ServesReads(view):
		out.Error(resp.ErrClusterDown)
	case moving:
		out.Error(resp.ErrSlotMoving)
	default:
		x.view = view
		out.Array(4)
		out.Int(int64(offset))
		x.describeSlots(out, &owned)
	}
	return nil
}

func (x *snapshotExport) describeSlots(out *resp.Writer, owned *slotmap.Set) {
	id := ""
	if x.view.Enabled() {
		id = string(x.view.Self().ID)
	}
	out.BulkString(id)
	ranges := owned.Ranges()
	out.Array(len(ranges))
	for _, r := range ranges {
		out.BulkString(strconv.Itoa(int(r.First)) + "-" + strconv.Itoa(int(r.Last)))
	}
	var migrating []uint16
	for slot := range uint16(keys.Slots) {
		if x.migrates(slot) {
			migrating = append(migrating, slot)
		}
	}
	out.Array(len(migrating))
	for _, slot := range migrating {
		target := x.view.Migrating(slot)
		out.Array(3)
		out.Int(int64(slot))
		out.BulkString(string(target.ID))
		out.BulkString(target.Endpoint(x.secure))
	}
}

func (x *snapshotExport) migrates(slot uint16) bool {
	return x.view.Owns(slot) && x.view.Migrating(slot) != nil
}

func (x *snapshotExport) sendError(err error) error {
	x.conn.Timeout = markTimeout // the deadline of the marks may have passed
	var out resp.Writer
	if errors.As(err, new(cluster.TryAgain)) {
		out.Error("TRYAGAIN " + err.Error())
	} else {
		out.Error(command.ErrorText(err))
	}
	return errors.Join(x.conn.SendRaw(string(out.Buf)), x.conn.Flush())
}
