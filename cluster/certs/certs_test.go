package certs

import (
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/youmark/pkcs8"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestPassphrases checks that encrypted keys are read in both PKCS #8 and the legacy OpenSSL
// format, and that an error identifies the file and the passphrase as the cause.
func TestPassphrases(t *testing.T) {
	t.Parallel()
	cert, plain := testnode.NewAuthority(t).Issue(t, "node")
	pair, err := tls.LoadX509KeyPair(cert, plain)
	if err != nil {
		t.Fatal(err)
	}
	newForm, oldForm := encrypted(t, pair.PrivateKey, "secret")
	newer, older := writePEM(t, newForm), writePEM(t, oldForm)
	withCert := writePEM(t, &pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]}, newForm)
	const (
		needed = "the key needs a passphrase: set tls-key-file-pass or tls-client-key-file-pass"
		wrong  = "the key's passphrase is wrong"
	)
	for _, c := range []struct{ name, key, pass, want string }{
		{"unencrypted", plain, "", ""},
		{"unencrypted, unneeded passphrase", plain, "secret", ""},
		{"PKCS #8, correct passphrase", newer, "secret", ""},
		{"PKCS #8, no passphrase", newer, "", needed},
		{"PKCS #8, wrong passphrase", newer, "Secret", wrong},
		{"legacy PEM, correct passphrase", older, "secret", ""},
		{"legacy PEM, no passphrase", older, "", needed},
		{"legacy PEM, wrong passphrase", older, "Secret", wrong},
		{"legacy PEM, wrong passphrase with valid padding", older, wellPadded(oldForm), wrong},
		{"after its certificate, correct passphrase", withCert, "secret", ""},
		{"after its certificate, no passphrase", withCert, "", needed},
	} {
		for owner, f := range map[string]Files{
			"node":   {Cert: cert, Key: c.key, KeyPass: c.pass},
			"client": {Cert: cert, Key: plain, ClientCert: cert, ClientKey: c.key, ClientKeyPass: c.pass},
		} {
			_, clientCert, err := f.Pairs()
			if c.want == "" && (err != nil || !clientCert.Leaf.Equal(pair.Leaf)) {
				t.Errorf("%s: failed to load the %s's key: %v", c.name, owner, err)
			}
			if c.want != "" && !strings.Contains(fmt.Sprint(err), c.key+": "+c.want) {
				t.Errorf("%s: loading the %s's key: got %v, want %q", c.name, owner, err, c.want)
			}
		}
	}
}

// encrypted returns a key encrypted with a passphrase, in both formats.
func encrypted(t *testing.T, key any, pass string) (newer, older *pem.Block) {
	t.Helper()
	sealed, err := pkcs8.MarshalPrivateKey(key, []byte(pass), nil)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalECPrivateKey(key.(*ecdsa.PrivateKey))
	if err != nil {
		t.Fatal(err)
	}
	//nolint:staticcheck // legacy PEM encryption is weak, but existing key files use it
	older, err = x509.EncryptPEMBlock(rand.Reader, "EC PRIVATE KEY", der, []byte(pass), x509.PEMCipherAES256)
	if err != nil {
		t.Fatal(err)
	}
	return &pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: sealed}, older
}

// wellPadded returns a wrong passphrase that the legacy format does not detect. That format only
// checks the padding, which is valid for 1 in 256 passphrases.
func wellPadded(key *pem.Block) string {
	for i := 0; ; i++ {
		pass := fmt.Sprint("wrong", i)
		//nolint:staticcheck // legacy PEM encryption is weak, but existing key files use it
		if _, err := x509.DecryptPEMBlock(key, []byte(pass)); err == nil {
			return pass
		}
	}
}

func writePEM(t *testing.T, blocks ...*pem.Block) string {
	t.Helper()
	var text []byte
	for _, b := range blocks {
		text = append(text, pem.EncodeToMemory(b)...)
	}
	path := filepath.Join(t.TempDir(), "key.pem")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
