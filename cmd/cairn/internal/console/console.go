// Package console serves a web console for monitoring and managing a cluster or a standalone node.
//
// The console is an ordinary client: each user logs in as an ACL user of the cluster, and every
// request reaches the nodes with that user's permissions. A Console holds the sessions, one watcher
// per account, which records the last hour of metrics, and the jobs that users have started. None
// of this is persisted.
//
// Any web page in the user's browser can send requests to this machine; guard.go describes the
// defenses.
package console

import (
	"cmp"
	"context"
	"embed"
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

// Account is an ACL user and its password. The zero Account is the default user without a password.
type Account struct{ User, Password string }

// Apply returns access with the account's credentials.
func (a Account) Apply(access wire.Access) wire.Access {
	access.User, access.Password = a.User, a.Password
	return access
}

// Options configure a Console.
type Options struct {
	Seeds []string // the nodes to contact first, as host:port
	// Hosts lists the accepted host names, in addition to IP addresses and localhost.
	Hosts []string
	// Open allows access without a login if the cluster's default user needs no password.
	Open bool
	// Access specifies how to connect to nodes. Each session uses its own credentials instead, and
	// Access.User only prefills the login form.
	Access  wire.Access
	Timeout time.Duration // for a node's response
	// BackUp makes a named backup of the cluster or node at addr, and reports its progress.
	BackUp func(ctx context.Context, account Account, addr, name string, report func(string)) error
	// BackupURL, if set, replaces the nodes' backup-url as the location from which backups are
	// read.
	BackupURL string
	// Identities lists the files with the private keys of encrypted backups.
	Identities []string
	Logger     *slog.Logger
}

// Console is the HTTP handler for the page and its API.
type Console struct {
	Options
	http     http.Handler
	sessions sessions
	jobs     jobs
	uploads  uploads
	imported importHistory
	// previewSem limits the concurrent previews of imports, and thus their memory.
	previewSem chan struct{}
	// backupSem is held while the backup storage is read.
	backupSem     chan struct{}
	subscriptions atomic.Int32 // open pub/sub streams

	end        context.CancelFunc
	background sync.WaitGroup

	knownMu sync.Mutex
	known   []string  // addresses of nodes that have responded
	knownAt time.Time // when they last did
}

//go:embed page
var files embed.FS

// New creates a console. Call Close to stop its background work.
func New(o Options) *Console {
	c := &Console{Options: o, backupSem: make(chan struct{}, 1), previewSem: make(chan struct{}, 2)}
	c.Access.Pin = cmp.Or(o.Access.Pin, new(wire.Pin))
	c.uploads.bySession = map[*session]*upload{}
	c.sessions.start, c.sessions.busy = c.watch, c.jobs.busy
	c.sessions.onEnd = func(s *session) {
		c.jobs.endSession(s)
		c.uploads.discard(s, "")
	}
	ctx, end := context.WithCancel(context.Background())
	c.end = end
	if c.Open {
		c.background.Go(func() { c.watchAnonymously(ctx) })
	}
	page, err := fs.Sub(files, "page")
	if err != nil {
		panic(err) // the directory is embedded
	}
	mux := http.NewServeMux()
	mux.Handle("GET /", http.FileServerFS(page))
	mux.HandleFunc("GET /api/session", c.session)
	mux.HandleFunc("POST /api/login", c.login)
	mux.HandleFunc("GET /api/download/{job}", c.download)
	for name, answer := range c.endpoints() {
		mux.Handle("POST /api/"+name, c.forSession(answer))
	}
	c.http = c.guarded(mux)
	return c
}

// endpoints returns the part of the API that requires a session.
func (c *Console) endpoints() map[string]apiHandler {
	return map[string]apiHandler{
		"logout":         c.logout,
		"state":          c.state,
		"history":        c.history,
		"slots":          c.slots,
		"node":           c.node,
		"keys":           c.keys,
		"largest":        c.largest,
		"value":          c.value,
		"element":        c.element,
		"edit":           c.edit,
		"create":         c.create,
		"rename":         c.rename,
		"json/children":  c.jsonChildren,
		"json/element":   c.jsonElement,
		"json/edit":      c.editJSON,
		"chart":          c.chart,
		"subscribe":      c.subscribe,
		"publish":        c.publish,
		"import/upload":  c.receiveUpload,
		"import/discard": c.discardUpload,
		"import/preview": c.previewImport,
		"usage":          c.usage,
		"indexes":        c.indexes,
		"search":         c.search,
		"backups":        c.backups,
		"past":           c.past,
		"settings":       c.settings,
		"docs":           c.docs,
		"command":        c.command,
		"plan":           c.plan,
		"start":          c.begin,
		"stop":           c.cancel,
	}
}

// Close ends all sessions and stops their jobs.
func (c *Console) Close() {
	c.end()
	c.background.Wait()
	c.jobs.close()
	c.sessions.close()
	c.uploads.close()
}

func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) { c.http.ServeHTTP(w, r) }

