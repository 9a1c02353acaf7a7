package command

import (
	"time"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/node"
	"github.com/cairndb/cairn/server/resp"
)

// Session is a client connection's state, without its socket. Only the goroutine that runs the
// connection's commands touches it, but for what Client says otherwise of itself.
type Session struct {
	node.Client
	Out                                resp.Writer
	DB                                 int
	Authed                             bool
	Secure                             bool // the client speaks TLS
	Asking, ReadOnlyMode               bool // ASKING, READONLY
	ReplyOff, ReplySkip, ReplySkipNext bool
	InMulti, MultiFailed               bool
	Queue                              []Queued
	NoEvict, NoTouch                   bool
	CloseAfterReply                    bool
	user                               *acl.User
	// asks is memory for the request that user is asked about.
	asks acl.Request
	// Takeover is set by a command that takes over the connection, once all replies are sent.
	Takeover Takeover
	// Messages is nil for a connection that neither publishes nor gets anything unasked.
	Messages *Messages
	// Monitoring: it sees all commands (MONITOR).
	Monitoring bool

	redirects     bool // see ToPrimary
	redisReplica  bool // see replconf
	syncFilter    syncFilter
	askedSentinel bool // a SENTINEL command has found the sole shard
	usedDatabase  bool // it has sent a command that Redis Sentinel does not have
	importSource  bool // CLIENT IMPORT-SOURCE
	fieldsets     fieldsets
	caching       bool     // CLIENT CACHING has said something of the next command
	shown         shown    // to MONITOR clients, of the present request
	logged        []logged // of the commands that the present script has run

	errand *node.Errand
	answer func(*Ctx) // when the errand is done
	found  Found      // by the command that was just run

	watched     map[node.WatchKey]*node.Watch
	queueBytes  int // memory behind Queue
	queueDB     int // selected by the last queued command
	queueWeight int // see Command.Weight
	watchBytes  int // memory behind watched
}

// Connect registers the session in the state of a new connection. Its socket's fields are set
// before.
func (s *Session) Connect(n *node.Node) {
	if s.FD == 0 {
		s.FD = -1
	}
	s.user = n.Users.Default()
	s.Authed = n.Users.Open()
	s.Created = time.Now()
	s.LastActive.Store(s.Created.UnixMilli())
	n.Clients.Add(&s.Client)
	s.beginPlainly(n)
	s.publish()
	n.Stats.Connections.Add(1)
}

// Dispatching records that cmd is the connection's current command.
func (s *Session) Dispatching(cmd *Command) {
	s.LastCmd.Store(&cmd.Name)
	s.usedDatabase = s.usedDatabase || cmd.Flags&Sentinel == 0
}

// Disconnect undoes Connect; nothing of s is used afterwards.
func (s *Session) Disconnect(n *node.Node) {
	if s.errand != nil {
		s.errand.Cancel()
		s.errand = nil
	}
	s.discard(n)
	s.setImportSource(n, false)
	n.Disconnect(&s.Client)
}

// publish makes the session's state visible to other clients' CLIENT LIST.
func (s *Session) publish() {
	shown := node.Shown{
		DB: s.DB, Multi: -1, MultiBytes: s.queueBytes + s.watchBytes, Watched: len(s.watched),
		Proto3: s.Out.Proto3, ReadOnly: s.ReadOnlyMode, NoEvict: s.NoEvict, NoTouch: s.NoTouch, Redirects: s.redirects,
		Closing: s.CloseAfterReply, Monitoring: s.Monitoring, User: s.user.Name, FieldBytes: s.fieldsets.bytes,
		ImportSource: s.importSource,
	}
	if s.InMulti {
		shown.Multi = len(s.Queue)
	}
	s.Show(shown)
}

// reset brings the session back to where a new connection starts, but for its protocol limits
// (RESET).
func (s *Session) reset(n *node.Node) {
	s.discard(n)
	s.DB = 0
	s.Asking = false
	s.beginPlainly(n)
	s.ReplyOff, s.ReplySkip, s.ReplySkipNext = false, false, false
	s.NoEvict, s.NoTouch, s.caching = false, false, false
	s.fieldsets, s.redirects = fieldsets{}, false
	s.askedSentinel, s.usedDatabase = false, false
	s.setImportSource(n, false)
	s.Out.Proto3 = false
	s.user = n.Users.Default()
	s.Authed = n.Users.Open()
	s.SetName("")
	s.publish()
}

// Queued is a command inside MULTI; its arguments are copies.
type Queued struct {
	Cmd  *Command
	Args [][]byte
}

// close ends the connection when the replies are sent.
func (s *Session) close() {
	s.CloseAfterReply = true
	s.publish()
}
