package buckettest

import (
	"net/http/httptest"
	"net/url"
	"os"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// Credentials of the test servers.
const (
	KeyID  = "cairntest"
	Secret = "cairntestsecret"
)

// Credentials sets the environment so that buckets find only the test credentials. Call it from
// TestMain, because parallel tests cannot set the environment.
func Credentials() {
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": KeyID, "AWS_SECRET_ACCESS_KEY": Secret, "AWS_SESSION_TOKEN": "",
		"AWS_SHARED_CREDENTIALS_FILE": "", "AWS_PROFILE": "", "CAIRN_S3_CREDENTIALS_DIR": "",
		// Point the metadata service at a closed local port, in case a test queries it by accident.
		"AWS_EC2_METADATA_SERVICE_ENDPOINT":  "http://127.0.0.1:1",
		"AWS_CONTAINER_CREDENTIALS_FULL_URI": "", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "", "AWS_WEB_IDENTITY_TOKEN_FILE": "",
	} {
		os.Setenv(name, value)
	}
}

// StartFake starts an in-process, in-memory S3 server and returns the URL of a bucket on it. The
// server accepts any credentials.
func StartFake(t testing.TB) string {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(gofakes3.New(backend).Server())
	t.Cleanup(server.Close)
	return URL("backups", server.URL)
}

// URL returns the backup URL of a bucket at an endpoint.
func URL(bucket, endpoint string) string {
	return "s3://" + bucket + "/cairn?region=us-east-1&endpoint=" + url.QueryEscape(endpoint)
}
