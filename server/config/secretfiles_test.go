package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// loadWithSecret loads a configuration in which FILE names a file that contains "filed".
func loadWithSecret(t *testing.T, lines, saved, args string) (*Config, error) {
	t.Helper()
	dir := t.TempDir()
	expand := strings.NewReplacer("FILE", filepath.Join(dir, "secret")).Replace
	for name, content := range map[string]string{"secret": "filed\n", "conf": lines, SavedFile: saved} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(expand(content)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c, _, err := LoadNode(filepath.Join(dir, "conf"), nil, append(strings.Fields(expand(args)), "--dir", dir))
	return c, err
}

func TestSecretFilePrecedence(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ lines, saved, args, want string }{
		{"masterauth a\nmasterauth-file FILE", "", "", "filed"},
		{"masterauth-file FILE.missing\nmasterauth a", "", "", "a"},
		{"masterauth a\nmasterauth-file \"\"", "", "", "a"},
		{"masterauth a", "masterauth b", "--masterauth-file FILE", "filed"},
		{"", "masterauth-file FILE", "--masterauth a", "a"},
	} {
		c, err := loadWithSecret(t, tc.lines, tc.saved, tc.args)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.SecretHistory("masterauth"), " "); got != tc.want || c.MasterAuth() != tc.want {
			t.Errorf("%q: got %q", tc, got)
		}
	}
	if _, err := loadWithSecret(t, "requirepass a", "", "--requirepass-file FILE.missing"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestSecretFromFileIsNotSaved(t *testing.T) {
	t.Parallel()
	c, err := loadWithSecret(t, "masterauth a\nenable-protected-configs yes", "", "--masterauth-file FILE")
	if err != nil {
		t.Fatal(err)
	}
	// A client that could name a file could read it with CONFIG GET.
	for _, name := range []string{"masterauth", "masterauth-file", "requirepass-file", "cluster-bus-secret-file"} {
		if _, err := c.Persist([][2]string{{name, "x"}}, true, false); err == nil {
			t.Errorf("%s was persisted", name)
		}
	}
	if c.Set([][2]string{{"masterauth", "b"}}) != nil || c.Rewrite() == nil {
		t.Error("a value that differs from the file must be accepted by Set, but not by Rewrite")
	}
	err = errors.Join(c.Set([][2]string{{"masterauth", "filed"}}), c.Rewrite())
	if text, _ := ReadFile(c.File()); err != nil || strings.Contains(text, "masterauth ") || !strings.Contains(text, "masterauth-file ") {
		t.Errorf("rewritten as %q, %v", text, err)
	}
}
