package command

import (
	"fmt"
	"strings"
	"testing"
)

func slowCtx(name string, args ...string) *Ctx {
	c := &Ctx{Session: &Session{}, Cmd: &Command{Name: name}}
	for _, a := range args {
		c.Args = append(c.Args, []byte(a))
	}
	return c
}

func TestSlowlogShortensArguments(t *testing.T) {
	t.Parallel()
	args := []string{"MSET", strings.Repeat("x", 200)}
	for i := range 40 {
		args = append(args, fmt.Sprint(i))
	}
	c := slowCtx("mset", args...)
	got := slowlogArgs(c.Cmd, c.Args, 32, 128)
	if len(got) != 32 {
		t.Fatalf("%d arguments", len(got))
	}
	if want := strings.Repeat("x", 128) + "... (72 more bytes)"; got[1] != want {
		t.Errorf("long argument: %q", got[1])
	}
	if want := "... (11 more arguments)"; got[31] != want {
		t.Errorf("last argument: %q, want %q", got[31], want)
	}
}

func TestSlowlogHidesPasswords(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"AUTH", "secret"},
		{"AUTH", "default", "secret"},
		{"HELLO", "3", "AUTH", "default", "secret", "SETNAME", "x"},
		{"CONFIG", "SET", "maxclients", "5", "RequirePass", "secret"},
		{"CONFIG", "SET", "masterauth", "secret"},
		{"CONFIG", "SET", "masteruser", "secret"},
		{"CONFIG", "SET", "primaryuser", "secret"},
		{"CONFIG", "SET", "requirepas", "secret"},
		{"CONFIG", "SET", "timeout", "requirepass", "secret"},
		{"CONFIG", "SET", "backup-url", "s3://key:secret@host/bucket"},
		{"ACL", "DRYRUN", "default", "AUTH", "secret"},
		{"ACL", "SETUSER", "secret", "on", ">secret"},
		{"ACL", "GETUSER", "secret"},
		{"ACL", "DRYRUN", "secret", "GET", "k"},
		{"CAIRN.ACL", "SHARE", "secret"},
		{"CLIENT", "KILL", "USER", "secret"},
		{"ACL", "DELUSER", "secret", "secret"},
		{"MIGRATE", "host", "6379", "", "0", "1000", "COPY", "AUTH", "secret", "KEYS", "a"},
		{"MIGRATE", "host", "6379", "a", "0", "1000", "AUTH2", "user", "secret"},
	} {
		name := strings.ToLower(args[0])
		if name == "config" || name == "client" || strings.HasSuffix(name, "acl") {
			name += "|" + strings.ToLower(args[1])
		}
		c := slowCtx(name, args...)
		if got := strings.Join(slowlogArgs(c.Cmd, c.Args, 32, 128), " "); strings.Contains(got, "secret") || !strings.Contains(got, "(redacted)") {
			t.Errorf("%v is logged as %q", args, got)
		}
	}
}
