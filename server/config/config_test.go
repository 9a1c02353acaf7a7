package config

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"unicode/utf16"

	"github.com/cockroachdb/datadriven"
)

// TestData runs the data-driven tests in testdata, which have these commands:
//
//	load [args=(…)] [as=…]   load the input as a file, encoded as crlf, cr, bom, utf16le, utf16be
//	                         or utf16bare; print the error or the ignored directives
//	set                      run one CONFIG SET with a "name value" pair per line
//	get                      run one CONFIG GET with a pattern per line
//	rewrite                  run CONFIG REWRITE and print the file
//	split                    split each line into words
func TestData(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		dir := t.TempDir()
		c := Default()
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			out := runDirective(&c, filepath.Join(dir, "cairn.conf"), d)
			return strings.ReplaceAll(out, dir+"/", "")
		})
	})
}

func runDirective(c **Config, path string, d *datadriven.TestData) string {
	switch d.Cmd {
	case "file":
		name := filepath.Join(filepath.Dir(path), d.CmdArgs[0].Key)
		return outcome(os.WriteFile(name, []byte(d.Input+"\n"), 0o600))
	case "load":
		input := strings.ReplaceAll(d.Input, "$DIR", filepath.Dir(path)) + "\n"
		var args []string
		for _, a := range d.CmdArgs {
			switch a.Key {
			case "args":
				args = a.Vals
			case "as":
				input = savedAs(a.Vals[0], input)
			}
		}
		if err := os.WriteFile(path, []byte(input), 0o640); err != nil {
			return err.Error()
		}
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "$DIR", filepath.Dir(path))
		}
		loaded, ignored, err := Load(path, args)
		if err != nil {
			return err.Error()
		}
		*c = loaded
		out := "ignored: " + strings.Join(ignored, " ")
		for _, w := range loaded.Warnings() {
			out += "\nwarning: " + w.Error()
		}
		return out
	case "set":
		var pairs [][2]string
		for line := range strings.SplitSeq(d.Input, "\n") {
			name, v, _ := strings.Cut(line, " ")
			pairs = append(pairs, [2]string{name, v})
		}
		return outcome((*c).Set(pairs))
	case "get":
		var b strings.Builder
		for _, p := range (*c).Get(strings.Split(d.Input, "\n")) {
			fmt.Fprintf(&b, "%s %q\n", p[0], p[1])
		}
		return b.String()
	case "rewrite":
		if err := (*c).Rewrite(); err != nil {
			return err.Error()
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err.Error()
		}
		return blankLines.Replace(string(content))
	case "split":
		words, err := splitLine(d.Input)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("%q", words)
	}
	return "unknown command " + d.Cmd
}

// savedAs encodes text as editors and shells on other systems do.
func savedAs(form, text string) string {
	text = strings.ReplaceAll(text, "\n", "\r\n")
	two := func(order binary.AppendByteOrder, mark ...uint16) string {
		var b []byte
		for _, u := range append(mark, utf16.Encode([]rune(text))...) {
			b = order.AppendUint16(b, u)
		}
		return string(b)
	}
	switch form {
	case "cr":
		return strings.ReplaceAll(strings.ReplaceAll(text, "\n", ""), "\r\r", "\r")
	case "bom":
		return "\ufeff" + text
	case "utf16le":
		return two(binary.LittleEndian, 0xfeff)
	case "utf16be":
		return two(binary.BigEndian, 0xfeff)
	case "utf16bare":
		return two(binary.LittleEndian)
	}
	return text
}

// blankLines shows empty lines, which would end a datadriven block.
var blankLines = strings.NewReplacer("\n\n", "\n(blank)\n")

func outcome(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}

func TestWatchersCanReject(t *testing.T) {
	t.Parallel()
	c := Default()
	var seen []int
	c.OnChange([]string{"maxclients"}, func() error {
		seen = append(seen, c.MaxClients())
		if c.MaxClients() > 100 {
			return errors.New("too many")
		}
		return nil
	})
	if err := c.Set([][2]string{{"maxclients", "50"}, {"timeout", "7"}}); err != nil {
		t.Fatal(err)
	}
	err := c.Set([][2]string{{"timeout", "9"}, {"maxclients", "500"}})
	if err == nil || !strings.HasSuffix(err.Error(), "too many") {
		t.Fatalf("error %v", err)
	}
	if c.MaxClients() != 50 || c.Timeout().Seconds() != 7 {
		t.Fatalf("change was not rolled back: maxclients %d, timeout %v", c.MaxClients(), c.Timeout())
	}
	if err := c.Set([][2]string{{"maxclients", "50"}}); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(seen); got != "[50 500 50]" {
		t.Fatalf("watcher saw %s, want one call per change and one for the rollback", got)
	}
}

