package main

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestNamedBackupOnFullStorage(t *testing.T) {
	testnode.Parallel(t)
	standalone := func(t *testing.T, args ...string) *testnode.Node { return testnode.StartCairn(t, args...) }
	cluster := func(t *testing.T, args ...string) *testnode.Node { return testnode.StartCluster(t, 1, args...)[0] }
	for name, c := range map[string]struct {
		start   func(*testing.T, ...string) *testnode.Node
		rejects string // a part of the names that the storage rejects
	}{
		"standalone":    {standalone, "/"},
		"cluster":       {cluster, "/"},
		"snapshot only": {cluster, "/data/"},
	} {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			storage, err := url.Parse(buckettest.StartFake(t))
			if err != nil {
				t.Fatal(err)
			}
			query := storage.Query()
			endpoint, err := url.Parse(query.Get("endpoint"))
			if err != nil {
				t.Fatal(err)
			}
			var full atomic.Bool
			proxy := httputil.NewSingleHostReverseProxy(endpoint)
			front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPut && full.Load() && strings.Contains(r.URL.Path, c.rejects) {
					http.Error(w, "<Error><Code>StorageFull</Code><Message>out of space</Message></Error>", http.StatusInsufficientStorage)
					return
				}
				proxy.ServeHTTP(w, r)
			}))
			t.Cleanup(front.Close)
			query.Set("endpoint", front.URL)
			storage.RawQuery = query.Encode()

			n := c.start(t, "--backup-url", storage.String(), "--backup-recipients", "none", "--backup-log-interval", "1")
			if code, _, stderr := runCommand("backup", n.Addr(), "--name", "first"); code != exitOK {
				t.Fatal(stderr)
			}
			full.Store(true)
			defer full.Store(false)
			mustDo(t, dial(t, n), "SET", "a", "1")
			code, _, stderr := runCommand("backup", n.Addr(), "--name", "second", "--storage-timeout", "1s")
			notices, failure, _ := strings.Cut(stderr, "cairn: ")
			if code != exitFailure || !strings.Contains(notices, "out of space") || !strings.Contains(failure, "out of space") {
				t.Errorf("exit code %d\n%s", code, stderr)
			}
		})
	}
}
