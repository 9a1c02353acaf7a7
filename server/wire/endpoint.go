package wire

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Endpoint is a server or cluster, with the credentials for all of its nodes.
type Endpoint struct {
	Addr           string // the first node to contact
	User, Password string
	TLS            *tls.Config    // nil for plaintext
	Dialer         Dialer         // nil for the operating system's network
	Source         PasswordSource // see Access.Source
	Pin            *Pin           // see Access.Pin
	// Prepare, if set, is the last step of Dial. It sets up the session of each new connection.
	Prepare func(*Conn) error

	caCert string // see Access.CACert
}

// Endpoint returns the endpoint for the server or cluster at addr.
func (a Access) Endpoint(addr string) Endpoint {
	return Endpoint{Addr: addr, User: a.User, Password: a.Password, TLS: a.TLS, Dialer: a.Dialer, Source: a.Source, Pin: a.Pin, caCert: a.CACert}
}

// ParseEndpoint parses a port, HOST:PORT, the path of a Unix socket or a URL. A URL has its own
// credentials; the other forms use those of a.
func (a Access) ParseEndpoint(raw string) (Endpoint, error) {
	if strings.Contains(raw, "://") || strings.Contains(raw, "@") {
		return a.ParseURL(raw)
	}
	if _, err := strconv.ParseUint(raw, 10, 16); err == nil {
		raw = net.JoinHostPort("127.0.0.1", raw)
	}
	if _, _, err := net.SplitHostPort(raw); err != nil && !strings.HasPrefix(raw, "/") {
		return Endpoint{}, fmt.Errorf("invalid address %q: use PORT, HOST:PORT or redis://user:password@host:port", raw)
	}
	return a.Endpoint(raw), nil
}

// ParseURL parses redis://user:password@host:port, or rediss:// for TLS. Errors never contain the
// password.
func (a Access) ParseURL(raw string) (Endpoint, error) {
	u, err := url.Parse(raw)
	if err != nil || u.Hostname() == "" || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
		return Endpoint{}, errors.New("invalid URL: use redis://user:password@host:port, or rediss:// for TLS, and percent-encode special characters")
	}
	e := Endpoint{Addr: net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "6379")), User: u.User.Username(), Dialer: a.Dialer, caCert: a.CACert}
	e.Password, _ = u.User.Password()
	if strings.Trim(u.Path, "/0") != "" {
		return Endpoint{}, fmt.Errorf("all databases are included: remove %s from the URL", u.Path)
	}
	if u.RawQuery != "" {
		return Endpoint{}, errors.New("options are not supported in the URL: remove the query string")
	}
	switch u.Scheme {
	case "redis", "valkey":
	case "rediss", "valkeys":
		e.TLS, err = a.urlTLS(u.Hostname())
	default:
		err = fmt.Errorf("unsupported scheme %s://: use redis:// or rediss://", u.Scheme)
	}
	return e, err
}

// urlTLS returns the TLS configuration for a host that a URL names.
func (a Access) urlTLS(host string) (*tls.Config, error) {
	conf := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	if a.CACert != "" {
		var err error
		if conf.RootCAs, err = caFileAt(a.CACert).get(); err != nil {
			return nil, fmt.Errorf("--cacert: %w", err)
		}
	}
	if a.Cert == "" && a.Key == "" {
		return conf, nil
	}
	if a.Cert == "" || a.Key == "" {
		return nil, errors.New("--cert and --cert-key must be given together")
	}
	conf.GetClientCertificate = (&clientCert{certFile: a.Cert, keyFile: a.Key}).get
	_, err := conf.GetClientCertificate(nil)
	return conf, err
}

// String returns the address, without the credentials.
func (e Endpoint) String() string { return e.Addr }

// Dial connects to a node of the endpoint, authenticates, and applies e.Pin. The connection
// outlives ctx.
func (e Endpoint) Dial(ctx context.Context, addr string) (*Conn, error) {
	c, err := e.DialUnchecked(ctx, addr)
	if err != nil {
		return nil, err
	}
	defer c.CloseOnDone(ctx)()
	if err = e.Pin.Check(c); err == nil && e.Prepare != nil {
		err = e.Prepare(c)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// DialUnchecked is like Dial, but leaves Pin.Check to the caller. It does call Pin.Verify.
func (e Endpoint) DialUnchecked(ctx context.Context, addr string) (*Conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	raw, err := e.dialWith(dialCtx, addr, e.TLS)
	if own := configForHost(e.TLS, addr, err); own != nil {
		raw, err = e.dialWith(dialCtx, addr, own)
	}
	if err != nil {
		return nil, err
	}
	c := NewConn(raw)
	c.mayNeedTLS, c.dialed = e.TLS == nil, addr
	defer c.CloseOnDone(ctx)()
	if err = e.Pin.Verify(ctx, c); err == nil {
		err = Access{User: e.User, Password: e.Password, Source: e.Source}.Login(c)
	}
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func (e Endpoint) dialWith(ctx context.Context, addr string, conf *tls.Config) (net.Conn, error) {
	plain, err := e.Dialer.dial(ctx, addr)
	if err != nil || conf == nil {
		return plain, err
	}
	conn := tls.Client(plain, withCurrentCAs(conf, e.caCert))
	if err = conn.HandshakeContext(ctx); err == nil {
		return conn, nil
	}
	_ = plain.Close()
	if errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s does not answer with TLS; for a plain-text port use redis://, or omit --tls (%w)", addr, err)
	}
	return nil, fmt.Errorf("TLS with %s: %w", addr, err)
}
