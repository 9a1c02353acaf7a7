package admission

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/gossip"
)

func TestRingFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	r := ring{state: Closed}.nonEmpty().with(ring{}.nonEmpty().secrets)
	if err := writeRing(vfs.Default, path, r); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got the file %v, %v; want the mode 0600", info, err)
	}
	got, err := readRing(vfs.Default, path)
	if err != nil || len(got.secrets) != 2 || !slices.Equal(got.keys(), r.secrets) {
		t.Errorf("got %q, %v; want %q", got, err, r)
	}
	if err := writeRing(vfs.Default, path, ring{state: Closing}); err != nil {
		t.Fatal(err)
	}
	if got, err := readRing(vfs.Default, path); err != nil || !slices.Equal(got.keys(), []string{gossip.OpenKey}) {
		t.Errorf("got %q, %v; want only the open key", got, err)
	}
}

func TestMalformedRings(t *testing.T) {
	secret := ring{}.nonEmpty().secrets[0]
	for _, text := range []string{"", "closed", secret, secret + " configured", secret[2:] + " closed", "g" + secret[1:] + " closed"} {
		if _, err := parseRing(text); err == nil || strings.Contains(err.Error(), secret[2:]) {
			t.Errorf("%q: got %v, want an error without the secret", text, err)
		}
	}
}
