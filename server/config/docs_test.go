package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestReferenceIsComplete checks that the generated reference has a row for each directive that has
// an effect, and mentions those that are not in the table. A test in tools/gendocs checks that the
// page is current.
func TestReferenceIsComplete(t *testing.T) {
	t.Parallel()
	content, err := os.ReadFile(filepath.Join("..", "..", "docs", "reference", "configuration.md"))
	if err != nil {
		t.Fatal(err)
	}
	page := string(content)
	for _, d := range all {
		switch ignored := d.Flags&Ignored != 0; {
		case ignored != (d.Summary == ""):
			t.Errorf("%s must be either ignored or documented", d.Name)
		case !ignored && !strings.Contains(page, "\n| `"+d.Name+"` "):
			t.Errorf("the page has no row for %s", d.Name)
		case len(d.Summary) > 80:
			t.Errorf("the summary of %s is too long for a table cell; move details to the page's prose", d.Name)
		}
	}
	for name := range lineOnly {
		if !strings.Contains(page, "`"+name) {
			t.Errorf("the page lacks %s", name)
		}
	}
}

// TestSampleFile compares cairn.conf with the table. The file must change no value, and must show
// exactly the directives that have an effect, with their defaults.
func TestSampleFile(t *testing.T) {
	t.Parallel()
	path := filepath.Join("..", "..", "cairn.conf")
	c, ignored, err := Load(path, nil)
	if err != nil || len(ignored) > 0 {
		t.Fatalf("ignored %v, error %v", ignored, err)
	}
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	documented := map[string][]string{}
	for line := range strings.SplitSeq(string(content), "\n") {
		if name, v, ok := strings.Cut(strings.TrimPrefix(line, "# "), " "); ok {
			documented[name] = append(documented[name], v)
		}
	}
	// The file shows these with an example instead, or on several lines.
	examples := setOf("unixsocket unixsocketperm replicaof masteruser masterauth client-output-buffer-limit")
	for _, d := range all {
		if v, def := c.value(d), Default().value(d); v.text != def.text && !v.automatic {
			t.Errorf("cairn.conf sets %s to %q; the default is %q", d.Name, v.text, def.text)
		}
		values := documented[d.Name]
		switch {
		case d.Flags&Ignored != 0:
			if values != nil {
				t.Errorf("cairn.conf shows %s, which has no effect", d.Name)
			}
		case values == nil:
			t.Errorf("cairn.conf does not show %s", d.Name)
		case !examples[d.Name] && !slices.Contains(values, d.Default) && !slices.Contains(values, quote(d.Default)):
			t.Errorf("cairn.conf shows %s as %q; the default is %q", d.Name, values, d.Default)
		}
	}
}

func TestChoices(t *testing.T) {
	t.Parallel()
	want := map[string]string{
		"daemonize":         "yes no",
		"replica-read-only": "yes",
		"search-on-timeout": "fail",
		"port":              "",
		"maxmemory-policy": "volatile-lru volatile-lfu volatile-random volatile-ttl allkeys-lru allkeys-lfu " +
			"allkeys-random noeviction volatile-lrm allkeys-lrm",
	}
	for _, d := range all {
		if words, ok := want[d.Name]; ok && !slices.Equal(d.Choices(), strings.Fields(words)) {
			t.Errorf("%s: got %q, want %q", d.Name, d.Choices(), words)
		}
	}
}
