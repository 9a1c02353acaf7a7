package keycmd

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/internal/keymigrate"
	"github.com/cairndb/cairn/server/resp"
)

// MIGRATE reads, sends (in one pipeline) and deletes keys in batches. The batch limits bound its
// memory use and the time for which a key is in flight. A single value may exceed batchBytes.
const (
	batchKeys  = 1024
	batchBytes = 8 << 20
)

// defaultMigrateTimeout is used if the given timeout is not positive.
const defaultMigrateTimeout = time.Second

// migration is a MIGRATE request.
type migration struct {
	addr          string
	db            int64 // on the target
	timeout       time.Duration
	copy, replace bool
	auth          [][]byte // arguments of AUTH; empty without a password
	names         [][]byte
}

// migrateKeys finds the keys of a MIGRATE (Redis: migrateGetKeys).
func migrateKeys(args [][]byte) ([]int, error) {
	for i := 6; i < len(args); i++ {
		switch {
		case command.EqualFold(args[i], "auth"):
			i++
		case command.EqualFold(args[i], "auth2"):
			i += 2
		case command.EqualFold(args[i], "keys"):
			if len(args[3]) > 0 {
				return nil, nil // the handler reports the error
			}
			idx := make([]int, 0, len(args)-i-1)
			for k := i + 1; k < len(args); k++ {
				idx = append(idx, k)
			}
			return idx, nil
		}
	}
	return []int{3}, nil
}

// parseMigration parses the request, or replies with an error.
func parseMigration(c *command.Ctx) (m migration, ok bool) {
	m.names = c.Args[3:4]
	for i := 6; i < len(c.Args); i++ {
		more := len(c.Args) - 1 - i
		switch {
		case c.ArgIs(i, "copy"):
			m.copy = true
		case c.ArgIs(i, "replace"):
			m.replace = true
		case c.ArgIs(i, "auth") && more >= 1:
			m.auth = c.Args[i+1 : i+2]
			i++
		case c.ArgIs(i, "auth2") && more >= 2:
			m.auth = c.Args[i+1 : i+3]
			i += 2
		case c.ArgIs(i, "keys"):
			if len(c.Args[3]) != 0 {
				c.Out.Error("ERR When using MIGRATE KEYS option, the key argument must be set to the empty string")
				return m, false
			}
			m.names = c.Args[i+1:]
			i = len(c.Args)
		default:
			c.SyntaxError()
			return m, false
		}
	}
	timeout, ok := c.IntArg(5)
	if !ok {
		return m, false
	}
	if m.db, ok = c.IntArg(4); !ok {
		return m, false
	}
	m.timeout = migrateTimeout(timeout)
	m.addr = net.JoinHostPort(string(c.Args[1]), string(c.Args[2]))
	return m, true
}

func migrateTimeout(millis int64) time.Duration {
	if millis <= 0 {
		return defaultMigrateTimeout
	}
	return time.Duration(min(millis, int64(24*time.Hour/time.Millisecond))) * time.Millisecond
}

// runMigrate sends keys to another node and deletes the local copies that the target has confirmed;
// see transfer.go. It runs on a worker and takes its own locks, but holds none while it waits for
// the target; see keymigrate.InFlightKeys. After an error, a key may exist on both nodes. The local
// copy is then authoritative and, if the slot is MIGRATING, the target's copy is deleted.
func runMigrate(c *command.Ctx) {
	m, ok := parseMigration(c)
	if !ok {
		return
	}
	s := &migrator{migration: m, c: c, shared: c.Node.Migrations, primaryTerm: c.Node.Replication.PrimaryTerm()}
	err := s.run()
	link := (*linkError)(nil)
	switch {
	case s.refusal != "":
		c.Out.Error("ERR Target instance replied with error: " + s.refusal)
	case errors.As(err, &link):
		c.Out.Error(link.Error())
	case errors.As(err, new(cluster.TryAgain)):
		c.Out.Error("TRYAGAIN " + err.Error())
	case err != nil:
		c.Fail(err)
	case !s.found:
		c.Out.Simple("NOKEY")
	default:
		c.Out.OK()
	}
}

// migrator is the state of a running MIGRATE.
type migrator struct {
	migration
	c           *command.Ctx
	shared      *keymigrate.Manager
	primaryTerm context.Context    // canceled when this node stops being a primary
	to          *keymigrate.Target // nil until there is something to send

	found   bool   // one of the keys exists
	authed  bool   // the target has accepted the credentials of this request on s.to
	retried bool   // a broken connection has been replaced
	refusal string // the first error reply from the target
}

// batch is a set of keys that are sent in one pipeline.
type batch struct {
	sent     *keymigrate.Batch
	keys     []batchKey
	bytes    int
	written  bool // at least partially
	transfer bool // sent after CAIRN.TRANSFER BEGIN
	resent   bool // the first attempt may have stored a key that is now rejected
}

