package config

import (
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strings"
)

// TLSPolicy holds the protocol versions and cipher suites that tls-protocols, tls-ciphers and
// tls-ciphersuites allow.
type TLSPolicy struct {
	versions []uint16
	ciphers  []uint16 // up to TLS 1.2; nil for the defaults of crypto/tls
	suites   []uint16 // of TLS 1.3; nil for all

	// Warnings describes the parts of the directives that cannot be honored.
	Warnings []string
}

var (
	tlsVersions = map[string]uint16{"tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13}
	tls13Suites = []uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384, tls.TLS_CHACHA20_POLY1305_SHA256}
)

// TLSPolicy parses the directives. Like Redis, a node validates them only when it uses TLS.
func (c *Config) TLSPolicy() (*TLSPolicy, error) {
	p := new(TLSPolicy)
	for name := range strings.FieldsSeq(strings.ToLower(tlsProtocols.of(c))) {
		v, ok := tlsVersions[name]
		if !ok {
			return nil, fmt.Errorf("tls-protocols: '%s' is not a TLS version such as TLSv1.2", name)
		}
		p.versions = append(p.versions, v)
	}
	if p.versions == nil {
		p.versions = []uint16{tls.VersionTLS12, tls.VersionTLS13}
	}
	if err := p.setCiphers(tlsCiphers.of(c)); err != nil {
		return nil, fmt.Errorf("tls-ciphers: %w", err)
	}
	p.setSuites(tlsCipherSuites.of(c))
	return p, nil
}

func (p *TLSPolicy) setCiphers(list string) (err error) {
	if list == "" {
		return nil
	}
	if p.ciphers, err = parseCipherList(list); err != nil {
		return err
	}
	if restrictsKeys.MatchString(list) {
		p.Warnings = append(p.Warnings, "the security level in tls-ciphers restricts only the suites of TLS 1.2, not certificates, curves or TLS 1.3")
	}
	if len(p.ciphers) > 0 || slices.Min(p.versions) == tls.VersionTLS13 {
		return nil
	}
	if !namesCiphers.MatchString(list) || slices.Max(p.versions) < tls.VersionTLS13 {
		return fmt.Errorf("'%s' selects no supported cipher suite", list)
	}
	p.versions = []uint16{tls.VersionTLS13}
	p.Warnings = append(p.Warnings, "tls-ciphers selects no supported cipher suite; only TLS 1.3 is enabled")
	return nil
}

func (p *TLSPolicy) setSuites(list string) {
	if list == "" {
		return
	}
	names := strings.FieldsFunc(list, func(r rune) bool { return r == ':' || r == ' ' })
	for _, id := range tls13Suites {
		if slices.Contains(names, tls.CipherSuiteName(id)) {
			p.suites = append(p.suites, id)
		}
	}
	if p.suites == nil {
		p.Warnings = append(p.Warnings, "tls-ciphersuites names no supported cipher suite and is ignored")
	}
}

// RestrictsTLS13 reports whether tls-ciphersuites excludes any suite.
func (p *TLSPolicy) RestrictsTLS13() bool { return p.suites != nil && len(p.suites) < len(tls13Suites) }

// ApplyToClient restricts an outgoing connection. The peer chooses the TLS 1.3 cipher suite.
func (p *TLSPolicy) ApplyToClient(conf *tls.Config) {
	conf.MinVersion, conf.MaxVersion, conf.CipherSuites = slices.Min(p.versions), slices.Max(p.versions), p.ciphers
}

// ApplyToServer restricts incoming connections. It replaces conf's callbacks GetConfigForClient and
// VerifyConnection. Use conf with TLSServer.
func (p *TLSPolicy) ApplyToServer(conf *tls.Config) {
	p.ApplyToClient(conf)
	// This check enforces the policy, including what tls.Config cannot express: a gap between
	// versions, and the suites of TLS 1.3.
	conf.VerifyConnection = func(s tls.ConnectionState) error {
		if !slices.Contains(p.versions, s.Version) || p.excludes(s.CipherSuite) {
			return fmt.Errorf("%s with %s is disabled", tls.VersionName(s.Version), tls.CipherSuiteName(s.CipherSuite))
		}
		return nil
	}
	if !p.RestrictsTLS13() {
		return
	}
	// crypto/tls would pick its preferred suite and then fail that check. It picks from the slice
	// that it passes here, so overwriting the excluded entries steers it to an allowed suite.
	conf.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if conn, ok := hello.Conn.(*suiteRestoringConn); ok {
			conn.offer, conn.original = hello.CipherSuites, slices.Clone(hello.CipherSuites)
		}
		for i, id := range hello.CipherSuites {
			if p.excludes(id) {
				hello.CipherSuites[i] = 0
			}
		}
		return nil, nil
	}
}

// TLSServer is tls.Server for a configuration that went through ApplyToServer.
func TLSServer(conn net.Conn, conf *tls.Config) *tls.Conn {
	if conf.GetConfigForClient != nil {
		conn = &suiteRestoringConn{Conn: conn}
	}
	return tls.Server(conn, conf)
}

// TLSSocket returns the connection that was passed to TLSServer.
func TLSSocket(conn *tls.Conn) net.Conn {
	if wrapper, ok := conn.NetConn().(*suiteRestoringConn); ok {
		return wrapper.Conn
	}
	return conn.NetConn()
}

// suiteRestoringConn restores the suites that the client offered when the server first writes,
// which is after it has picked one. After a HelloRetryRequest, crypto/tls requires the second
// ClientHello to offer the same suites as the first.
type suiteRestoringConn struct {
	net.Conn
	offer, original []uint16
}

func (c *suiteRestoringConn) Write(b []byte) (int, error) {
	if c.offer != nil {
		copy(c.offer, c.original)
		c.offer, c.original = nil, nil
	}
	return c.Conn.Write(b)
}

// excludes reports whether id is a suite of TLS 1.3 that is not allowed.
func (p *TLSPolicy) excludes(id uint16) bool {
	return p.suites != nil && slices.Contains(tls13Suites, id) && !slices.Contains(p.suites, id)
}
