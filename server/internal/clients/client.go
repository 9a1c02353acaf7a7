// Package clients holds the state through which connections affect each other: the registry of
// connections and their pauses (Registry), the queues of connections that are blocked on keys
// (Waiters), and the keys that connections watch (Watches). Each of them has its own lock.
package clients

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/server/internal/budget"
	"github.com/cairndb/cairn/server/internal/pubsub"
)

// Client is the part of a connection's state that other goroutines can access: CLIENT LIST, CLIENT
// KILL, and the code that serves blocked connections. The rest belongs to the connection's owner;
// see command.Session.
type Client struct {
	ID          uint64
	Addr, LAddr string // immutable
	FD          int    // socket descriptor, or -1 if unavailable; immutable
	Unix        bool   // connected through a Unix socket; immutable
	Created     time.Time

	// Blocked is set by package server while a command waits for a key, for replicas, or for the
	// end of CLIENT PAUSE.
	Blocked BlockedFlag
	// Replica is set once the connection has become a replication link.
	Replica atomic.Bool
	// ClusterUnaware is set while the client has sent neither READONLY nor READWRITE, so it may not
	// be cluster-aware. It is not redirected if the node supports such clients; see
	// node.Node.InSentinelMode.
	ClusterUnaware atomic.Bool
	// Proxied is set once the connection serves a client of "cairn proxy", to which the cluster
	// must look like one server.
	Proxied atomic.Bool
	// Dirty is set, from any goroutine, when a watched key changes. EXEC must then fail.
	Dirty atomic.Bool
	// LastActive is the time of the last activity, in Unix milliseconds.
	LastActive atomic.Int64
	// LastCmd is the name of the most recent command.
	LastCmd atomic.Pointer[string]
	// QueryBuf and OutBuf are the bytes held in the request and reply buffers; QueryFree the
	// unused rest of the request buffer. Written only by SetBuffers.
	QueryBuf, QueryFree, OutBuf atomic.Int64

	// Memory is the connection's share of the memory budget.
	Memory budget.Account
	// Mailbox holds the connection's unsolicited messages. It is nil until Inbox is called.
	Mailbox atomic.Pointer[pubsub.Mailbox]
	// Tracker is nil unless client-side caching is enabled; see node.Node.Track.
	Tracker atomic.Pointer[pubsub.Tracker]

	// Kill closes the connection from any goroutine, and Conn resumes it after a wait. Package
	// server sets both.
	Kill func()
	Conn Waker

	nameBytes atomic.Int64 // see NameBytes

	mu              sync.Mutex // guards the fields below
	libName, libVer string
	info            SessionInfo
	name            string
	totals          *clientTotals // nil unless the connection is registered
	accounted       int64         // its share of totals.bytes

	waiter  *Waiter // belongs to the connection's owner; see Waiters
	unblock atomic.Pointer[func(text string) bool]
}

// SessionInfo is a copy of a connection's private state for other goroutines to read.
type SessionInfo struct {
	DB         int
	Multi      int // number of queued commands; -1 outside MULTI
	MultiBytes int
	FieldBytes int // size of HIMPORT's field sets
	Watched    int

	Proto3                     bool
	ReadOnly, NoEvict, NoTouch bool
	Redirects                  bool // CLIENT CAPA redirect
	ImportSource               bool
	Closing, Monitoring        bool
	User                       string
}

// SetInfo publishes the connection's state. Only commands that change that state call it, so other
// commands pay nothing.
func (c *Client) SetInfo(s SessionInfo) {
	c.mu.Lock()
	c.info = s
	c.account()
	c.mu.Unlock()
}

// State returns the value last passed to SetInfo.
func (c *Client) State() SessionInfo {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.info
}

// Library returns the client library's name and version, as set by CLIENT SETINFO.
func (c *Client) Library() (name, version string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.libName, c.libVer
}

// SetLibName sets the name that Library returns.
func (c *Client) SetLibName(name string) {
	c.mu.Lock()
	c.libName = name
	c.countNamesLocked()
	c.mu.Unlock()
}

// SetLibVersion sets the version that Library returns.
func (c *Client) SetLibVersion(version string) {
	c.mu.Lock()
	c.libVer = version
	c.countNamesLocked()
	c.mu.Unlock()
}

// SetName sets the connection's name, as CLIENT SETNAME, HELLO SETNAME and RESET do.
func (c *Client) SetName(name string) {
	c.mu.Lock()
	c.name = name
	c.countNamesLocked()
	c.mu.Unlock()
}

func (c *Client) countNamesLocked() {
	c.nameBytes.Store(int64(len(c.name) + len(c.libName) + len(c.libVer)))
}

// NameBytes returns the size of the connection's name, and of its library's name and version.
func (c *Client) NameBytes() int64 { return c.nameBytes.Load() }

// Name returns the connection's name.
func (c *Client) Name() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.name
}

// Inbox returns the connection's mailbox, creating it on first use.
func (c *Client) Inbox() *pubsub.Mailbox {
	if c.Mailbox.Load() == nil {
		wake := func() {} // no network connection to wake
		if c.Conn != nil {
			wake = c.Conn.NotifyMail
		}
		box := pubsub.NewMailbox(wake)
		box.Memory = c.Memory.Budget()
		c.Mailbox.CompareAndSwap(nil, box)
	}
	return c.Mailbox.Load()
}

// Subscribed reports whether the connection has any subscriptions.
func (c *Client) Subscribed() bool {
	box := c.Mailbox.Load()
	return box != nil && box.Subscribed()
}

// Unblock ends the connection's wait as CLIENT UNBLOCK does: with the error text, or as a timeout
// if text is empty. It reports whether the connection was in a wait that can time out.
func (c *Client) Unblock(text string) bool {
	unblock := c.unblock.Load()
	return unblock != nil && (*unblock)(text)
}

// Waker is the interface through which the node wakes a connection in package server.
type Waker interface {
	// Resume makes the connection retry its request. The caller passes ownership back to the
	// server.
	Resume()
	// NotifyMail signals that the connection's mailbox has new messages; see pubsub.NewMailbox.
	NotifyMail()
	// Revocable reports whether the connection's writes may still be undone. Only the owner may
	// call it.
	Revocable() bool
}

// CanUnblock reports whether the connection is in a wait that Unblock can end. Unlike Blocked, that
// excludes a pause.
func (c *Client) CanUnblock() bool { return c.unblock.Load() != nil }
