//go:build deployment && linux

// Package minio runs a MinIO server for the deployment tests.
package minio

import (
	"bytes"
	"fmt"
	"net/http"
	"os/exec"
	"testing"
	"time"

	s3 "github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// The values of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY for every server.
const (
	AccessKey = "cairn-test"
	SecretKey = "cairn-test-secret"
)

const region = "us-east-1"

// Server is a running MinIO server.
type Server struct {
	Client *s3.Client
}

// Start runs a server on addr (host:port) until the test ends, and waits until it is ready. env
// holds additional settings, such as "MINIO_API_OBJECT_MAX_VERSIONS=10".
func Start(t testing.TB, addr string, env ...string) *Server {
	t.Helper()
	cmd := exec.Command(testnode.Peer(t, "minio"), "server", "--address", addr, t.TempDir())
	cmd.Env = append([]string{
		"HOME=" + t.TempDir(), "MINIO_UPDATE=off", "MINIO_BROWSER=off",
		"MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey,
	}, env...)
	var log bytes.Buffer
	cmd.Stdout, cmd.Stderr = &log, &log
	testnode.DieWithParent(cmd)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("log of MinIO:\n%s", &log)
		}
	})
	client, err := s3.New(addr, &s3.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), Region: region,
		Transport: &http.Transport{ResponseHeaderTimeout: time.Minute}, // ignores HTTP_PROXY
	})
	if err != nil {
		t.Fatal(err)
	}
	poll.Succeeds(t, 2*time.Minute, func() error {
		_, err := client.ListBuckets(t.Context())
		return err
	})
	return &Server{Client: client}
}

// Bucket creates a bucket with versioning and object lock, and returns a backup-url in it.
func (s *Server) Bucket(t testing.TB, name string) string {
	t.Helper()
	if err := s.Client.MakeBucket(t.Context(), name, s3.MakeBucketOptions{ObjectLocking: true}); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("s3://%s/cairn?endpoint=%s&region=%s", name, s.Client.EndpointURL(), region)
}
