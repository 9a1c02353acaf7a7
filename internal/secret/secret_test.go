package secret

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestFileContent(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "secret")
	for content, want := range map[string]string{
		"a": "a", "a\n": "a", "a\r\n": "a", "\uFEFFa": "a", "\xff\xfea\x00\r\x00\n\x00": "a",
		" a \n\n": " a \n", "\xe4\x00#": "\xe4\x00#",
		"": "", " \r\n": "", "\uFEFF": "", strings.Repeat("a", maxSize+1): "",
	} {
		write(t, path, content)
		if got, err := NewFile(path).Read(); got != want || (err != nil) != (want == "") {
			t.Errorf("%.20q: got %.20q, %v; want %q", content, got, err, want)
		}
	}
}

func TestPipeIsReadOnce(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprintln(w, "a")
	w.Close()
	f := NewFile(fmt.Sprint("/dev/fd/", r.Fd()))
	for range 2 {
		if got, err := f.Read(); got != "a" {
			t.Errorf("got %q, %v", got, err)
		}
	}
}

func TestPasswordHistory(t *testing.T) {
	t.Parallel()
	path, warnings := filepath.Join(t.TempDir(), "secret"), 0
	if _, err := OpenPassword(path, "", nil); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	p, err := OpenPassword(path, "a", func(error) { warnings++ })
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range [][2]string{{"b", "ba"}, {"", "ba"}, {"", "ba"}, {"a", "ab"}, {"c", "cab"}, {"d", "dcab"}, {"e", "edca"}} {
		write(t, path, step[0])
		if got := strings.Join(p.History(), ""); got != step[1] {
			t.Errorf("after %q: got %s, want %s", step[0], got, step[1])
		}
	}
	if warnings != 2 {
		t.Errorf("got %d warnings, want one for the missing and one for the empty file", warnings)
	}
}

func TestFallback(t *testing.T) {
	t.Parallel()
	var f Fallback
	wrong := errors.New("WRONGPASS invalid username-password pair")
	for i, step := range []struct {
		addr, accepts string
		rejection     error
		want          string
	}{
		{"x", "a", wrong, "ba"}, {"x", "a", wrong, "a"}, {"y", "b", wrong, "b"},
		{"x", "b", wrong, "ab"}, {"x", "b", wrong, "b"}, {"y", "", wrong, "ba"}, {"y", "", io.EOF, "b"},
	} {
		sent := ""
		err := f.Login(step.addr, []string{"b", "a"}, func(password string) error {
			if sent += password; password != step.accepts {
				return step.rejection
			}
			return nil
		})
		if sent != step.want || (err != nil) != (step.accepts == "") {
			t.Errorf("step %d: sent %q, want %q; error %v", i, sent, step.want, err)
		}
	}
}
