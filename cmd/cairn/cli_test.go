package main

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestCLIArguments(t *testing.T) {
	testnode.Parallel(t)
	port := fmt.Sprint(testnode.StartCairn(t).Port)
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"INCRBY n -5", exitOK, "-5\n"},
		{"--no-raw -- GET n", exitOK, "\"-5\"\n"},
		{"RPUSH l --help", exitUsage, "cairn: --help follows the command"},
		{"DEL n --db=1", exitUsage, "cairn: --db follows the command"},
		{"DEL n -n 1", exitUsage, "cairn: -n follows the command"},
		{"-- RPUSH l --help  -- --json a,b \xff", exitOK, "6\n"},
		{"--scan --pattern n*", exitOK, "n\n"},
		{"--scan GET n", exitUsage, "cairn: --scan takes no command"},
		{"--pattern n*", exitUsage, "cairn: --pattern needs --scan"},
		{"-- ECHO --raw", exitOK, "--raw\n"},
		{"--help", exitOK, "Usage: cairn cli [flags] <addr> [<request> ...]\n\n"},
		{"LRANGE l 0 -1", exitOK, "--help\n\n--\n--json\na,b\n\xff\n"},
		{"--db 1 --json HGETALL l", exitOK, "{}\n"},
		{"GET l", exitFailure, "WRONGTYPE"},
		{"--db 999 PING", exitFailure, "cairn: failed to connect"},
		{"--db=-1 PING", exitUsage, "cairn: --db"},
		{"--timeout=-1s PING", exitUsage, "cairn: --timeout"},
		{"--raw --json PING", exitUsage, "cairn: --raw and --json"},
		{"-c PING", exitUsage, "cairn: unknown flag -c; cairn cli always follows"},
		{"--pipe", exitUsage, "cairn: unknown flag --pipe; use cairn load"},
		{"--jsno PING", exitUsage, "cairn: unknown flag"},
	} {
		if got := cairn(t, c.code, strings.Split("cli "+port+" "+c.args, " ")...); !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.args, got, c.want)
		}
	}
	cmd := exec.Command(testnode.Binary(t), "cli", port)
	cmd.Stdin = strings.NewReader("GET l\nGET n\n")
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != exitFailure || !strings.HasSuffix(string(out), "\n-5\n") {
		t.Errorf("standard input: got %q, %v", out, err)
	}
}

func TestCLIRedirectsWithTLSAndLogin(t *testing.T) {
	testnode.Parallel(t)
	a := testnode.NewAuthority(t)
	cert, key := a.Issue(t, "localhost") // rediss:// verifies the host name
	nodes, ports := startTLSNodes(t, a, 2, "--tls-cluster", "yes", "--tls-cert-file", cert, "--tls-key-file", key)
	if err := testnode.FormCluster(nodes, waitTimeout); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		cairn(t, exitOK, "cli", n.Addr(), "ACL", "SETUSER", "ada", "on", ">pw", "~*", "+set")
		cairn(t, exitOK, "cli", n.Addr(), "ACL", "SETUSER", "default", "-set")
	}
	for _, login := range []string{"--tls --user ada --password pw ", "rediss://ada:pw@"} {
		args := append([]string{"cli", "--cacert", a.File, "--cert", cert, "--cert-key", key}, strings.Fields(fmt.Sprintf("%slocalhost:%d SET a 1", login, ports[0]))...)
		poll.Succeeds(t, waitTimeout, func() error { // until gossip has spread the TLS ports
			if code, out, errs := runCommand(args...); code != exitOK || out+errs != "OK\n" {
				return fmt.Errorf("%s: exit code %d: %s%s", login, code, out, errs)
			}
			return nil
		})
	}
	args := []string{"cli", "--cacert", a.File, "--cert", cert, "--cert-key", key, fmt.Sprintf("rediss://localhost:%d", ports[0]), "KEYS", "*"}
	if got := cairn(t, exitOK, args...); got != "a\n" {
		t.Errorf("KEYS: got %q", got)
	}
}
