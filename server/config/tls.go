package config

import (
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
)

// TLSPolicy holds the protocol versions and cipher suites that tls-protocols, tls-ciphers and
// tls-ciphersuites allow.
type TLSPolicy struct {
	versions []uint16
	ciphers  []uint16 // up to TLS 1.2; nil for the defaults of crypto/tls
	suites   []uint16 // of TLS 1.3; nil for all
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
	if list := tlsCiphers.of(c); list != "" {
		var err error
		if p.ciphers, err = parseCipherList(list); err != nil {
			return nil, fmt.Errorf("tls-ciphers: %w", err)
		}
		if len(p.ciphers) == 0 && slices.Min(p.versions) < tls.VersionTLS13 {
			return nil, fmt.Errorf("tls-ciphers: '%s' selects no supported cipher suite", list)
		}
	}
	if list := tlsCipherSuites.of(c); list != "" {
		names := strings.FieldsFunc(list, func(r rune) bool { return r == ':' || r == ' ' })
		p.suites = slices.DeleteFunc(slices.Clone(tls13Suites), func(id uint16) bool { return !slices.Contains(names, tls.CipherSuiteName(id)) })
		if len(p.suites) == 0 && slices.Max(p.versions) == tls.VersionTLS13 {
			return nil, fmt.Errorf("tls-ciphersuites: '%s' selects no supported cipher suite", list)
		}
	}
	return p, nil
}

// RestrictsTLS13 reports whether tls-ciphersuites excludes any suite.
func (p *TLSPolicy) RestrictsTLS13() bool { return p.suites != nil && len(p.suites) < len(tls13Suites) }

// ApplyToClient restricts an outgoing connection. The suite of TLS 1.3 is the peer's choice.
func (p *TLSPolicy) ApplyToClient(conf *tls.Config) {
	conf.MinVersion, conf.MaxVersion, conf.CipherSuites = slices.Min(p.versions), slices.Max(p.versions), p.ciphers
}

// ApplyToServer restricts incoming connections. It replaces conf's callbacks GetConfigForClient and
// VerifyConnection.
func (p *TLSPolicy) ApplyToServer(conf *tls.Config) {
	p.ApplyToClient(conf)
	// This check is the guarantee. It covers what tls.Config cannot express: a gap between versions,
	// and the suites of TLS 1.3.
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
		for i, id := range hello.CipherSuites {
			if p.excludes(id) {
				hello.CipherSuites[i] = 0
			}
		}
		return nil, nil
	}
}

// excludes reports whether id is a suite of TLS 1.3 that is not allowed.
func (p *TLSPolicy) excludes(id uint16) bool {
	return p.suites != nil && slices.Contains(tls13Suites, id) && !slices.Contains(p.suites, id)
}
