package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func loadNode(t *testing.T, path string, args ...string) *Config {
	t.Helper()
	c, _, err := LoadNode(path, nil, args)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func persist(t *testing.T, c *Config, name, value string) Persisted {
	t.Helper()
	effects, err := c.Persist([][2]string{{name, value}}, false, false)
	if err != nil {
		t.Fatal(err)
	}
	return effects[0]
}

func wantValues(t *testing.T, c *Config, want map[string]string) {
	t.Helper()
	for name, value := range want {
		if got := c.Get([]string{name})[0][1]; got != value {
			t.Errorf("%s is %q, want %q", name, got, value)
		}
	}
}

// TestPersistWithoutFile covers a node that is configured only by its command line.
func TestPersistWithoutFile(t *testing.T) {
	t.Parallel()
	args := []string{"--dir", t.TempDir(), "--timeout", "5"}
	c := loadNode(t, "", args...)
	const password = "a \"b\"\nport 1"
	saved := persist(t, c, "requirepass", password)
	if info, err := os.Stat(saved.File); err != nil || info.Mode().Perm() != 0o600 || saved.Restart {
		t.Errorf("%+v: %v, %v", saved, info, err)
	}
	if e := persist(t, c, "compression", "good"); !e.Restart || !slices.Equal(c.PendingRestart(), []string{"compression"}) {
		t.Errorf("%+v, pending %v", e, c.PendingRestart())
	}
	if e := persist(t, c, "timeout", "9"); e.OverriddenBy != "command line" {
		t.Errorf("%+v", e)
	}
	wantValues(t, c, map[string]string{"requirepass": password, "compression": "fastest", "timeout": "9"})
	wantValues(t, loadNode(t, "", args...), map[string]string{"requirepass": password, "compression": "good", "timeout": "5", "port": "6379"})
	wantValues(t, loadNode(t, "", args[:2]...), map[string]string{"timeout": "9"})
	if persist(t, c, "compression", "fastest"); len(c.PendingRestart()) > 0 {
		t.Errorf("pending after the change was undone: %v", c.PendingRestart())
	}
}

// TestPersistInFile checks that the file's other lines are preserved, and that neither an include
// nor CONFIG REWRITE undoes a saved value.
func TestPersistInFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path, included := filepath.Join(dir, "cairn.conf"), filepath.Join(dir, "more.conf")
	text := "# mine\ntimeout 1\ninclude " + included + "\nmaxclients 7\n# end"
	if err := errors.Join(os.WriteFile(path, []byte(text), 0o644), os.WriteFile(included, []byte("timeout 2\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	c := loadNode(t, path, "--dir", dir)
	persist(t, c, "timeout", "3")
	persist(t, c, "maxclients", "8")
	persist(t, c, "compression", "good")
	if got, _ := ReadFile(path); got != "# mine\ninclude "+included+"\nmaxclients 8\n# end\ntimeout 3\ncompression good\n" {
		t.Errorf("the file is\n%s", got)
	}
	if err := errors.Join(c.Rewrite(), os.Chmod(path, 0o444)); err != nil {
		t.Fatal(err)
	}
	if e := persist(t, c, "maxclients", "9"); filepath.Base(e.File) != SavedFile {
		t.Errorf("a read-only file was written: %+v", e)
	}
	wantValues(t, loadNode(t, path), map[string]string{"timeout": "3", "compression": "good", "maxclients": "9"})
	if err := errors.Join(c.Set([][2]string{{"maxclients", "10"}}), c.Rewrite()); err != nil {
		t.Fatal(err)
	}
	wantValues(t, loadNode(t, path), map[string]string{"maxclients": "10"})
}

// TestPersistRejects checks that a failed request changes neither memory nor the disk.
func TestPersistRejects(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := loadNode(t, "", "--dir", dir, "--enable-protected-configs", "local")
	c.OnChange([]string{"maxclients"}, func() error { return errors.New("too many") })
	for pair, want := range map[[2]string]string{
		{"backup-url", "file:///x"}:         "protected",
		{"enable-debug-command", "yes"}:     "protected",
		{"enable-protected-configs", "yes"}: "protected",
		{"cluster-bus-plaintext", "yes"}:    "protected",
		{"logfile", "x"}:                    "immutable",
		{"include", "x"}:                    "Unknown option",
		{"compression", "best"}:             "must be one of",
		{"maxclients", "5"}:                 "too many",
	} {
		if _, err := c.Persist([][2]string{{"timeout", "4"}, pair}, false, false); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %s", pair, err, want)
		}
	}
	if _, err := c.Persist([][2]string{{"timeout", "4"}, {"backup-url", "file:///x"}}, true, true); err != nil {
		t.Errorf("dry run by a local client failed: %v", err)
	}
	if files, _ := os.ReadDir(dir); len(files) > 0 {
		t.Errorf("files were written: %v", files)
	}
	if err := os.Mkdir(filepath.Join(dir, SavedFile), 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Persist([][2]string{{"timeout", "4"}}, false, false); err == nil {
		t.Error("a failed save was reported as successful")
	}
	wantValues(t, c, map[string]string{"timeout": "0", "maxclients": "10000"})
}