type batchKey struct {
	engine.Key
	ttl     int64 // ms, 0 for none
	payload []byte
	acked   bool
	refused bool // the target did not store it
}

// linkError is a connection error, with the operation that failed.
type linkError struct {
	op  string
	err error
}

func (e *linkError) Error() string { return "IOERR error or timeout " + e.op }
func (e *linkError) Unwrap() error { return e.err }

// errRefused means that the target rejected the request. migrator.refusal holds the reason.
var errRefused = errors.New("rejected by the target")

func (s *migrator) run() error {
	defer s.release()
	for rest := s.names; len(rest) > 0; {
		if err := s.settle(rest[:min(len(rest), batchKeys)]); err != nil {
			return err
		}
		b, consumed, wait, err := s.pack(rest)
		if err != nil {
			return err
		}
		if wait != nil { // the next key is, or was, part of another MIGRATE
			if err := s.withoutStore(wait); err != nil {
				return err
			}
			continue
		}
		rest = rest[consumed:]
		if err := s.move(b); err != nil {
			return err
		}
	}
	return nil
}

// settle prepares the MIGRATING slots of names for the next batch; see keymigrate.Manager.Settle.
func (s *migrator) settle(names [][]byte) error {
	if _, migrating := s.c.Node.View().Open(); !migrating || s.copy {
		return nil
	}
	slots := make(map[uint16]struct{})
	for _, name := range names {
		slots[keys.Slot(name)] = struct{}{}
	}
	return s.withoutStore(func() error {
		for slot := range slots {
			if err := s.shared.Settle(slot, max(s.timeout, defaultMigrateTimeout)); err != nil {
				return err
			}
		}
		return nil
	})
}

// errDemoted means that the node lost its primary role. No keys are deleted afterwards, even if it
// becomes a primary again, because it may since have replicated values that differ from those sent.
var errDemoted = errors.New("this node was demoted during MIGRATE: keys in flight were not deleted from this node and may also exist on the target")

// withoutStore calls wait with the store unpinned, so that it blocks nothing on this node.
func (s *migrator) withoutStore(wait func() error) (err error) {
	if !s.c.Node.WithoutStore(func() { err = wait() }) || s.primaryTerm.Err() != nil {
		return errDemoted
	}
	return err
}

// release returns the connection to the cache.
func (s *migrator) release() {
	if s.to != nil {
		s.shared.Targets.Put(s.to)
	}
}

func (s *migrator) await(wait <-chan struct{}) error {
	select {
	case <-wait:
		return nil
	case <-s.shared.Context().Done():
		return s.shared.Context().Err()
	}
}

// pack reads a batch from the front of names and registers its keys as in flight. consumed is the
// number of names consumed. If it is 0, wait blocks until the first key may be sent.
func (s *migrator) pack(names [][]byte) (b *batch, consumed int, wait func() error, err error) {
	names = names[:min(len(names), batchKeys)]
	slots := make([]uint16, len(names))
	for i, name := range names {
		slots[i] = keys.Slot(name)
	}
	b = &batch{sent: keymigrate.NewBatch()}
	txn := s.c.Txn
	txn.Lock(slots, false)
	defer txn.Discard() // also frees the memory held by its reads
	// Only reading is metered. A key that has been sent must be deleted.
	txn.StartMeter(&s.c.Memory)
	defer txn.StopMeter()
	for consumed < len(names) && b.bytes < batchBytes {
		k := s.c.KeyNamed(names[consumed])
		if wait, err = s.add(b, k); err != nil {
			s.shared.InFlight.End(b.sent)
			return nil, 0, nil, err
		}
		if wait != nil {
			break
		}
		consumed++
	}
	if consumed > 0 {
		wait = nil
	} else if wait != nil {
		s.shared.InFlight.End(b.sent) // the key that must wait was already registered
	}
	return b, consumed, wait, nil
}

// add adds a key to the batch if it exists.
func (s *migrator) add(b *batch, k engine.Key) (wait func() error, err error) {
	txn := s.c.Txn
	rec, found, err := txn.Get(k)
	if err != nil || !found {
		return nil, err
	}
	if !s.copy {
		if other := s.shared.InFlight.Add(b.sent, k.Name); other != nil {
			return func() error { return s.await(other) }, nil
		}
		// Check for duplicates after the key is in flight, when no other MIGRATE can create one.
		if duplicated, _ := s.shared.Duplicated(k.Slot, k.Name, true); duplicated {
			return func() error { return s.shared.AwaitNoDuplicates(k.Slot, s.timeout) }, nil
		}
	}
	payload, err := rdb.Dump(nil, txn, k, rec, s.c.Node.Config.ProtoMaxBulkLen())
	if err != nil {
		if errors.Is(err, rdb.ErrAllExpired) { // treat it as already deleted
			err = nil
		}
		return nil, err
	}
	ttl := int64(0)
	if rec.ExpireAt != 0 {
		ttl = max(1, rec.ExpireAt-txn.Now())
	}
	b.keys = append(b.keys, batchKey{Key: k, ttl: ttl, payload: payload})
	b.bytes += len(payload) + len(k.Name)
	s.found = true
	return nil, nil
}

