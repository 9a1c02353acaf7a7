package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// TestClusterOverTLS forms a cluster whose bus is authenticated only by certificates, and replaces
// them online.
func TestClusterOverTLS(t *testing.T) {
	testnode.Parallel(t)
	first, second := testnode.NewAuthority(t), testnode.NewAuthority(t)
	both := t.TempDir()
	for i, a := range []*testnode.Authority{first, second} {
		content, err := os.ReadFile(a.File)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(both, fmt.Sprint(i, ".pem")), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cert, key := first.Issue(t, "node")
	nodes := testnode.StartCluster(t, 3, "--tls-cluster", "yes", "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-dir", both)

	v := do(t, nodes[0].Port, "CONFIG", "SET", "tls-cert-file", filepath.Join(both, "nothing.pem"))
	if !v.IsError() || !strings.Contains(v.Text, "nothing.pem") {
		t.Errorf("missing certificate: got %v", v)
	}
	if v := do(t, nodes[0].Port, "CONFIG", "GET", "tls-cert-file"); v.Strings()[1] != cert {
		t.Errorf("rejected setting was applied: %v", v)
	}
	cert, key = second.Issue(t, "node")
	for _, n := range nodes {
		if v := do(t, n.Port, "CONFIG", "SET", "tls-cert-file", cert, "tls-key-file", key, "tls-ca-cert-dir", "", "tls-ca-cert-file", second.File); v.Text != "OK" {
			t.Fatal(v)
		}
	}
	nodes[2].SetArgs("--cluster-enabled", "yes", "--tls-cluster", "yes", "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", second.File)
	if err := nodes[2].Restart(true); err != nil {
		t.Fatal(err)
	}
	if err := testnode.WaitClusterOK(nodes, 30*time.Second); err != nil {
		t.Error(err)
	}

	out := cairn(t, exitFailure, "server", "--port", fmt.Sprint(freeRange(t, 1)), "--cluster-enabled", "yes", "--bind", "127.0.0.1",
		"--dir", t.TempDir(), "--tls-cluster", "yes")
	if !strings.Contains(out, "tls-cert-file and tls-key-file must be set") {
		t.Errorf("without certificates:\n%s", out)
	}
}
