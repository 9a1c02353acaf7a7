package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestStorageStall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeout time.Duration
		sample  func(second int) storageSample
		want    string // the seconds of the notices and of the failure, within one minute
	}{
		"healthy":       {30 * time.Second, func(int) storageSample { return storageSample{position: "1"} }, ""},
		"full":          {30 * time.Second, func(int) storageSample { return storageSample{"full", true, "1"} }, "0 15 fails at 30"},
		"no timeout":    {0, func(int) storageSample { return storageSample{"full", true, "1"} }, "0 15 30 45"},
		"pruning fails": {30 * time.Second, func(int) storageSample { return storageSample{"denied", false, "1"} }, "0 15 30 45"},
		"hangs":         {30 * time.Second, func(int) storageSample { return storageSample{"", true, "1"} }, "15 30 45"},
		"flaky":         {30 * time.Second, func(s int) storageSample { return storageSample{"503", true, fmt.Sprint(s / 20)} }, "0 15 30 45"},
	} {
		stall, start := &storageStall{timeout: c.timeout}, time.Now()
		var events []string
		for second := range 60 {
			notice, err := stall.observe(start.Add(time.Duration(second)*time.Second), c.sample(second))
			if err != nil {
				events = append(events, fmt.Sprint("fails at ", second))
				break
			}
			if notice != "" {
				events = append(events, fmt.Sprint(second))
			}
		}
		if got := strings.Join(events, " "); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNamedBackupOnFullStorage(t *testing.T) {
	t.Parallel()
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
			t.Parallel()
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