// move sends a batch and deletes the keys that the target acknowledged.
func (s *migrator) move(b *batch) error {
	defer s.shared.InFlight.End(b.sent)
	if len(b.keys) == 0 {
		return nil
	}
	sent := s.withoutStore(func() error { return s.deliver(b) })
	if s.copy || sent == errDemoted {
		return sent
	}
	err := s.remove(b)
	if err == errDemoted || errors.Is(err, engine.ErrReplica) {
		return errDemoted
	}
	// If the deletion may be in the log, the target may have the only copies.
	s.recordDuplicates(b, err == nil || errors.Is(err, engine.ErrUncertain))
	if err != nil {
		return err
	}
	return sent
}

// recordDuplicates records the keys that remain on this node although the target may have a copy.
// removed reports whether the acknowledged keys were deleted. Only database 0 matters, because ASK
// redirects clients only there.
func (s *migrator) recordDuplicates(b *batch, removed bool) {
	if s.c.Node.Cluster == nil || !b.transfer || s.c.DB != 0 || s.db != 0 {
		return
	}
	var names []string             // copies, because the arguments are reused after the reply
	moved := make(map[string]bool) // a request may name a key twice
	for i := range b.keys {
		if k := &b.keys[i]; k.acked && removed {
			moved[string(k.Name)] = true
		}
	}
	for i := range b.keys {
		if k := &b.keys[i]; b.written && !k.refused && !moved[string(k.Name)] {
			names = append(names, string(k.Name))
		}
	}
	s.shared.AddDuplicates(s.primaryTerm, names)
}

// remove deletes the keys of a batch that the target has acknowledged. They are unchanged since
// they were sent, unless a flush has removed them together with their database.
func (s *migrator) remove(b *batch) error {
	var slots []uint16
	for i := range b.keys {
		if b.keys[i].acked {
			slots = append(slots, b.keys[i].Slot)
		}
	}
	if len(slots) == 0 {
		return nil
	}
	if err := s.c.Node.Store.AdmitDelete(s.shared.Context()); err != nil {
		return err
	}
	txn := s.c.Txn
	if err := s.lockOutsideCuts(slots); err != nil {
		return err
	}
	// Check the role under the slot locks. Replication from a new primary needs the same locks, so
	// it cannot change the keys after this check.
	if s.primaryTerm.Err() != nil {
		txn.Discard()
		return errDemoted
	}
	if s.c.Node.StandbyRejection(s.c.StandbyWriter) != "" {
		txn.Discard()
		return errors.New("the cluster became a standby during MIGRATE: keys in flight were not deleted from this node and may also exist on the target")
	}
	db := s.c.Node.Store.DB(s.c.DB)
	for i := range b.keys {
		if k := &b.keys[i]; k.acked && k.DB == db {
			found, err := txn.Delete(k.Key)
			if err != nil {
				txn.Discard()
				return err
			}
			if found {
				txn.Notify(engine.EventGeneric, "del", s.c.DB, k.Name)
			}
		}
	}
	return txn.Commit()
}

// lockOutsideCuts write-locks slots at a time when no backup cut is pausing writes. The deletion of
// the migrated keys was admitted before the cut. If it ran during the cut, clients would be
// redirected to the target, where the cut may not have been taken yet.
func (s *migrator) lockOutsideCuts(slots []uint16) error {
	for {
		s.c.Txn.Lock(slots, true)
		cut := s.c.Node.Clients.Cutting()
		if cut == nil {
			return nil
		}
		s.c.Txn.Discard()
		if err := s.withoutStore(func() error { return s.await(cut.Done()) }); err != nil {
			return err
		}
	}
}

// deliver sends a batch. If the connection breaks before anything is acknowledged, it reconnects
// once, because the target has often just closed an idle connection.
func (s *migrator) deliver(b *batch) error {
	for {
		err := s.exchange(b)
		if !errors.As(err, new(*linkError)) {
			return err
		}
		if s.to != nil {
			s.shared.Targets.CloseIdle(s.addr)
			_ = s.to.Close()
			s.to = nil
		}
		if b.transfer { // only a fence keeps its keys from arriving after those of a retry
			return err
		}
		if s.retried || keymigrate.TimedOut(err) || s.shared.Context().Err() != nil || s.primaryTerm.Err() != nil || b.anyAcked() || s.refusal != "" {
			return err
		}
		s.retried, b.resent = true, b.written
	}
}

