package certs

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// writePair writes a self-signed certificate and its key to one file. The certificate is valid for
// two hours from the given distance to now.
func writePair(t *testing.T, path, name string, from time.Duration) {
	t.Helper()
	public, private, keyErr := ed25519.GenerateKey(nil)
	start := time.Now().Add(from)
	template := &x509.Certificate{Subject: pkix.Name{CommonName: name}, NotBefore: start, NotAfter: start.Add(2 * time.Hour)}
	cert, certErr := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	if err := errors.Join(keyErr, certErr, err, os.WriteFile(path, text, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func TestInvalidCertificateNeverReplacesValidOne(t *testing.T) {
	t.Parallel()
	for role, files := range map[string]func(path string) Files{
		"server": func(path string) Files { return Files{Cert: path, Key: path} },
		"client": func(path string) Files { return Files{ClientCert: path, ClientKey: path} },
		"CA":     func(path string) Files { return Files{CACert: path} },
	} {
		path := filepath.Join(t.TempDir(), "pair.pem")
		r := &Reloader[[]Expiry]{Load: Files.Expiries}
		for _, step := range []struct {
			name string
			from time.Duration
			want string
		}{
			{"expired at start", -4 * time.Hour, "expired at start"},
			{"also expired", -3 * time.Hour, "also expired"},
			{"valid", -time.Hour, "valid"},
			{"expired", -3 * time.Hour, "valid"},
			{"not yet valid", time.Hour, "valid"},
			{"renewed", -time.Hour, "renewed"},
		} {
			writePair(t, path, step.name, step.from)
			r.checked = time.Time{}
			got, err := r.Get(files(path))
			must(t, err)
			rejected := step.name != step.want
			if name := got[0].Certificate.Subject.CommonName; name != step.want || (r.Err() != nil) != rejected {
				t.Errorf("%s, %s: certificate %q, error %v", role, step.name, name, r.Err())
			}
			if err := r.Reload(files(path)); (err != nil) != rejected {
				t.Errorf("%s, %s: Reload returned %v", role, step.name, err)
			}
		}
	}
}
