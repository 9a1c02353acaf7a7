package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

func TestSecretsOnStandardInput(t *testing.T) {
	testnode.Parallel(t)
	n := testnode.StartCluster(t, 1)[0]
	for _, c := range []struct {
		command, input string
		code           int
	}{
		{"acl ADDR setuser ann on - +ping -", "hidden one\r\nhidden2\r\n", exitOK},
		{"acl ADDR setuser ann resetpass -", "", exitUsage},
		{"acl ADDR setuser ann resetpass -", "hidden3\nhidden4\n", exitUsage},
		{"acl ADDR setuser ann resetpass - -", "\nhidden3\n", exitUsage},
		{"config set ADDR masterauth - masteruser - --yes", "hidden5\n", exitOK},
		{"config set ADDR masterauth - --yes", "\n", exitUsage},
	} {
		cmd := exec.Command(testnode.Binary(t), strings.Fields("cluster "+strings.Replace(c.command, "ADDR", n.Addr(), 1))...)
		cmd.Stdin = strings.NewReader(c.input)
		if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != c.code || strings.Contains(string(out), "hidden") {
			t.Errorf("%s with %q: %v: %s", c.command, c.input, err, out)
		}
	}
	if got := reply(t, n, "ann", "hidden one", "PING") + reply(t, n, "ann", "hidden2", "PING"); got != "+PONG+PONG" {
		t.Errorf("logins: %s", got)
	}
	for name, want := range map[string]string{"masterauth": "hidden5", "masteruser": "-"} {
		if v, err := n.Do("CONFIG", "GET", name); err != nil || v.Strings()[1] != want {
			t.Errorf("%s: got %q, %v", name, v.Strings(), err)
		}
	}
}

// TestSecondServerPassword checks each command that logs in to two servers with different passwords.
func TestSecondServerPassword(t *testing.T) {
	testnode.Parallel(t)
	file := filepath.Join(t.TempDir(), "password")
	writeText(t, file, "second\n")
	source := testnode.StartCairn(t, "--requirepass", "second")
	target := testnode.StartCairn(t, "--requirepass", "first", "--masterauth", "first")
	added := testnode.StartCairn(t, "--requirepass", "second", "--masterauth", "first")
	for _, c := range []struct{ command, flag string }{
		{"load --scan --follow redis://" + source.Addr() + " --addr " + target.Addr(), "follow"},
		{"compare redis://default@" + source.Addr() + " " + target.Addr(), "source"},
		{"compare " + target.Addr() + " " + source.Addr(), "target"},
		{"cluster add --dry-run --force " + target.Addr() + " " + added.Addr(), "new-node"},
	} {
		variable := "CAIRN_" + strings.ToUpper(strings.ReplaceAll(c.flag, "-", "_")) + "_PASSWORD"
		for _, way := range [][2]string{{"", ""}, {" --" + c.flag + "-password-file " + file, ""}, {"", variable + "=second"}, {"", variable + "_FILE=" + file}} {
			cmd := exec.Command(testnode.Binary(t), strings.Fields(c.command+way[0])...)
			cmd.Env = append(os.Environ(), "CAIRN_PASSWORD=first", way[1])
			if out, err := cmd.CombinedOutput(); (err == nil) != (way != [2]string{}) {
				t.Errorf("%s with %q: %v: %s", c.command, way, err, out)
			}
		}
	}
}
