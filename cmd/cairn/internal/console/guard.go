package console

import (
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// The console defends against requests from other web pages as follows:
//
//   - Host must be an IP address, localhost or a configured name. A DNS rebinding attack, in which
//     another site points its own name at this machine, sends that name.
//   - Origin must be the console's own, and is required for requests with side effects.
//   - Everything except the login requires the session cookie, which no script can read, and the
//     session token, which only the console's own page can read. For a download, a job's ID takes
//     the place of the token; see bulk.go.

// policy is the Content Security Policy. It restricts the page to the console's own origin.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

func (c *Console) guarded(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		if !c.allowsHost(r.Host) {
			http.Error(w, "The host name "+r.Host+" is not allowed: start the console with --name for it, or use its IP address.", http.StatusMisdirectedRequest)
			return
		}
		if !c.ownOrigin(r) {
			http.Error(w, "Cross-origin requests are not allowed. Behind a reverse proxy, start the console with --name for its host name.", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// allowsHost reports whether host is an accepted Host header.
func (c *Console) allowsHost(host string) bool {
	name := host
	if h, _, err := net.SplitHostPort(host); err == nil {
		name = h
	}
	name = strings.ToLower(strings.Trim(name, "[]"))
	return net.ParseIP(name) != nil || name == "localhost" || c.isConfigured(name)
}

func (c *Console) isConfigured(name string) bool {
	return slices.ContainsFunc(c.Hosts, func(h string) bool { return strings.EqualFold(h, name) })
}

// ownOrigin reports whether a request comes from the console's own page or from the address bar.
// Other sites may link to the page itself, but not to the API.
func (c *Console) ownOrigin(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	if site == "cross-site" || site == "same-site" {
		return r.Method == http.MethodGet && r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Mode") == "navigate"
	}
	origin := r.Header.Get("Origin")
	if origin == "" {
		return r.Method == http.MethodGet || r.Method == http.MethodHead
	}
	u, err := url.Parse(origin)
	if err != nil {
		return false
	}
	// A reverse proxy may replace Host with the console's address, or omit its port.
	return u.Host == r.Host || site == "same-origin" && c.isConfigured(u.Hostname())
}

// isForwarded reports whether a request has passed a reverse proxy, so that its user may be remote.
func isForwarded(r *http.Request) bool {
	headers := []string{"Forwarded", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}
	return slices.ContainsFunc(headers, func(name string) bool { return r.Header.Get(name) != "" })
}

// isHTTPS reports whether the browser uses HTTPS, which may end at a reverse proxy.
func isHTTPS(r *http.Request) bool {
	return r.TLS != nil || strings.HasPrefix(r.Header.Get("Origin"), "https://")
}
