package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"
)

// alternatives are certificates of which at least one must be valid for a handshake to succeed.
type alternatives []*x509.Certificate

func (a alternatives) validAt(now time.Time) bool {
	return slices.ContainsFunc(a, func(c *x509.Certificate) bool { return !now.Before(c.NotBefore) && !now.After(c.NotAfter) })
}

// requirement holds the alternatives for one role, which is empty if the files do not fill it.
type requirement struct {
	role  string
	certs alternatives
}

// requirements lists the same roles in the same order for all Files. It ignores the certificates
// further up a chain, because peers can bypass an expired cross-signed root.
type requirements []requirement

// requirements skips unreadable files, which loading reports.
func (f *Files) requirements() requirements {
	authorities, _ := f.authorities()
	all := requirements{{"CA certificate", authorities}}
	for _, p := range []struct{ role, path string }{{"certificate", f.Cert}, {"client certificate", f.ClientCert}} {
		var leaf, issuers alternatives
		b, _ := readPEM(p.path)
		if chain := parsePEM(b); len(chain) > 0 {
			leaf = chain[:1]
			issuers = slices.DeleteFunc(slices.Concat(chain[1:], authorities), func(c *x509.Certificate) bool {
				return chain[0].CheckSignatureFrom(c) != nil
			})
		}
		all = append(all, requirement{p.role + " in " + p.path, leaf}, requirement{"issuer of the " + p.role + " in " + p.path, issuers})
	}
	return all
}

// checkReplacement returns an error if next has only expired or not yet valid certificates in a
// role in which r has a valid one.
func (r requirements) checkReplacement(next requirements, now time.Time) error {
	for i, current := range r {
		n := next[i]
		if len(n.certs) == 0 || n.certs.validAt(now) || !current.certs.validAt(now) {
			continue
		}
		c := slices.MaxFunc(n.certs, byExpiry)
		if now.Before(c.NotBefore) {
			return fmt.Errorf("the %s is not valid before %s", n.role, c.NotBefore.Format(time.RFC3339))
		}
		return fmt.Errorf("the %s expired at %s", n.role, c.NotAfter.Format(time.RFC3339))
	}
	return nil
}
