package wire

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

func TestInvalidClientCertificateNeverReplacesValidOne(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pair.pem")
	writePair(t, path, "first", -time.Hour)
	conf, err := Access{Cert: path, Key: path}.urlTLS("localhost")
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		name string
		from time.Duration
		want string
	}{{"expired", -3 * time.Hour, "first"}, {"not yet valid", time.Hour, "first"}, {"renewed", -time.Hour, "renewed"}} {
		writePair(t, path, step.name, step.from)
		got, err := conf.GetClientCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		if name := got.Leaf.Subject.CommonName; name != step.want {
			t.Errorf("%s: got the certificate %q, want %q", step.name, name, step.want)
		}
	}
}
