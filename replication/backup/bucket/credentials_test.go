package bucket_test

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

// signedBy starts a server that records which key signed each request, and rejects some keys.
func signedBy(t *testing.T, refused func(key string) bool) (address string, keys func() []string) {
	t.Helper()
	var mu sync.Mutex
	var seen []string
	_, address = startProxy(t, buckettest.StartFake(t), func(_ int, w http.ResponseWriter, r *http.Request) bool {
		_, key, _ := strings.Cut(r.Header.Get("Authorization"), "Credential=")
		key, _, _ = strings.Cut(key, "/")
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, key+r.Header.Get("X-Amz-Security-Token"))
		return refused(key) && refuse(w, http.StatusForbidden, "InvalidAccessKeyId", "The access key is not known.")
	})
	return address, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return seen
	}
}

// TestCredentials checks the order of credential sources, and that rejected credentials are
// reloaded.
func TestCredentialsDirectory(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var revoked atomic.Bool
	address, keys := signedBy(t, func(key string) bool { return key == "OLD" && revoked.Load() })
	t.Setenv("CAIRN_S3_CREDENTIALS_DIR", dir)
	write("AWS_ACCESS_KEY_ID", "OLD")
	write("AWS_SECRET_ACCESS_KEY", "s")
	b := open(t, address, bucket.Options{})
	put(t, b, "a", "x")
	write("AWS_ACCESS_KEY_ID", "NEW")
	revoked.Store(true)
	if _, err := b.Put(t.Context(), "b", strings.NewReader("x"), 1); !errors.Is(err, bucket.ErrDenied) {
		t.Errorf("with the revoked key: %v", err)
	}
	put(t, b, "b", "x")
	if got := slices.Compact(keys()); !slices.Equal(got, []string{"OLD", "NEW"}) {
		t.Errorf("signed by %q", got)
	}

	t.Setenv("AWS_ACCESS_KEY_ID", "")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	t.Setenv("HOME", dir)
	dir = t.TempDir()
	t.Setenv("CAIRN_S3_CREDENTIALS_DIR", dir)
	write("accessKey", "misnamed")
	if _, err := bucket.Open(address, bucket.Options{}); !errors.Is(err, bucket.ErrDenied) || !strings.Contains(err.Error(), dir) {
		t.Errorf("with a misnamed file: %v", err)
	}
}

func TestCredentials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "credentials")
	write := func(key string) {
		t.Helper()
		text := fmt.Sprintf("[default]\naws_access_key_id = %s\naws_secret_access_key = s\n[other]\naws_access_key_id = OTHER\naws_secret_access_key = s\n", key)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("OLD")
	address, keys := signedBy(t, func(key string) bool { return key == "OLD" })
	last := func() string { return keys()[len(keys())-1] }

	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file)
	put(t, open(t, address, bucket.Options{}), "a", "x")
	if last() != buckettest.KeyID {
		t.Errorf("signed by %s", last())
	}
	t.Setenv("AWS_SESSION_TOKEN", "+token")
	put(t, open(t, address, bucket.Options{}), "a", "x")
	if last() != buckettest.KeyID+"+token" {
		t.Errorf("signed by %s", last())
	}

	t.Setenv("AWS_ACCESS_KEY_ID", "")
	if _, err := bucket.Open(address, bucket.Options{}); !errors.Is(err, bucket.ErrDenied) || !strings.Contains(err.Error(), "only one of") {
		t.Errorf("secret without a key ID: got %v, want ErrDenied", err)
	}
	t.Setenv("AWS_SECRET_ACCESS_KEY", "")
	b := open(t, address, bucket.Options{})
	if _, err := b.Put(t.Context(), "a", strings.NewReader("x"), 1); !errors.Is(err, bucket.ErrDenied) || last() != "OLD" {
		t.Errorf("signed by %s: %v", last(), err)
	}
	write("NEW")
	put(t, b, "a", "x")
	if last() != "NEW" {
		t.Errorf("signed by %s", last())
	}
	t.Setenv("AWS_PROFILE", "other")
	put(t, open(t, address, bucket.Options{}), "a", "x")
	if last() != "OTHER" {
		t.Errorf("signed by %s", last())
	}

	t.Setenv("AWS_PROFILE", "none")
	if _, err := bucket.Open(address, bucket.Options{}); !errors.Is(err, bucket.ErrDenied) || !strings.Contains(err.Error(), file) {
		t.Errorf("unknown profile: got %v, want ErrDenied", err)
	}
	t.Setenv("AWS_PROFILE", "")
	if err := os.WriteFile(file, []byte("[default]\naws_secret_access_key HIDDEN\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := bucket.Open(address, bucket.Options{}); !errors.Is(err, bucket.ErrDenied) || strings.Contains(err.Error(), "HIDDEN") {
		t.Errorf("malformed line: got %v, want ErrDenied without the secret", err)
	}
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", "")
	t.Setenv("HOME", t.TempDir())
	if _, err := bucket.Open(address, bucket.Options{}); !errors.Is(err, bucket.ErrDenied) || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Errorf("no credentials: got %v, want ErrDenied", err)
	}
}

