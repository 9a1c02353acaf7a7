package client

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestHistory(t *testing.T) {
	path := filepath.Join(t.TempDir(), "history")
	if err := os.WriteFile(path, bytes.Repeat([]byte("GET older\n"), maxHistoryFile/9), 0o644); err != nil {
		t.Fatal(err)
	}
	recalled := map[string]bool{}
	h := history{path: path, recall: func(line string) { recalled[line] = true }, warn: t.Errorf}
	h.open()
	defer h.close()
	for _, line := range []string{
		"auth s3cret", ` "\x41UTH" ada s3cret`, "HELLO 3 AUHT ada s3cret", "acl setuser ada >s3cret", "CAIRN.ACL SETUSER ada >s3cret",
		"CONFIG SET timeout 0 RequirePass s3cret", "CONFIG SET primaryauth s3cret", "CONFIG SET requirepas s3cret",
		"CONFIG PERSIST cluster-bus-secret s3cret", "CONFIG SET backup-url s3://id:s3cret@bucket",
		"MIGRATE host 1 k 0 1 AUTH2 ada s3cret", "ACL DRYRUN ada AUTH s3cret", " ",
	} {
		h.add(line)
	}
	if len(recalled) != 1 || !recalled["GET older"] {
		t.Errorf("recalled %v", recalled)
	}
	for _, line := range []string{"AUHT s3cret", `AUTH "s3cret`, "s3cret", "ACL SETUSR ada >s3cret", "SENTINEL SET m auth-pass s3cret",
		"config|set", "GET auth", "CONFIG SET timeout 0"} {
		h.add(line)
	}
	saved, err := os.ReadFile(path)
	if got := strings.ReplaceAll(string(saved), "GET older\n", ""); got != "GET auth\nCONFIG SET timeout 0\n" {
		t.Errorf("saved %q, %v", got, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 || info.Size() > maxHistoryFile {
		t.Errorf("got %+v, %v", info, err)
	}
}

func TestCompletion(t *testing.T) {
	for typed, want := range map[string]string{
		"hgeta|": "hgetall ", "FT.SEA|": "FT.SEARCH ", "config rew|": "config rewrite ", "set é v KEE| GET": "set é v KEEPTTL  GET",
		"help @has|": "help @hash ", "help cluster keys|": "help cluster keyslot ", "client kill lad|": "client kill laddr ",
		"cairn.|": "cairn.acl ,cairn.backup ,cairn.scrub ", "pfs|": "", "resto|": "restore ", "client rep|": "client ",
		"nosuch x|": "nosuch ", `set k "a n|`: `set k "a n\t`, "set k 'a|b'": "set k 'a\tb'",
	} {
		before, after, _ := strings.Cut(typed, "|")
		head, matches, tail := complete(before+after, len([]rune(before)))
		if got := head + strings.Join(matches, ",") + tail; got != want {
			t.Errorf("%q: got %q, want %q", typed, got, want)
		}
	}
}

func TestHelpNeedsNoConnection(t *testing.T) {
	open(t, "").play("help => @hash", "HELP incrby => INCRBY key increment\n", "help config => CONFIG SET",
		"help config get => CONFIG GET", "help @hash => HSET key", `help hgetal => did you mean "hgetall"`,
		"help clear => clear the screen", "help cairn.load => CAIRN.LOAD key")
	var text strings.Builder
	if err := help(&text, []string{"@hyperloglog"}); err != nil || strings.Contains(text.String(), "PFDEBUG") {
		t.Errorf("got %q, %v", &text, err)
	}
}
