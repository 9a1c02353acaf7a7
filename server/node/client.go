package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/pubsub"
)

// Client is a connection as others see it: CLIENT LIST and CLIENT KILL, and the code that serves
// connections waiting for keys. The rest of a connection's state is its owner's: see
// command.Session.
type Client struct {
	ID          uint64
	Addr, LAddr string // never change
	FD          int    // the socket's descriptor, -1 when there is none to show; never changes
	Unix        bool   // on a Unix socket; never changes
	Created     time.Time

	// Blocked: a command of the connection waits, for a key, for replicas, or for the end of CLIENT
	// PAUSE. Set by server.
	Blocked BlockedFlag
	// Replica: the connection has been taken over by a replica.
	Replica atomic.Bool
	// Plain: the client has sent neither READONLY nor READWRITE, so it may know no cluster. It is
	// not redirected where such clients are served: see Node.ServesPlainly.
	Plain atomic.Bool
	// Dirty: a watched key changed, so EXEC must fail. Set from any goroutine.
	Dirty atomic.Bool
	// LastActive is in unix milliseconds.
	LastActive atomic.Int64
	// LastCmd is the name of the command that was run last.
	LastCmd atomic.Pointer[string]
	// QueryBuf and OutBuf are the bytes held in the request and reply buffers; QueryFree the
	// unused rest of the request buffer. Written only by SetBuffers.
	QueryBuf, QueryFree, OutBuf atomic.Int64

	// Mailbox has the messages that come for the connection unasked; nil until Inbox is called.
	Mailbox atomic.Pointer[pubsub.Mailbox]
	// Tracker is nil for a connection that keeps no copies of keys: see Node.Track.
	Tracker atomic.Pointer[pubsub.Tracker]

	// Kill closes the connection from any goroutine, Conn has it go on after a wait; set by server.
	Kill func()
	Conn Waker

	Mu              sync.Mutex // guards the fields below
	LibName, LibVer string
	Shown           Shown
	name            string
	totals          *clientTotals // nil unless the connection is registered
	accounted       int64         // its share of totals.bytes

	waiter  *Waiter // of its owner, see Waiters
	unblock atomic.Pointer[func(text string) bool]
}

// Shown is the copy of a connection's own state that others see.
type Shown struct {
	DB         int
	Multi      int // commands that are queued, -1 outside MULTI
	MultiBytes int
	FieldBytes int // of HIMPORT's field sets
	Watched    int

	Proto3                     bool
	ReadOnly, NoEvict, NoTouch bool
	Redirects                  bool // CLIENT CAPA redirect
	ImportSource               bool
	Closing, Monitoring        bool
	User                       string
}

// Show replaces what others see. It is called by the commands that change a part of it, so that all
// others pay nothing.
func (c *Client) Show(s Shown) {
	c.Mu.Lock()
	c.Shown = s
	c.account()
	c.Mu.Unlock()
}

// State is what Show has shown last.
func (c *Client) State() Shown {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.Shown
}

// Library returns the name and the version of the client's library, as CLIENT SETINFO has told
// them.
func (c *Client) Library() (name, version string) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.LibName, c.LibVer
}

// SetName sets the connection's name, as CLIENT SETNAME, HELLO SETNAME and RESET do.
func (c *Client) SetName(name string) {
	c.Mu.Lock()
	c.name = name
	c.Mu.Unlock()
}

// Name returns the connection's name.
func (c *Client) Name() string {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.name
}

// Inbox is the connection's mailbox, which the first call makes.
func (c *Client) Inbox() *pubsub.Mailbox {
	if c.Mailbox.Load() == nil {
		wake := func() {} // without a network nobody waits
		if c.Conn != nil {
			wake = c.Conn.Mailed
		}
		c.Mailbox.CompareAndSwap(nil, pubsub.NewMailbox(wake))
	}
	return c.Mailbox.Load()
}

// Listens reports whether the connection is subscribed to anything.
func (c *Client) Listens() bool {
	box := c.Mailbox.Load()
	return box != nil && box.Listens()
}

// Unblock ends the connection's wait as CLIENT UNBLOCK does: with an error, or as if the time were
// over. It reports whether the connection has waited with a time-out.
func (c *Client) Unblock(text string) bool {
	unblock := c.unblock.Load()
	return unblock != nil && (*unblock)(text)
}
