package wire

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestInvalidCANeverReplacesValidOne(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "ca.pem")
	write := func(name string, from time.Duration) *x509.Certificate {
		writePair(t, path, name, from)
		pair, err := tls.LoadX509KeyPair(path, path)
		if err != nil {
			t.Fatal(err)
		}
		return pair.Leaf
	}
	write("first", -time.Hour)
	conf, err := Access{CACert: path}.urlTLS("localhost")
	if err != nil {
		t.Fatal(err)
	}
	renewed := write("renewed", -time.Hour)
	trustsRenewed := func(step string) {
		t.Helper()
		if _, err := renewed.Verify(x509.VerifyOptions{Roots: withCurrentCAs(conf, path).RootCAs}); err != nil {
			t.Errorf("%s: %v", step, err)
		}
	}
	trustsRenewed("renewed")
	for name, from := range map[string]time.Duration{"expired": -3 * time.Hour, "not yet valid": time.Hour} {
		write(name, from)
		trustsRenewed(name)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	trustsRenewed("missing")
}
