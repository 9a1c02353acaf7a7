package auth

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

// TestPasswordFile starts with the password a. A step is an action, its argument, and the passwords
// that are then accepted.
func TestPasswordFile(t *testing.T) {
	t.Parallel()
	for name, steps := range map[string]string{
		"rotation and rollback":  "file,b,ab file,a,ab file,c,abc file,d,abcd file,e,acde",
		"empty file":             "file,,a file,b,ab",
		"CONFIG SET retires":     "file,b,ab set,b,b file,c,bc",
		"CONFIG SET lasts":       "set,b,b file,a,b file,c,bc",
		"ACL SETUSER retires":    "file,b,ab acl,<a,b file,c,bc acl,resetpass,",
		"added password is kept": "acl,>e,ae file,b,abe",
		"cluster-wide user wins": "file,b,ab shared,>e,be file,c,be",
	} {
		t.Run(name, func(t *testing.T) {
			check := func(_ any, err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			path := filepath.Join(t.TempDir(), "password")
			check(nil, os.WriteFile(path, []byte("a"), 0o600))
			conf, _, err := config.Load("", []string{"--requirepass-file", path})
			check(nil, err)
			users, err := LoadUsers(vfs.NewMem(), conf, noCommands{})
			check(nil, err)
			NewStore(Options{Users: users, Config: conf, Logger: slog.New(slog.DiscardHandler)})
			for step := range strings.FieldsSeq(steps) {
				f := strings.Split(step, ",")
				switch f[0] {
				case "file":
					check(nil, os.WriteFile(path, []byte(f[1]), 0o600))
					if _, err := conf.ReloadSecrets(); (err != nil) != (f[1] == "") {
						t.Errorf("%s: error %v", step, err)
					}
				case "set":
					check(nil, conf.Set([][2]string{{"requirepass", f[1]}}))
				case "acl":
					check(users.Set(acl.Default, f[1:2]))
				case "shared":
					draft, err := users.DraftSet(acl.Default, f[1:2])
					check(nil, err)
					users.Merge([]*acl.Shared{draft})
				}
				for _, p := range "abcde" {
					if got := users.Authenticate(acl.Default, []byte{byte(p)}) != nil; got != strings.ContainsRune(f[2], p) {
						t.Errorf("%s: %c is accepted: %t", step, p, got)
					}
				}
			}
		})
	}
}
