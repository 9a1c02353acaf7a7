package bulk

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine"
	wal "github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/auth"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
	"github.com/cairndb/cairn/server/wire"
)

// scratch runs commands through the server's handlers on a temporary store, as an import connection
// would. The store is created by the first command.
type scratch struct {
	ctx     context.Context
	dir     string
	options engine.Options
	version string // see Options.RedisVersion
	failed  failures
	// abandoned is set after a part of a value has failed, until the next value starts.
	abandoned bool

	store   *engine.Store
	node    *node.Node
	session *command.Session
	txn     *engine.Txn
	batched int // commands in txn, which holds the world lock if there are any

	recent  command.LookupCache
	args    [][]byte
	call    command.Ctx
	buffers command.Scratch
}

// A transaction is committed when it reaches one of these limits.
const (
	txnCommands = 1000
	txnBytes    = 1 << 20
)

func (s *scratch) open() error {
	o := s.options
	o.SyncPolicy, o.LogSegmentBytes, o.Compression = wal.No, 16<<20, "fastest"
	conf, _, err := config.Load("", []string{
		"--databases", fmt.Sprint(o.Databases), "--import-mode", "yes", "--redis-version", cmp.Or(s.version, config.DefaultRedisVersion),
	})
	if err != nil {
		return err
	}
	commands := load.CommandTable()
	users, err := auth.LoadUsers(vfs.Default, conf, commands.ACL())
	if err != nil {
		return err
	}
	if s.store, err = engine.Open(s.dir, o); err != nil {
		return err
	}
	s.node = node.New(node.Options{Store: s.store, Config: conf, Users: users, Commands: commands.Rows(), Logger: o.Logger})
	s.node.Search.LacksKeys = true
	s.txn = s.store.NewTxn()
	s.txn.WriteInParts(engine.PartBytes)
	s.session = &command.Session{}
	s.session.Connect(s.node, commands)
	s.args = [][]byte{[]byte("CLIENT"), []byte("IMPORT-SOURCE"), []byte("ON")}
	cmd, _ := commands.Lookup(s.args)
	if reply := s.run(cmd, nil); reply != "" {
		return errors.New(reply)
	}
	return nil
}

// run calls the handler for s.args, and returns its error reply or "".
func (s *scratch) run(cmd *command.Command, txn *engine.Txn) string {
	s.call = command.Ctx{Session: s.session, Node: s.node, Cmd: cmd, Args: s.args, Txn: txn, Scratch: &s.buffers}
	out := &s.session.Out
	out.Buf = out.Buf[:0]
	s.call.Call()
	if done := s.session.Awaiting(); done != nil {
		<-done
		s.call.Finish()
	}
	if len(out.Buf) == 0 || out.Buf[0] != '-' {
		return ""
	}
	return strings.TrimSpace(string(out.Buf[1:]))
}

// execute runs a command that the router has accepted. An error reply is counted if report is set;
// only a failure of the store is returned.
func (s *scratch) execute(r record, report bool) error {
	if s.store == nil {
		if err := s.open(); err != nil {
			return fmt.Errorf("creating a scratch store: %w", err)
		}
	}
	s.args = r.args(s.args)
	s.session.DB = int(r.db())
	cmd, _ := s.recent.Lookup(load.CommandTable(), s.args)
	isPart := cmd.Name == "cairn.replace"
	if isPart && s.abandoned && string(s.args[2]) != "0" {
		return nil
	}
	reply, err := s.transact(cmd)
	// FLUSHDB needs an unused database number, which the store frees in the background.
	for err == nil && reply != "" && reply == command.ErrorText(engine.ErrBusy) {
		if err = wake.Sleep(s.ctx, 10*time.Millisecond); err == nil {
			reply, err = s.transact(cmd)
		}
	}
	switch {
	case err != nil:
		return err
	case isStoreFailure(reply):
		return fmt.Errorf("scratch store %s: %s", s.dir, reply)
	case isPart:
		return s.endPart(reply != "")
	case report:
		return s.countFailure(r.rejectable())
	}
	return nil
}

// endPart follows a CAIRN.REPLACE. If that has failed, it deletes the earlier parts of the value.
func (s *scratch) endPart(failed bool) error {
	if s.abandoned = failed; !failed {
		return nil
	}
	key, from := string(s.args[1]), string(s.args[2])
	if err := s.countFailure(false); err != nil || from == "0" {
		return err
	}
	return s.execute(appendRecord(nil, noSlot, uint8(s.session.DB), []string{"CAIRN.UNSTAGE", key, from}), true)
}

// countFailure counts the last command if its reply rejects it or a part of it.
func (s *scratch) countFailure(rejectable bool) error {
	out := s.session.Out.Buf
	// Errors and negative counts both have a minus sign; other replies need no decoding.
	if len(out) == 0 || out[0] != '-' && (out[0] != '*' || bytes.IndexByte(out, '-') < 0) {
		return nil
	}
	reply, err := wire.ReadValue(bufio.NewReader(bytes.NewReader(out)))
	if err != nil {
		return fmt.Errorf("decoding the reply to %s: %w", s.args[0], err)
	}
	args := make([]string, len(s.args))
	for i, arg := range s.args {
		args[i] = string(arg)
	}
	if part, why := load.Rejection(args, reply); why != "" && !(rejectable && load.IsLoggedRejection(args[0], why)) {
		s.failed.add(part, why)
	}
	return nil
}

// isStoreFailure reports whether an error reply is caused by the disk and not by the command.
func isStoreFailure(reply string) bool {
	return strings.HasPrefix(reply, resp.ErrNotWritten) || strings.HasPrefix(reply, resp.ErrWriteUncertain) ||
		strings.HasPrefix(reply, "ERR engine: ")
}

// transact runs a command in the current transaction. As in the server, a command on entire
// databases gets its own transaction.
func (s *scratch) transact(cmd *command.Command) (reply string, err error) {
	if changesIndex(cmd) { // it takes the world lock itself
		if err := s.commit(); err != nil {
			return "", err
		}
		return s.run(cmd, nil), nil
	}
	alone := cmd.Flags&command.World != 0
	if alone {
		if err := s.commit(); err != nil {
			return "", err
		}
	}
	if s.batched == 0 {
		if err := s.store.AdmitWrite(s.ctx); err != nil {
			return "", err
		}
		s.txn.LockWorld()
	}
	s.batched++
	reply = s.run(cmd, s.txn)
	s.txn.EndCommand()
	if _, size := s.txn.Size(); alone || size >= txnBytes || s.batched >= txnCommands {
		err = s.commit()
	}
	return reply, err
}

func (s *scratch) commit() error {
	if s.batched == 0 {
		return nil
	}
	s.batched = 0
	return s.txn.Commit()
}

// close removes the store.
func (s *scratch) close() error {
	if s.store == nil {
		return nil
	}
	s.txn.Discard()
	s.session.Disconnect(s.node)
	err := s.node.Replication.Close()
	s.node.Close()
	return errors.Join(err, s.store.CloseUnflushed(), s.options.FS.RemoveAll(s.dir))
}
