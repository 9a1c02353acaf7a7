package command

import (
	"net"
	"time"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/internal/clients"
	"github.com/cairndb/cairn/server/internal/keymigrate"
	"github.com/cairndb/cairn/server/internal/searchnet"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// Session is the state of a client connection, excluding its socket. Only the goroutine that runs
// the connection's commands may access it, except as documented on clients.Client.
type Session struct {
	clients.Client
	Out                                resp.Writer
	DB                                 int
	Authed                             bool
	Secure                             bool // the connection uses TLS
	Asking, ReadOnlyMode               bool // ASKING, READONLY
	ReplyOff, ReplySkip, ReplySkipNext bool
	InMulti, MultiFailed               bool
	Queue                              []Queued
	NoEvict, NoTouch                   bool
	CloseAfterReply                    bool
	// Takeover is set by a command that takes over the connection after all replies have been sent.
	Takeover Takeover
	// Messages is nil until the connection publishes or can receive out-of-band messages.
	Messages *Messages
	// Monitoring is set by MONITOR.
	Monitoring bool
	// Redirects is set by CLIENT CAPA redirect; see PrimaryRedirect.
	Redirects bool
	// Caching is set if CLIENT CACHING applies to the next command.
	Caching bool
	// ReplConf holds the options that REPLCONF has set for SYNC.
	ReplConf ReplConf
	// Fieldsets holds the field names that HIMPORT PREPARE has declared.
	Fieldsets Fieldsets
	// Replay is set by CAIRN.REPLAY.
	Replay Replay
	// Transfer is set between CAIRN.TRANSFER BEGIN and SYNC.
	Transfer *keymigrate.Transfer
	// StandbyWriter is the generation from CAIRN.STANDBY WRITER, or 0.
	StandbyWriter uint64

	table      *Table
	user       *acl.User
	password   string      // see Login
	aclRequest acl.Request // reused for ACL checks of user
	origin     string      // see Origin
	confined   bool        // see Confine
	namespace  []byte      // the key prefix; valid while confined is set
	protected  [][]byte    // see Protect

	askedSentinel bool              // a SENTINEL command found the sole shard
	usedDatabase  bool              // sent a command that Redis Sentinel does not have
	importSource  bool              // CLIENT IMPORT-SOURCE
	monitorLines  monitorLines      // MONITOR output of the current request
	pendingLog    []pendingLogEntry // command log entries of the current script

	trail auditTrail

	task      *clients.Task
	taskReply func(*Ctx) // called when the background task finishes

	// Spool holds the rest of the background task's reply, or is nil; see Ctx.NewSpool.
	Spool *searchnet.Spool

	querying     bool    // see AwaitsQuery
	delaying     bool    // see AwaitsDelay
	outcome      Outcome // of the command that just ran
	neededBytes  int64   // see NeededBytes
	lackedDisk   bool    // see NeededMemoryError
	frozenMicros int64   // see Ctx.UnixMicro; 0 until the script or EXEC asks for it

	watched     map[clients.WatchKey]*clients.Watch
	queueBytes  int // memory used by Queue
	queueDB     int // selected by the last queued command
	queueWeight int // see Command.Weight
	watchBytes  int // memory used by watched
}

// ReplConf is the state that REPLCONF sets.
type ReplConf struct {
	// RedisReplica is set if the client has announced a listening port, as Redis replicas do.
	RedisReplica bool
	// Filtered is set by rdb-filter-only. SYNC then omits the keys, and includes the functions only
	// if Functions is set.
	Filtered, Functions bool
}

// Connect initializes the session for a new connection and registers it with n, which serves the
// commands of t. The caller must set the socket fields first.
func (s *Session) Connect(n *node.Node, t *Table) {
	s.table = t
	if s.FD == 0 {
		s.FD = -1
	}
	s.user = n.Users.Default()
	s.Authed = n.Users.Open()
	s.Created = time.Now()
	s.LastActive.Store(s.Created.UnixMilli())
	s.Memory.Open(n.ClientMemory)
	s.Out.Meter = &s.Memory
	n.Clients.Add(&s.Client)
	s.initNonClusterMode(n)
	s.PublishState()
	n.Stats.Connections.Add(1)
}

// Table returns the commands that the connection can call.
func (s *Session) Table() *Table { return s.table }

// Dispatching records that cmd is the connection's current command.
func (s *Session) Dispatching(cmd *Command) {
	if s.LastCmd.Load() != &cmd.Name { // an atomic store is a memory barrier
		s.LastCmd.Store(&cmd.Name)
	}
	s.usedDatabase = s.usedDatabase || cmd.Flags&Sentinel == 0
}

// Disconnect undoes Connect. The session must not be used afterwards.
func (s *Session) Disconnect(n *node.Node) {
	if s.task != nil {
		s.task.Cancel()
		s.task = nil
		s.Spool.Close()
	}
	s.recordWaiting(n)
	s.discard(n)
	s.SetImportSource(n, false)
	n.Disconnect(&s.Client)
	if box := s.Mailbox.Load(); box != nil {
		box.Discard()
	}
	s.Memory.Close()
}

// PublishState makes the session's state visible to CLIENT LIST on other connections.
func (s *Session) PublishState() {
	info := clients.SessionInfo{
		DB: s.DB, Multi: -1, MultiBytes: s.queueBytes + s.watchBytes, Watched: len(s.watched),
		Proto3: s.Out.Proto3, ReadOnly: s.ReadOnlyMode, NoEvict: s.NoEvict, NoTouch: s.NoTouch, Redirects: s.Redirects,
		Closing: s.CloseAfterReply, Monitoring: s.Monitoring, User: s.user.Name, FieldBytes: s.Fieldsets.bytes,
		ImportSource: s.importSource,
	}
	if s.InMulti {
		info.Multi = len(s.Queue)
	}
	s.SetInfo(info)
}

// Reset restores the state of a new connection, except for the protocol limits (RESET).
func (s *Session) Reset(n *node.Node) {
	if box := s.Mailbox.Load(); box != nil {
		n.Hub.UnsubscribeAll(box, false)
		n.Untrack(&s.Client)
		s.endMonitoring(n)
		s.MailFirst()
	}
	s.discard(n)
	s.DB = 0
	s.Asking = false
	s.initNonClusterMode(n)
	s.ReplyOff, s.ReplySkip, s.ReplySkipNext = false, false, false
	s.NoEvict, s.NoTouch, s.Caching = false, false, false
	s.Fieldsets, s.Redirects = Fieldsets{}, false
	s.askedSentinel, s.usedDatabase = false, false
	s.SetImportSource(n, false)
	s.Replay, s.StandbyWriter = Replay{}, 0
	s.Out.Proto3 = false
	s.setUser(n.Users.Default())
	s.Authed = n.Users.Open()
	s.SetName("")
	s.PublishState()
}

// Queued is a command queued by MULTI. It owns copies of its arguments.
type Queued struct {
	Cmd  *Command
	Args [][]byte
}

// RequestClose closes the connection after the pending replies have been sent.
func (s *Session) RequestClose() {
	s.CloseAfterReply = true
	s.PublishState()
}

// ImportSource reports whether the connection replays another server's writes (CLIENT
// IMPORT-SOURCE).
func (s *Session) ImportSource() bool { return s.importSource }

// SetImportSource changes ImportSource. Expiry is suspended while the node has such a connection.
func (s *Session) SetImportSource(n *node.Node, on bool) {
	switch {
	case on && !s.importSource:
		n.Import.AddSources(1)
	case !on && s.importSource:
		n.Import.AddSources(-1)
	}
	s.importSource = on
}

// FinishReply drops the reply that starts at Out.Buf[from] if CLIENT REPLY suppresses it, and
// advances SKIP to the next command. Dispatch calls it after each command.
func (s *Session) FinishReply(from int) {
	if !s.ReplyOff && !s.ReplySkip && !s.ReplySkipNext {
		return
	}
	if s.ReplyOff || s.ReplySkip {
		s.Out.Buf = s.Out.Buf[:from]
	}
	s.ReplySkip, s.ReplySkipNext = s.ReplySkipNext, false
}

// IsLocal reports whether the client is on this machine.
func (s *Session) IsLocal() bool {
	host, _, err := net.SplitHostPort(s.Addr)
	return s.Unix || err == nil && net.ParseIP(host).IsLoopback()
}
