package auth

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func loadConfig(t *testing.T, path string, args ...string) *config.Config {
	t.Helper()
	conf, _, err := config.Load(path, args)
	if err != nil {
		t.Fatal(err)
	}
	return conf
}

func TestRequirePassIsInForce(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ local, shared, want string }{
		{"on nopass", "", "needs no password"},
		{"on >s3cret >other", "", ""},
		{"on >other", "", "has another password"},
		{"on", "", "has another password"},
		{"on >other", ">rotated", ""},
		{"off", "", ""},
		{"on nopass", ">rotated", ""},
		{"on >s3cret", "nopass", "cluster-wide user default needs no password"},
	} {
		dir := t.TempDir()
		file := writeFile(t, filepath.Join(dir, "users"), "user default "+c.local+"\n")
		if c.shared != "" {
			other := acl.New(noCommands{})
			draft, err := other.DraftSet(acl.Default, []string{c.shared})
			if err != nil {
				t.Fatal(err)
			}
			writeFile(t, filepath.Join(dir, sharedFile), other.SharedText(true, draft))
		}
		args := []string{"--dir", dir, "--cluster-enabled", "yes", "--requirepass", "s3cret"}
		for _, conf := range []*config.Config{loadConfig(t, file, args...), loadConfig(t, "", append(args, "--aclfile", file)...)} {
			_, err := LoadUsers(vfs.Default, conf, noCommands{})
			got := fmt.Sprint(err)
			namesBoth := strings.Contains(got, "requirepass") && (c.shared != "" || strings.Contains(got, file))
			if (err != nil) != (c.want != "") || err != nil && (!namesBoth || !strings.Contains(got, c.want) || strings.Contains(got, "s3cret")) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	}
}

func TestACLLoadKeepsLogin(t *testing.T) {
	t.Parallel()
	file := writeFile(t, filepath.Join(t.TempDir(), "users.acl"), "")
	conf := loadConfig(t, "", "--aclfile", file, "--requirepass", "s3cret")
	users, err := LoadUsers(vfs.NewMem(), conf, noCommands{})
	if err != nil {
		t.Fatal(err)
	}
	store := NewStore(Options{Users: users, Config: conf})
	for rule, rejected := range map[string]bool{"nopass": true, ">next": true, ">s3cret >next": false} {
		writeFile(t, file, "user default on "+rule+"\n")
		if _, err := store.LoadACLFile(); (err != nil) != rejected || users.Open() {
			t.Errorf("%s: error %v, open: %t", rule, err, users.Open())
		}
	}
}
