package bucket_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

// inProcess is a transport that answers every request itself.
type inProcess http.HandlerFunc

func (handle inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	handle(w, r)
	answer := w.Result()
	answer.Request = r
	return answer, nil
}

func TestEndpoints(t *testing.T) {
	t.Parallel()
	const vpce = "bucket.vpce-1a2b-3c4d.s3.eu-west-1.vpce.amazonaws.com"
	for query, want := range map[string]string{
		"region=eu-west-1": "acme.s3.dualstack.eu-west-1.amazonaws.com/p/a",
		"endpoint=https://s3.eu-west-1.amazonaws.com":            "acme.s3.eu-west-1.amazonaws.com/p/a",
		"endpoint=https://s3.eu-west-1.amazonaws.com&style=path": "s3.eu-west-1.amazonaws.com/acme/p/a",
		"endpoint=https://s3.dualstack.eu-west-1.amazonaws.com":  "acme.s3.dualstack.eu-west-1.amazonaws.com/p/a",
		"endpoint=https://" + vpce:                               "acme." + vpce + "/p/a",
		"endpoint=https://s3.invalid&region=r":                   "s3.invalid/acme/p/a",
		"endpoint=https://s3.invalid&region=r&style=virtual":     "acme.s3.invalid/p/a",
	} {
		var got string
		record := inProcess(func(_ http.ResponseWriter, r *http.Request) { got = r.URL.Host + r.URL.Path })
		put(t, open(t, "s3://acme/p?"+query, bucket.WithTransport(record)), "a", "x")
		if got != want {
			t.Errorf("%s: the request went to %s, want %s", query, got, want)
		}
	}
}

const mockURL = "s3://acme/p?endpoint=https://s3.invalid&region=r"

func TestStorageClasses(t *testing.T) {
	t.Parallel()
	var read []string
	b := open(t, mockURL, bucket.WithTransport(inProcess(func(w http.ResponseWriter, r *http.Request) {
		switch name := strings.TrimPrefix(r.URL.Path, "/acme/p/"); name {
		case "/acme/":
			fmt.Fprint(w, "<ListBucketResult><Contents><Key>p/</Key></Contents>")
			for _, class := range []string{"DEEP_ARCHIVE", "GLACIER_IR", "INTELLIGENT_TIERING", "STANDARD"} {
				fmt.Fprintf(w, "<Contents><Key>p/%s</Key><StorageClass>%[1]s</StorageClass></Contents>", class)
			}
			fmt.Fprint(w, "</ListBucketResult>")
		case "DEEP_ARCHIVE":
			refuse(w, http.StatusForbidden, "InvalidObjectState", "not valid for the storage class")
		default:
			read = append(read, name)
			w.Header().Set("Last-Modified", time.Now().UTC().Format(http.TimeFormat))
		}
	})))
	var objects []bucket.Object
	if err := b.List(t.Context(), "", "", func(o bucket.Object) error { objects = append(objects, o); return nil }); err != nil {
		t.Fatal(err)
	}
	archived, err := bucket.FindArchived(t.Context(), b, objects)
	if err != nil || len(archived) != 1 || !errors.Is(archived["DEEP_ARCHIVE"], bucket.ErrArchived) || fmt.Sprint(read) != "[INTELLIGENT_TIERING]" {
		t.Errorf("archived: %v, %v; read: %v", archived, err, read)
	}
}

// TestLockUsesStorageClock checks that a node's wrong clock cannot lock objects for years.
func TestLockUsesStorageClock(t *testing.T) {
	t.Parallel()
	now := time.Date(2001, 2, 3, 0, 0, 0, 0, time.UTC)
	var last http.Header
	b := open(t, mockURL+"&lock=compliance&lock-days=7", bucket.WithTransport(inProcess(func(w http.ResponseWriter, r *http.Request) {
		last = r.Header
		w.Header().Set("Date", now.Format(http.TimeFormat))
	})))
	put(t, b, "a", "x")
	put(t, b, "a", "x")
	until, err := time.Parse(time.RFC3339, last.Get("X-Amz-Object-Lock-Retain-Until-Date"))
	if err != nil || until.Sub(now.AddDate(0, 0, 7)).Abs() > time.Hour || last.Get("X-Amz-Object-Lock-Mode") != "COMPLIANCE" || last.Get("Content-Md5") == "" {
		t.Errorf("headers: %v", last)
	}
}

// The storage ignores the query, so it takes a renewal for an upload.
func TestLockRenewalChangesNoObject(t *testing.T) {
	t.Parallel()
	var objects sync.Map
	b := open(t, mockURL+"&lock=governance&lock-days=7", bucket.WithTransport(inProcess(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			body, _ := io.ReadAll(r.Body)
			objects.Store(r.URL.Path, body)
		} else if body, ok := objects.Load(r.URL.Path); ok {
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(body.([]byte)))
		} else {
			refuse(w, http.StatusNotFound, "NoSuchKey", "no such key")
		}
	})))
	put(t, b, "a", "x")
	for range 2 {
		if err := bucket.RenewLocks(t.Context(), b, []string{"a"}); !errors.Is(err, bucket.ErrNoLocks) {
			t.Errorf("got %v, want ErrNoLocks", err)
		}
		if got, err := read(t.Context(), b, "a", 0, -1); err != nil || string(got) != "x" {
			t.Errorf("got %q, %v, want the original content", got, err)
		}
	}
}

