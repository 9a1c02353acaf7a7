package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// rewrittenText returns what Rewrite would make of a file's text.
func rewrittenText(t *testing.T, c *Config, old string) string {
	t.Helper()
	text, err := c.rewritten(old)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// TestRewriteReproducesConfiguration checks that CONFIG REWRITE either survives a restart, or fails
// and leaves the file as it is.
func TestRewriteReproducesConfiguration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		before, included, after, args string // the sources at startup
		edit                          string // a line that is then added to the included file
		directive, value, wantErr     string
	}{
		"default overrides include":  {included: "maxmemory-policy allkeys-lru", directive: "maxmemory-policy", value: "noeviction"},
		"line precedes include":      {before: "timeout 1", included: "timeout 2", directive: "timeout", value: "3"},
		"line follows include":       {included: "timeout 2", after: "timeout 1", directive: "timeout", value: "0"},
		"lines accumulate":           {included: "save 900 1", after: "save 60 5", directive: "save", value: "10 10"},
		"include was edited":         {edit: "maxclients 5", directive: "timeout", value: "3"},
		"invalid line is overridden": {before: "timeout x", args: "--timeout 0", directive: "maxclients", value: "5"},
		"command line agrees":        {args: "--timeout 5", directive: "timeout", value: "5"},
		"command line differs":       {args: "--timeout 5", directive: "timeout", value: "9", wantErr: "timeout from the command line"},
		"include is now invalid":     {edit: "nonsense 1", directive: "timeout", value: "3", wantErr: "would fail to start"},
		"command is now renamed":     {edit: "rename-command get x", directive: "timeout", value: "3", wantErr: "rename-command"},
		"automatic value is now set": {edit: "log-retention 5", directive: "timeout", value: "3", wantErr: "log-retention from an included file"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			path, included := filepath.Join(dir, "cairn.conf"), filepath.Join(dir, "more.conf")
			text := c.before + "\ninclude " + included + "\n" + c.after + "\n"
			writeFile(t, path, text)
			writeFile(t, included, c.included)
			args := append(strings.Fields(c.args), "--dir", dir)
			running := loadNode(t, path, args...)
			writeFile(t, included, c.included+"\n"+c.edit)
			if err := running.Set([][2]string{{c.directive, c.value}}); err != nil {
				t.Fatal(err)
			}
			err := running.Rewrite()
			if c.wantErr != "" {
				if now, _ := ReadFile(path); err == nil || !strings.Contains(err.Error(), c.wantErr) || now != text {
					t.Errorf("got %v and the file %q, want an error about %s and no change", err, now, c.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			want := map[string]string{}
			for _, pair := range running.Get([]string{"*"}) {
				want[pair[0]] = pair[1]
			}
			wantValues(t, loadNode(t, path, args...), want)
		})
	}
}
