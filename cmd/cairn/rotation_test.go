package main

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

// mountSecret replaces a file by swapping a symbolic link, as the kubelet does.
func mountSecret(t *testing.T, path, content string) {
	t.Helper()
	target := filepath.Join(t.TempDir(), "data")
	if err := errors.Join(os.WriteFile(target, []byte(content), 0o600), os.Symlink(target, path+".new"), os.Rename(path+".new", path)); err != nil {
		t.Fatal(err)
	}
}

func TestPasswordFileFlag(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	expectOutput(t, exitUsage, "cluster status 1 --password-file "+path, "--password-file", "no such file")
	mountSecret(t, path, "file\n")
	t.Setenv("CAIRN_PASSWORD_FILE", path)
	t.Setenv("CAIRN_PASSWORD", "variable")
	for args, want := range map[string]string{"1": "file variable", "1 --password flag": "flag", "redis://:url@127.0.0.1:1": "url"} {
		cli := new(commandLine)
		if _, err := testParser(t, cli).Parse(strings.Fields("ping " + args)); err != nil {
			t.Fatal(err)
		}
		_, a, err := cli.Access.resolve(cli.Ping.Addr, cli.Ping.Password)
		got := a.Password
		if a.Rotates() {
			got = strings.Join(a.Source.History(), " ")
		}
		if got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", args, got, err, want)
		}
	}
}

// TestSecretRotation changes the password and the bus secret of a primary and its replica at
// different times, and restarts the replica with only the new values.
func TestSecretRotation(t *testing.T) {
	testnode.Parallel(t)
	start := func() (*testnode.Node, string) {
		path := filepath.Join(t.TempDir(), "secret")
		mountSecret(t, path, "old\n")
		return testnode.StartClusterNodes(t, 1, "--requirepass-file", path, "--masterauth-file", path, "--cluster-bus-secret-file", path)[0], path
	}
	await := func(n *testnode.Node, password, request, want string) (v wire.Value) {
		t.Helper()
		poll.Succeeds(t, time.Minute, func() error {
			conn, err := wire.Endpoint{Password: password}.Dial(t.Context(), n.Addr())
			if err != nil {
				return err
			}
			defer conn.Close()
			if v, err = conn.Must(strings.Fields(request)...); err == nil && !strings.Contains(v.Text, want) {
				err = fmt.Errorf("%s lacks %q: %s", request, want, v.Text)
			}
			return err
		})
		return v
	}
	primary, primaryFile := start()
	replica, replicaFile := start()
	mountSecret(t, replicaFile, "new\n")
	await(replica, "old", "INFO server", "earlier_passwords:1\r\nearlier_bus_secrets:1")
	expectOutput(t, exitOK, "cluster create --yes --replicas 1 --password-file "+primaryFile+" "+primary.Addr()+" "+replica.Addr())
	await(replica, "new", "INFO replication", "master_link_status:up")

	mountSecret(t, primaryFile, "")
	await(primary, "old", "INFO server", "secret_reload_error:requirepass-file")
	mountSecret(t, primaryFile, "new\n")
	if err := replica.Restart(false); err != nil {
		t.Fatal(err)
	}
	await(replica, "new", "INFO replication", "master_link_status:up")
	await(replica, "new", "INFO server", "earlier_passwords:0")
	await(primary, "old", "SET a 1", "OK")
	for _, request := range []string{"ACL LIST", "CONFIG GET requirepass masterauth cluster-bus-secret"} {
		if a, b := await(primary, "new", request, "").Strings(), await(replica, "new", request, "").Strings(); !slices.Equal(a, b) {
			t.Errorf("%s: %q after a rotation, but %q after a restart", request, a, b)
		}
	}

	awaitStatus := func(want string) {
		t.Helper()
		poll.Succeeds(t, time.Minute, func() error {
			_, out, _ := runCommand("cluster", "status", primary.Addr(), "--password", "new")
			if !strings.Contains(out, want) {
				return fmt.Errorf("the status lacks %q: %s", want, out)
			}
			return nil
		})
	}
	awaitStatus("an earlier password is accepted until a restart of " + primary.Addr() + "\n")
	awaitStatus("an earlier bus secret is accepted until a restart of " + primary.Addr() + "\n")

	// A cluster-wide default user must neither end a rotation nor prevent the next one unnoticed.
	conn, err := wire.Endpoint{Password: "new"}.Dial(t.Context(), primary.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, request := range []string{"CAIRN.ACL SETUSER default -keys", "CAIRN.ACL SHARE default"} {
		if v, err := conn.Do(strings.Fields(request)...); !strings.HasPrefix(v.Text, "ERR this would revoke") {
			t.Errorf("%s: got %q, %v", request, v.Text, err)
		}
	}
	await(primary, "old", "CAIRN.ACL SETUSER default resetpass >new", "OK")
	mountSecret(t, primaryFile, "third\n")
	awaitStatus("setuser default - <")
	await(primary, "new", "CAIRN.ACL SETUSER default >third", "OK")
	await(primary, "third", "INFO server", "requirepass_file_overridden:0")
}

// TestToolsReloadCA checks that a running tool reaches a server whose CA it did not know at first.
func TestToolsReloadCA(t *testing.T) {
	t.Parallel()
	server := httptest.NewTLSServer(nil) // its certificate names 127.0.0.1, as a URL requires
	defer server.Close()
	for _, scheme := range []string{"", "rediss://"} {
		flags := accessFlags{TLS: scheme == "", CACert: filepath.Join(t.TempDir(), "ca")}
		setupErr := errors.Join(os.Symlink(testnode.NewAuthority(t).File, flags.CACert), flags.AfterApply())
		addr, a, err := flags.resolve(scheme+server.Listener.Addr().String(), "")
		if err := errors.Join(setupErr, err); err != nil {
			t.Fatal(err)
		}
		mountSecret(t, flags.CACert, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
		a.Pin = nil // the server answers no commands
		poll.Succeeds(t, 20*time.Second, func() error {
			conn, err := a.Dial(t.Context(), addr)
			if err == nil {
				conn.Close()
				conn, err = a.Endpoint(addr).Dial(t.Context(), addr)
			}
			if err == nil {
				conn.Close()
			}
			return err
		})
	}
}