// Serve serves requests on l until ctx is done.
func (c *Console) Serve(ctx context.Context, l net.Listener) error {
	s := &http.Server{Handler: c, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute, ErrorLog: slog.NewLogLogger(c.Logger.Handler(), slog.LevelDebug)}
	defer context.AfterFunc(ctx, func() { _ = s.Close() })()
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// apiHandler handles an API request and returns the value to encode as JSON.
type apiHandler func(s *session, r *http.Request) (any, error)

// streamedReply is a result of an apiHandler that writes the response itself.
type streamedReply func(http.ResponseWriter)

// httpError is an error with an HTTP status code, which the page acts on.
type httpError struct {
	status int
	text   string
}

func (r httpError) Error() string { return r.text }

func reply(w http.ResponseWriter, v any, err error) {
	if stream, ok := v.(streamedReply); ok {
		stream(w)
		return
	}
	status := http.StatusOK
	if err != nil {
		status = http.StatusBadGateway // an error from the cluster or a node
		if r, ok := errors.AsType[httpError](err); ok {
			status = r.status
		}
		v = map[string]string{"error": err.Error(), "option": string(optionFor(err))}
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v)
}

// maxBody limits the size of a request body, such as a command with its arguments.
const maxBody = 1 << 20

func read(r *http.Request, into any) error { return readUpTo(r, into, maxBody) }

// readUpTo rejects text that is not valid Unicode. Replacing it would change a key or a value.
func readUpTo(r *http.Request, into any, limit int64) error {
	if err := jsonv2.UnmarshalRead(http.MaxBytesReader(nil, r.Body, limit), into, jsonv2.MatchCaseInsensitiveNames(true)); err != nil {
		return httpError{http.StatusBadRequest, "invalid request: " + err.Error()}
	}
	return nil
}

// maxReply limits the bytes read from a node for one request, since values can have any size.
const maxReply = 8 << 20

var errLargeReply = errors.New("the reply is larger than 8 MiB, the console's limit")

// limitedConn is a connection that fails once a fixed number of bytes has been read.
type limitedConn struct {
	net.Conn
	left int
}

func (b *limitedConn) Read(p []byte) (int, error) {
	if b.left <= 0 {
		return 0, errLargeReply
	}
	n, err := b.Conn.Read(p[:min(len(p), b.left)])
	b.left -= n
	return n, err
}

// dial opens a connection to a node for one request, authenticated as account.
func (c *Console) dial(ctx context.Context, account Account, addr string) (*wire.Conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, wire.DialTimeout)
	defer cancel()
	plain, err := c.Access.Dial(dialCtx, addr)
	if err != nil {
		return nil, err
	}
	conn := wire.NewConn(&limitedConn{plain.Conn, maxReply})
	defer conn.CloseOnDone(ctx)()
	if err := c.prepare(conn, account); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// prepare logs in on a new connection, and verifies that it leads to the console's cluster.
func (c *Console) prepare(conn *wire.Conn, account Account) error {
	conn.Timeout = c.Timeout
	if err := conn.Login(account.User, account.Password); err != nil {
		return err
	}
	err := c.Access.Pin.Require(conn)
	if wire.IsReply(err, "NOPERM") {
		return fmt.Errorf("%w (a console user needs +cluster|info)", err)
	}
	return err
}

// withConn calls fn with a connection that is closed when ctx is done.
func (c *Console) withConn(ctx context.Context, account Account, addr string, fn func(*wire.Conn) error) error {
	dial := func(ctx context.Context, addr string) (*wire.Conn, error) { return c.dial(ctx, account, addr) }
	return remote.With(ctx, dial, addr, fn)
}
