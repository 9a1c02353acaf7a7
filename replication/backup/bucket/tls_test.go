package bucket_test

import (
	"bytes"
	"encoding/pem"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/soak"
)

// TestTLS checks that storage with a private certificate is accepted only if it is in
// SSL_CERT_FILE.
func TestTLS(t *testing.T) {
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewTLSServer(gofakes3.New(backend).Server())
	t.Cleanup(server.Close)
	address := buckettest.URL("backups", server.URL)

	b := open(t, address, bucket.Options{RetryTimeout: 100 * time.Millisecond})
	if _, err := b.Put(t.Context(), "a", strings.NewReader("x"), 1); err == nil || !strings.Contains(err.Error(), "certificate") {
		t.Errorf("untrusted certificate: got %v, want a certificate error", err)
	}
	file := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("SSL_CERT_FILE", file)
	b = open(t, address, bucket.Options{RetryTimeout: -1})
	data := pattern(soak.Size(2<<20, 17<<20))
	if _, err := b.Put(t.Context(), "a", bytes.NewReader(data), int64(len(data))); err != nil {
		t.Fatal(err)
	}
	if got, err := read(t.Context(), b, "a", 1<<20, -1); err != nil || !bytes.Equal(got, data[1<<20:]) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}
