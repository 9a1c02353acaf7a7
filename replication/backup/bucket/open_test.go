package bucket_test

import (
	"strings"
	"testing"

	"github.com/cairndb/cairn/replication/backup/bucket"
)

func TestURLs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ url, canonical, fails string }{
		{url: "file:///mnt/backup", canonical: "file:///mnt/backup"},
		{url: "file:///mnt/my%20backup/", canonical: "file:///mnt/my%20backup"},
		{url: "s3://bucket", canonical: "s3://bucket/"},
		{url: "s3://bucket/", canonical: "s3://bucket/"},
		{url: "s3://bucket/a/b/?region=eu-west-1", canonical: "s3://bucket/a/b?region=eu-west-1"},
		{url: "s3://bucket/a?endpoint=https://host:9000/&role=yes", canonical: "s3://bucket/a?endpoint=https://host:9000&role=yes"},
		{url: "s3://bucket/a?lock-days=7&style=path&lock=GOVERNANCE", canonical: "s3://bucket/a?style=path&lock=governance&lock-days=7"},
		{url: "s3://bucket/a?as-of=2026-01-01T08:00:00+08:00", canonical: "s3://bucket/a?as-of=2026-01-01T00:00:00Z"},
		{url: "s3://bucket/a?as-of=2026-01-01T08:00:00", fails: "with a zone"},
		{url: "s3://bucket/a?as-of=", fails: "with a zone"},
		{url: "s3://bucket/a?style=", fails: "path or virtual"},
		{url: "s3://bucket/a?lock=compliance", fails: "both lock and lock-days"},
		{url: "s3://bucket/a?lock=HIDDEN&lock-days=1", fails: "governance or compliance"},
		{url: "s3://bucket/a?lock=compliance&lock-days=36500", fails: "from 1 to"},
		{url: "", fails: "unsupported scheme"},
		{url: "/mnt/backup", fails: "use file:///path"},
		{url: "http://bucket/a", fails: "unsupported scheme"},
		{url: "file://mnt/backup", fails: "three slashes"},
		{url: "file:mnt", fails: "three slashes"},
		{url: "file:///mnt?x=HIDDEN", fails: "no parameters"},
		{url: "s3://", fails: "bucket name"},
		{url: "s3://bucket:9000/a", fails: "bucket name"},
		{url: "s3://bucket/a?endpoint=host:9000", fails: "https://host"},
		{url: "s3://bucket/a?endpoint=https://host/path", fails: "https://host"},
		{url: "s3://bucket/a?endpoint=ftp://host", fails: "https://host"},
		{url: "s3://bucket/a?role=maybe", fails: "yes or no"},
		{url: "s3://bucket/a?region=a&region=b", fails: "duplicate parameter"},
		{url: "s3://bucket/../x", fails: "prefix"},
		// Secrets are rejected in any position, and never echoed.
		{url: "s3://HIDDEN:HIDDEN@bucket/a", fails: "AWS_ACCESS_KEY_ID"},
		{url: "s3://HIDDEN@bucket/a", fails: "AWS_ACCESS_KEY_ID"},
		{url: "file://HIDDEN:HIDDEN@/a", fails: "AWS_ACCESS_KEY_ID"},
		{url: "s3://bucket/a?secret_key=HIDDEN", fails: "unknown parameter"},
		{url: "s3://bucket/a?HIDDEN", fails: "unknown parameter"},
		{url: "s3://bucket/a?endpoint=https://HIDDEN:HIDDEN@host", fails: "without credentials"},
		{url: "s3://bucket/a?endpoint=https://host?key=HIDDEN", fails: "https://host"},
		{url: "s3://HIDDEN:HID DEN%zz@bucket/a", fails: "malformed"},
		{url: "s3://bucket/a#HIDDEN", fails: "malformed"},
	} {
		b, err := bucket.Open(c.url, bucket.Options{})
		switch {
		case err == nil && c.fails != "":
			t.Errorf("%s: Open succeeded, want an error", c.url)
		case err == nil && b.String() != c.canonical:
			t.Errorf("%s: String() = %s, want %s", c.url, b, c.canonical)
		case err != nil && (c.fails == "" || !strings.Contains(err.Error(), c.fails) || strings.Contains(err.Error(), "HIDDEN")):
			t.Errorf("%s: %v", c.url, err)
		case err == nil:
			if again, err := bucket.Open(b.String(), bucket.Options{}); err != nil || again.String() != c.canonical {
				t.Errorf("%s: reopening its String() returned %v, %v", c.url, again, err)
			}
		}
	}
}