func TestGettersWhileSetting(t *testing.T) {
	t.Parallel()
	c := Default()
	var wg sync.WaitGroup
	for i := range 4 {
		wg.Go(func() {
			for n := range 200 {
				if i == 0 {
					if err := c.Set([][2]string{{"timeout", fmt.Sprint(n)}, {"requirepass", fmt.Sprint(n)}}); err != nil {
						t.Error(err)
					}
				}
				_, _, _ = c.Timeout(), c.RequirePass(), c.ClientOutputLimit(ClassNormal)
			}
		})
	}
	wg.Wait()
}

func TestRewriteKeepsModeAndLinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	target, link := filepath.Join(dir, "real.conf"), filepath.Join(dir, "link.conf")
	if err := errors.Join(os.WriteFile(target, []byte("timeout 3\n"), 0o600), os.Symlink(target, link)); err != nil {
		t.Fatal(err)
	}
	c, _, err := Load(link, nil)
	if err == nil {
		err = errors.Join(c.Set([][2]string{{"timeout", "4"}}), c.Rewrite())
	}
	if err != nil {
		t.Fatal(err)
	}
	content, _ := os.ReadFile(target)
	info, _ := os.Stat(target)
	if at, _ := os.Lstat(link); at.Mode()&os.ModeSymlink == 0 || string(content) != "timeout 4\n" || info.Mode().Perm() != 0o600 {
		t.Fatalf("content %q, mode %v, link %v", content, info.Mode(), at.Mode())
	}
	entries, _ := os.ReadDir(dir)
	if len(entries) != 2 {
		t.Fatalf("leftover files: %v", entries)
	}
}

// FuzzLoad checks that any file that loads can be rewritten and reloaded with the same values.
func FuzzLoad(f *testing.F) {
	for _, s := range []string{"port 1\n", "save 900 1\nsave 60 10", "requirepass \"a\\x41\\n b\"", "include x", "client-output-buffer-limit normal 1mb 2kb 3",
		"bind 127.0.0.1 -::1", "requirepass 'it\\'s'", "notify-keyspace-events KEA", "maxmemory-clients 5%", "timeout \"1", "# x\n\nhz 5", "logfile \"\x00\""} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, content string) {
		if strings.Contains(content, "include") {
			t.Skip() // would read the machine's files
		}
		c, _, err := LoadFrom("", strings.NewReader(content), nil)
		if err != nil {
			return
		}
		c.stdin = "" // the content becomes the file
		written := rewrittenText(t, c, content)
		again, _, err := LoadFrom("", strings.NewReader(written), nil)
		if err != nil {
			t.Fatalf("%q was written as %q: %v", content, written, err)
		}
		for _, d := range all {
			if a, b := c.value(d).text, again.value(d).text; a != b {
				t.Fatalf("%s was %q, is %q after %q", d.Name, a, b, written)
			}
		}
	})
}

// Setting the same file name again reloads it, because its contents may have changed.
func TestVolatile(t *testing.T) {
	t.Parallel()
	c, calls := Default(), map[string]int{}
	for _, name := range []string{"tls-cert-file", "maxclients"} {
		c.OnChange([]string{name}, func() error { calls[name]++; return nil })
	}
	for range 3 {
		if err := c.Set([][2]string{{"tls-cert-file", "node.pem"}, {"maxclients", "77"}}); err != nil {
			t.Fatal(err)
		}
	}
	if calls["tls-cert-file"] != 3 || calls["maxclients"] != 1 {
		t.Errorf("notified %v", calls)
	}
}

func TestEmptyDirNeedsExistingData(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, _, err := Load("", []string{"--dir", ""}); err == nil {
		t.Error("a new node accepts an empty dir")
	}
	if err := os.WriteFile("CAIRN", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Load("", []string{"--dir", ""}); err != nil {
		t.Error(err)
	}
}