// TestRole checks that the machine's role is queried only with role=yes.
func TestRole(t *testing.T) {
	var mu sync.Mutex
	asked := 0
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		asked++
		switch {
		case r.URL.Path == "/latest/api/token":
			fmt.Fprint(w, "token")
		case strings.HasSuffix(r.URL.Path, "/security-credentials/"):
			fmt.Fprint(w, "cairn")
		default:
			fmt.Fprintf(w, `{"Code":"Success","AccessKeyId":"ROLE","SecretAccessKey":"s","Token":"+t","Expiration":%q}`, time.Now().Add(time.Hour).Format(time.RFC3339))
		}
	}))
	t.Cleanup(service.Close)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", service.URL)
	address, keys := signedBy(t, func(string) bool { return false })

	put(t, open(t, address+"&role=yes", bucket.Options{}), "a", "x")
	if asked != 0 || keys()[0] != buckettest.KeyID {
		t.Errorf("made %d role requests although credentials are set", asked)
	}
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SHARED_CREDENTIALS_FILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", t.TempDir())
	for _, plain := range []string{address, address + "&role=no"} {
		if _, err := bucket.Open(plain, bucket.Options{}); !errors.Is(err, bucket.ErrDenied) || asked != 0 {
			t.Errorf("without role=yes: got %v and %d role requests", err, asked)
		}
	}
	b := open(t, address+"&role=yes", bucket.Options{})
	put(t, b, "a", "x")
	put(t, b, "a", "x")
	if all := keys(); all[len(all)-1] != "ROLE+t" || asked != 3 {
		t.Errorf("signed by %q after %d role requests", all, asked)
	}
}

// TestWebIdentityUsesProxy checks that the request to STS goes through the proxy, and not to the
// metadata service.
func TestWebIdentityUsesProxy(t *testing.T) {
	const sts = "127.0.0.1:1"
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Host != sts || r.FormValue("WebIdentityToken") != "jwt" {
			t.Errorf("the proxy received an unexpected request: %s", r.URL)
		}
		fmt.Fprintf(w, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult>
			<Credentials><AccessKeyId>WEB</AccessKeyId><SecretAccessKey>s</SecretAccessKey><Expiration>%s</Expiration></Credentials>
			</AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`, time.Now().Add(time.Hour).Format(time.RFC3339))
	}))
	t.Cleanup(proxy.Close)
	bucket.SetSTSProxy(t, &url.URL{Scheme: "http", Host: proxy.Listener.Addr().String()})
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("jwt"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "HOME": t.TempDir(), "AWS_WEB_IDENTITY_TOKEN_FILE": token,
		"AWS_ENDPOINT_URL_STS": "http://" + sts, "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:2",
	} {
		t.Setenv(name, value)
	}
	address, keys := signedBy(t, func(string) bool { return false })
	put(t, open(t, address+"&role=yes", bucket.Options{RetryTimeout: -1}), "a", "x")
	if keys()[0] != "WEB" {
		t.Errorf("signed by %q", keys())
	}
}