// TestAsOfSkipsOldVersions lists a head with a million versions, and deleted objects.
func TestAsOfSkipsOldVersions(t *testing.T) {
	t.Parallel()
	newest := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	pages, version := 0, ""
	server := inProcess(func(w http.ResponseWriter, r *http.Request) {
		q := r.URL.Query()
		if !q.Has("versions") {
			version = q.Get("versionId")
			w.Header().Set("Last-Modified", newest.Format(http.TimeFormat))
			return
		}
		entry := func(kind, key string, age int) {
			at := newest.Add(-time.Duration(age) * time.Second).Format(time.RFC3339)
			fmt.Fprintf(w, "<%s><Key>p/%s</Key><VersionId>%d</VersionId><LastModified>%s</LastModified></%[1]s>", kind, key, age, at)
		}
		pages++
		fmt.Fprint(w, "<ListVersionsResult>")
		last, _ := strconv.Atoi(q.Get("version-id-marker"))
		if last < 1e6 && (last > 0 || q.Get("key-marker") == "") {
			for i := range 1000 {
				entry("Version", "head", last+1+i)
			}
			fmt.Fprintf(w, "<IsTruncated>true</IsTruncated><NextKeyMarker>p/head</NextKeyMarker><NextVersionIdMarker>%d</NextVersionIdMarker>", last+1000)
		} else {
			entry("Version", "merged", 9000)
			entry("Version", "new", 10)
			entry("Version", "wiped", 9000)
			entry("DeleteMarker", "merged", 8000)
			entry("DeleteMarker", "wiped", 10)
		}
		fmt.Fprint(w, "</ListVersionsResult>")
	})
	b := open(t, mockURL+"&as-of=2026-01-01T00:30:00+01:00", bucket.WithTransport(server))
	if got := fmt.Sprint(names(t, b)); got != "[head wiped]" || pages > 5 {
		t.Errorf("listed %s in %d pages", got, pages)
	}
	if _, err := read(t.Context(), b, "head", 0, -1); err != nil || version != "1800" {
		t.Errorf("read version %q: %v", version, err)
	}
	if _, err := read(t.Context(), b, "new", 0, -1); !errors.Is(err, bucket.ErrNotFound) {
		t.Errorf("object written later: got %v, want ErrNotFound", err)
	}
	_, err := b.Put(t.Context(), "a", strings.NewReader("x"), 1)
	if !errors.Is(err, bucket.ErrReadOnly) || !errors.Is(b.Delete(t.Context(), "a"), bucket.ErrReadOnly) || !bucket.ReadOnly(b) {
		t.Errorf("put: %v", err)
	}
}

// TestServerObjectLock writes to a bucket with object lock, overwrites and deletes everything, and
// reads the earlier state.
func TestServerObjectLock(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	s := buckettest.StartLockedServer(t)
	client, ctx := s.Client(), t.Context()
	b := open(t, s.URL()+"&lock=compliance&lock-days=2", bucket.Options{RetryTimeout: -1})
	want := map[string][]byte{"large": pattern(17 << 20), "overwritten": []byte("good"), "deleted": []byte("good")}
	for name, data := range want {
		put(t, b, name, string(data))
	}
	// A lock is extended, and never shortened.
	for _, step := range []struct{ renew, want int }{{1, 2}, {5, 5}} {
		renewing := open(t, fmt.Sprint(s.URL(), "&lock=compliance&lock-days=", step.renew), bucket.Options{RetryTimeout: -1})
		if err := bucket.RenewLocks(ctx, renewing, []string{"large", "deleted", "missing"}); err != nil {
			t.Fatal(err)
		}
		info, err := client.StatObject(ctx, "backups", "cairn/large", minio.StatObjectOptions{})
		until, _ := time.Parse(time.RFC3339, info.Metadata.Get("X-Amz-Object-Lock-Retain-Until-Date"))
		if err != nil || until.Sub(time.Now().AddDate(0, 0, step.want)).Abs() > 2*time.Hour {
			t.Fatalf("locked until %v, want %d days: %v", until, step.want, err)
		}
	}

	asOf := time.Now()
	poll.Until(t, "the next second starts", func() bool { return time.Now().Unix() > asOf.Unix()+1 })
	put(t, b, "overwritten", "evil")
	put(t, b, "added", "evil")
	if err := errors.Join(b.Delete(ctx, "deleted"), b.Delete(ctx, "large", "overwritten")); err != nil {
		t.Fatal(err)
	}
	for v := range client.ListObjects(ctx, "backups", minio.ListObjectsOptions{WithVersions: true, Recursive: true}) {
		if !v.IsDeleteMarker && client.RemoveObject(ctx, "backups", v.Key, minio.RemoveObjectOptions{VersionID: v.VersionID}) == nil {
			t.Errorf("a version of %s is not locked", v.Key)
		}
	}

	past := open(t, s.URL()+"&as-of="+url.QueryEscape(asOf.Format(time.RFC3339Nano)), bucket.Options{RetryTimeout: -1})
	for name, data := range want {
		if got, err := read(ctx, past, name, 1, -1); err != nil || !bytes.Equal(got, data[1:]) {
			t.Errorf("%s: got %d bytes, %v", name, len(got), err)
		}
	}
	if got := fmt.Sprint(names(t, past), names(t, b)); got != "[CAIRN-LOCK-PROBE deleted large overwritten] [CAIRN-LOCK-PROBE added]" {
		t.Errorf("unexpected past and current listings: %s", got)
	}
}
