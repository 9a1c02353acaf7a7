package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// atTerminal returns an output whose user types the given input, and everything that is displayed.
func atTerminal(input io.Reader) (*output, *bytes.Buffer) {
	screen := new(bytes.Buffer)
	return &output{stdout: screen, stderr: screen, terminal: &terminal{in: bufio.NewReader(input), out: screen}}, screen
}

func TestConfirm(t *testing.T) {
	testnode.Parallel(t)
	for input, want := range map[string]error{
		"y\n": nil, "Y\n": nil, "yes\n": nil, "  YES \r\n": nil, "maybe\ny\n": nil,
		"n\n": errDeclined, "No\n": errDeclined, "\n": errDeclined, "": errDeclined, "y": errDeclined, "yep\n": errDeclined,
	} {
		out, screen := atTerminal(strings.NewReader(input))
		if err := out.confirm(t.Context(), "Continue?"); !errors.Is(err, want) || !strings.HasPrefix(screen.String(), "Continue? [y/N] ") {
			t.Errorf("%q: got %v, want %v; displayed %q", input, err, want, screen)
		}
	}
	if err := new(output).confirm(t.Context(), "Continue?"); !errors.Is(err, errNoTerminal) {
		t.Errorf("without a terminal: %v", err)
	}

	silent, keyboard := io.Pipe()
	defer keyboard.Close()
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	out, _ := atTerminal(silent)
	if err := out.confirm(interrupted, "Continue?"); !errors.Is(err, errDeclined) {
		t.Errorf("after Ctrl-C: %v", err)
	}
}