func (b *batch) anyAcked() bool {
	for i := range b.keys {
		if b.keys[i].acked {
			return true
		}
	}
	return false
}

func (s *migrator) exchange(b *batch) error {
	if s.to == nil {
		if err := s.connect(); err != nil {
			return &linkError{"connecting to the client", err}
		}
	}
	defer s.to.CloseOnDone(s.shared.Context())()
	defer s.to.CloseOnDone(s.primaryTerm)()
	if err := s.handshake(); err != nil {
		return err
	}
	if err := s.beginTransfer(b); err != nil {
		return err
	}
	b.written = true
	if err := s.write(b); err != nil {
		return &linkError{"writing to target instance", err}
	}
	return s.confirm(b, s.receive(b))
}

// receive reads the replies for the keys of a batch.
func (s *migrator) receive(b *batch) error {
	for i := range b.keys {
		refusal, err := s.receiveStatus()
		if err != nil {
			return err
		}
		if refusal == "" {
			b.keys[i].acked = true
		} else {
			b.keys[i].refused = !b.resent && refusal != resp.ErrNotAcked && !strings.HasPrefix(refusal, resp.ErrWriteUncertain)
			s.recordRefusal(explainRefusal(refusal, b.keys[i].payload))
		}
	}
	return nil
}

// explainRefusal adds the likely cause to a target's error about the format of a payload.
func explainRefusal(refusal string, payload []byte) string {
	if !rdb.CairnOnly(payload) || !strings.HasPrefix(refusal, "ERR") {
		return refusal
	}
	return refusal + " (the stream has idempotency IDs, which only this release of Cairn or a later one can restore:" +
		" wait until they expire, or discard them by changing a limit with XCFGSET)"
}

func (s *migrator) connect() (err error) {
	s.authed = false
	if s.to = s.shared.Targets.Take(s.addr, len(s.auth) > 0); s.to == nil {
		s.to, err = s.shared.Dial(s.addr, s.timeout)
	} else {
		s.to.Timeout = s.timeout
	}
	return err
}

// recordRefusal records the target's first error reply. The database selected on the target is
// unknown afterwards.
func (s *migrator) recordRefusal(text string) {
	if s.refusal == "" {
		s.refusal = text
	}
	s.to.DB = -1
}

// handshake authenticates and selects the database. Every request authenticates, because the
// password may have changed since the connection was cached. No key is sent if either step fails.
func (s *migrator) handshake() error {
	if len(s.auth) > 0 && !s.authed {
		s.to.HasLogin = true
		if err := s.roundTrip(append([][]byte{[]byte("AUTH")}, s.auth...)...); err != nil {
			return err
		}
		s.authed = true
	}
	if s.to.DB != s.db {
		if err := s.roundTrip([]byte("SELECT"), strconv.AppendInt(nil, s.db, 10)); err != nil {
			return err
		}
		s.to.DB = s.db
	}
	return nil
}

// roundTrip sends a command and waits for its +OK.
func (s *migrator) roundTrip(args ...[]byte) error { return s.checkStatus(s.status(args...)) }

// status sends a command and returns its error reply, or "" for +OK.
func (s *migrator) status(args ...[]byte) (refusal string, err error) {
	if err = s.to.SendBytes(args...); err == nil {
		err = s.to.Flush()
	}
	if err != nil {
		return "", &linkError{"writing to target instance", err}
	}
	return s.receiveStatus()
}

func (s *migrator) receiveStatus() (refusal string, err error) {
	if refusal, err = s.to.ReceiveStatus(); err != nil {
		return "", &linkError{"reading to target instance", err}
	}
	return refusal, nil
}

// checkStatus records an error reply and converts it to errRefused.
func (s *migrator) checkStatus(refusal string, err error) error {
	if refusal == "" {
		return err
	}
	s.recordRefusal(refusal)
	return errRefused
}

func (s *migrator) write(b *batch) error {
	restore := []byte("RESTORE")
	if s.c.Node.Cluster != nil {
		restore = []byte("RESTORE-ASKING")
	}
	for i := range b.keys {
		k := &b.keys[i]
		args := [][]byte{restore, k.Name, strconv.AppendInt(nil, k.ttl, 10), k.payload}
		if s.replace {
			args = append(args, []byte("REPLACE"))
		}
		if err := s.to.SendBytes(args...); err != nil {
			return err
		}
	}
	if b.transfer {
		if err := s.to.Send("CAIRN.TRANSFER", "SYNC", s.targetTimeout()); err != nil {
			return err
		}
	}
	return s.to.Flush()
}
