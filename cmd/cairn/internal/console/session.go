package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
)

const (
	tokenHeader        = "X-Cairn-Token"
	sessionIdleTimeout = 12 * time.Hour // after which an unused session ends
	maxSessions        = 100
	// loginPause is the delay after a wrong password. It blocks all other logins, to slow down
	// guessing.
	loginPause = time.Second
	// maxLoginRetries limits the further addresses that are tried after a stale one rejects a login.
	maxLoginRetries = 2
)

var errNoSession = httpError{http.StatusUnauthorized, "log in first"}

// session is a browser that is authenticated as an ACL user of the cluster.
type session struct {
	id, token string
	account   Account
	watcher   *watcher
	used      time.Time
	idleTimer *time.Timer // ends the session when it has been idle
}

// sessions holds all active sessions. Sessions of the same account share a watcher.
type sessions struct {
	start func(Account) *watcher
	// busy reports whether a job is running with a session's credentials, and onEnd stops such
	// jobs. Both are called with mu held.
	busy  func(*session) bool
	onEnd func(*session)

	mu       sync.Mutex
	byID     map[string]*session
	watchers map[Account]*watcher
	logins   sync.Mutex // held while a password is checked
}

// add creates a session. At the session limit, it first evicts the least recently used one.
func (all *sessions) add(account Account) *session {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.byID) >= maxSessions {
		if s := all.leastRecentlyUsed(); s != nil {
			all.drop(s)
		}
	}
	s := &session{id: rand.Text(), token: rand.Text(), account: account, used: time.Now(), watcher: all.watch(account)}
	s.idleTimer = time.AfterFunc(sessionIdleTimeout, func() { all.expire(s) })
	all.byID[s.id] = s
	return s
}

// leastRecentlyUsed returns the least recently used session without a running job, or nil if there
// is none. all.mu must be held.
func (all *sessions) leastRecentlyUsed() (oldest *session) {
	for _, s := range all.byID {
		if (oldest == nil || s.used.Before(oldest.used)) && !all.busy(s) {
			oldest = s
		}
	}
	return oldest
}

// watch returns an account's watcher, and starts it if necessary. all.mu must be held.
func (all *sessions) watch(account Account) *watcher {
	if all.byID == nil {
		all.byID, all.watchers = map[string]*session{}, map[Account]*watcher{}
	}
	w := all.watchers[account]
	if w == nil {
		w = all.start(account)
		all.watchers[account] = w
	}
	return w
}

// watchAnonymously starts watching the cluster before the page is first opened, if no password is
// required.
func (c *Console) watchAnonymously(ctx context.Context) {
	for ctx.Err() == nil {
		err := c.authenticate(ctx, Account{})
		if err == nil {
			c.sessions.mu.Lock()
			defer c.sessions.mu.Unlock()
			c.sessions.watch(Account{})
			return
		}
		if isAuthError(err) {
			return
		}
		_ = wake.Sleep(ctx, idlePollInterval)
	}
}

// drop ends a session, and its watcher unless another session uses it. The anonymous watcher keeps
// running, so that a page opened later shows the last hour. all.mu must be held.
func (all *sessions) drop(s *session) {
	if all.byID[s.id] != s {
		return // already ended
	}
	s.idleTimer.Stop()
	delete(all.byID, s.id)
	if s.account != (Account{}) {
		all.onEnd(s)
	}
	for _, other := range all.byID {
		if other.watcher == s.watcher {
			return
		}
	}
	if s.account != (Account{}) {
		delete(all.watchers, s.account)
		s.watcher.stop()
	}
}

// cookieName includes the port, because browsers send a host's cookies to all of its ports, where
// another console may listen.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host)
	return "cairn-console" + port
}

// of returns the session for a request's cookie, or nil.
func (all *sessions) of(r *http.Request) *session {
	cookie, err := r.Cookie(cookieName(r))
	if err != nil {
		return nil
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	s := all.byID[cookie.Value]
	if s != nil {
		s.used = time.Now()
		s.idleTimer.Reset(sessionIdleTimeout)
	}
	return s
}

func (all *sessions) end(s *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.drop(s)
}

// expire ends an idle session. A running job counts as activity.
func (all *sessions) expire(s *session) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID[s.id] == s && all.busy(s) {
		s.idleTimer.Reset(sessionIdleTimeout)
		return
	}
	all.drop(s)
}

// during calls fn unless the session has ended, and keeps the session from ending meanwhile.
func (all *sessions) during(s *session, fn func()) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byID[s.id] != s {
		return errNoSession
	}
	fn()
	return nil
}

// revoke ends a watcher's sessions after the nodes have rejected its credentials.
func (all *sessions) revoke(w *watcher) {
	all.mu.Lock()
	defer all.mu.Unlock()
	maps.DeleteFunc(all.watchers, func(_ Account, other *watcher) bool { return other == w })
	for _, s := range all.byID {
		if s.watcher == w {
			all.drop(s)
		}
	}
}

func (all *sessions) close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range all.byID {
		s.idleTimer.Stop()
	}
	for _, w := range all.watchers {
		w.stop()
	}
	all.byID, all.watchers = nil, nil
}

