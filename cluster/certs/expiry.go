package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"slices"
	"time"
)

// Expiry describes when one of a node's certificates stops being valid.
type Expiry struct {
	// Kind is "server", "client" or "ca".
	Kind string
	// Certificate is the one that expires first in its chain.
	Certificate *x509.Certificate
}

// maxNotice bounds how long before its expiry a certificate is due for renewal.
const maxNotice = 30 * 24 * time.Hour

// Due reports whether the certificate should have been renewed by now: less than 30 days, and less
// than a fifth of its lifetime, are left. Automatic renewal usually starts when a third is left, so
// short-lived certificates are not due as long as automatic renewal works.
func (e Expiry) Due(now time.Time) bool {
	c := e.Certificate
	return c.NotAfter.Sub(now) < min(maxNotice, c.NotAfter.Sub(c.NotBefore)/5)
}

// Expiries returns the expiry of each configured certificate. With several CAs, it reports the one
// that issued this node's certificate, so that a retired CA in a bundle raises no alarm.
func (f Files) Expiries() (all []Expiry, err error) {
	var keyPair tls.Certificate
	for _, p := range []struct{ kind, cert, key, pass string }{
		{"client", f.ClientCert, f.ClientKey, f.ClientKeyPass}, {"server", f.Cert, f.Key, f.KeyPass},
	} {
		if p.cert == "" {
			continue
		}
		if keyPair, err = loadPair(p.cert, p.key, p.pass); err != nil {
			return nil, err
		}
		chain := parseAll(keyPair.Certificate)
		if len(chain) == 0 {
			return nil, errors.New(p.cert + " holds no certificate")
		}
		all = slices.Insert(all, 0, Expiry{p.kind, slices.MinFunc(chain, byExpiry)})
	}
	authorities, err := f.authorities()
	if err != nil {
		return nil, err
	}
	chain := parseAll(keyPair.Certificate)
	issuers := slices.DeleteFunc(slices.Clone(authorities), func(ca *x509.Certificate) bool {
		return !slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return c.CheckSignatureFrom(ca) == nil })
	})
	if len(issuers) == 0 {
		issuers = authorities
	}
	if len(issuers) > 0 {
		all = append(all, Expiry{"ca", slices.MaxFunc(issuers, byExpiry)})
	}
	return all, nil
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// parseAll skips malformed certificates, as x509.CertPool does.
func parseAll(der [][]byte) (all []*x509.Certificate) {
	for _, b := range der {
		if c, err := x509.ParseCertificate(b); err == nil {
			all = append(all, c)
		}
	}
	return all
}

func parsePEM(file []byte) []*x509.Certificate {
	var der [][]byte
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" && len(block.Headers) == 0 {
			der = append(der, block.Bytes)
		}
	}
	return parseAll(der)
}