// hasToken reports whether a request carries the session's token.
func (s *session) hasToken(r *http.Request) bool {
	return subtle.ConstantTimeCompare([]byte(r.Header.Get(tokenHeader)), []byte(s.token)) == 1
}

// forSession wraps an API handler so that it requires a session's cookie and token.
func (c *Console) forSession(answer apiHandler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s := c.sessions.of(r)
		if s == nil || !s.hasToken(r) {
			reply(w, nil, errNoSession)
			return
		}
		v, err := answer(s, r)
		// The console's own errors can quote user data, such as a key named NOAUTH.
		if isAuthError(err) && !errors.As(err, new(httpError)) {
			c.sessions.end(s)
			err = httpError{http.StatusUnauthorized, "the cluster no longer accepts this user: " + err.Error()}
		}
		reply(w, v, err)
	})
}

// sessionInfo is the response to the page's first request, and to a login.
type sessionInfo struct {
	Token string `json:"token,omitempty"` // empty if a login is required
	User  string `json:"user"`
	// Named is set if the user has logged in, and so can log out.
	Named bool   `json:"named"`
	Error string `json:"error,omitempty"` // why the cluster is unreachable
}

// session returns the session token to the page. If no password is required, it creates a session
// for a new user. The token of a logged-in session is returned only to a caller that already has
// it, because the cookie alone may have leaked to another port.
func (c *Console) session(w http.ResponseWriter, r *http.Request) {
	s := c.sessions.of(r)
	if s == nil || s.account != (Account{}) && !s.hasToken(r) {
		err := errors.New("log in")
		open := c.Open && !isForwarded(r)
		if open {
			err = c.authenticate(r.Context(), Account{})
		}
		if err != nil {
			out := sessionInfo{User: c.Access.User}
			if open && !isAuthError(err) && !wire.IsReply(err, "NOPERM") {
				out.Error = err.Error()
			}
			reply(w, out, nil)
			return
		}
		s = c.startSession(w, r, Account{})
	}
	reply(w, s.info(), nil)
}

func (s *session) info() sessionInfo {
	return sessionInfo{Token: s.token, User: cmp.Or(s.account.User, "default"), Named: s.account != Account{}}
}

// startSession creates a session and sets its cookie. The cookie has no path, so the browser limits
// it to the API's directory, under whichever prefix a reverse proxy serves that.
func (c *Console) startSession(w http.ResponseWriter, r *http.Request, account Account) *session {
	s := c.sessions.add(account)
	http.SetCookie(w, &http.Cookie{
		Name: cookieName(r), Value: s.id, HttpOnly: true, SameSite: http.SameSiteStrictMode, Secure: isHTTPS(r),
	})
	return s
}

func (c *Console) login(w http.ResponseWriter, r *http.Request) {
	var account Account
	if err := read(r, &account); err != nil {
		reply(w, nil, err)
		return
	}
	if account.Password == "" {
		reply(w, nil, httpError{http.StatusForbidden, "a password is required"})
		return
	}
	account.User = cmp.Or(account.User, c.Access.User)
	c.sessions.logins.Lock()
	defer c.sessions.logins.Unlock()
	if err := c.authenticate(r.Context(), account); err != nil {
		if isAuthError(err) {
			_ = wake.Sleep(r.Context(), loginPause)
			err = httpError{http.StatusForbidden, "invalid user name or password"}
		}
		reply(w, nil, err)
		return
	}
	if old := c.sessions.of(r); old != nil {
		c.sessions.end(old)
	}
	reply(w, c.startSession(w, r, account).info(), nil)
}

func (c *Console) logout(s *session, _ *http.Request) (any, error) {
	c.sessions.end(s)
	return struct{}{}, nil
}

// authenticate checks an account's credentials on the first node that responds. If the known
// addresses are stale, it prefers the seeds, and a rejection is not final, because it may come from
// another cluster.
func (c *Console) authenticate(ctx context.Context, account Account) error {
	addrs, retries := c.addresses(), 0
	if c.addressesAreStale() {
		addrs, retries = append(slices.Collect(remote.Expand(ctx, c.Seeds)), addrs...), maxLoginRetries
	}
	var errs []error
	tried := map[string]bool{}
	for addr := range remote.Expand(ctx, addrs) {
		if tried[addr] {
			continue
		}
		tried[addr] = true
		conn, err := c.dial(ctx, account, addr)
		if err == nil {
			v, pingErr := conn.Do("PING")
			_ = conn.Close()
			if err = pingErr; err == nil && isAuthError(v.Err()) {
				return v.Err()
			}
		}
		if err == nil {
			return nil
		}
		errs = append(errs, err)
		if i := slices.IndexFunc(errs, isAuthError); i >= 0 && len(errs[i+1:]) == retries {
			return errs[i]
		}
	}
	if i := slices.IndexFunc(errs, func(err error) bool { return wire.IsReply(err, "NOPERM") }); i >= 0 {
		return errs[i] // the other nodes repeat it
	}
	return errors.Join(errs...)
}

// isAuthError reports whether a node rejected a request because of missing or wrong credentials.
func isAuthError(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "NOAUTH") || strings.Contains(err.Error(), "WRONGPASS"))
}
