package client

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/server/config"
)

const (
	maxHistoryLine = 4 << 10
	// maxHistoryFile is the size at which the older half of the file is dropped.
	maxHistoryFile = 1 << 20
)

// history keeps the prompt's lines. It appends each to the file at once, so that concurrent and
// killed clients lose none.
type history struct {
	path   string
	recall func(line string) // offers a line to the editor
	warn   func(format string, args ...any)
	file   *os.File // nil after an error
}

func (h *history) open() { h.check(h.load()) }

func (h *history) load() (err error) {
	if h.path == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return err
		}
		h.path = filepath.Join(home, ".cairn_history")
	}
	if h.file, err = os.OpenFile(h.path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600); err != nil {
		return err
	}
	info, err := h.file.Stat()
	if err != nil || !info.Mode().IsRegular() { // such as /dev/null, whose mode must not change
		h.close()
		return err
	}
	if err := h.file.Chmod(0o600); err != nil {
		return err
	}
	start := max(0, info.Size()-maxHistoryFile/2)
	recent, err := io.ReadAll(io.NewSectionReader(h.file, start, maxHistoryFile))
	if err != nil {
		return err
	}
	if start > 0 {
		_, recent, _ = bytes.Cut(recent, []byte("\n"))
	}
	for line := range strings.Lines(string(recent)) {
		if human.IsText(line) {
			h.recall(strings.TrimSpace(line))
		}
	}
	if info.Size() > maxHistoryFile {
		if err = h.file.Truncate(0); err == nil {
			_, err = h.file.Write(recent)
		}
	}
	return err
}

// add records a line unless it may hold a password. A line that is no known command could be a
// mistyped AUTH or a pasted password, so it can be recalled for correction, but is not saved.
func (h *history) add(line string) {
	r, _ := parseLine(line)
	if strings.TrimSpace(line) == "" || mayHoldPassword(r) {
		return
	}
	h.recall(line)
	if h.file != nil && r.known && len(line) <= maxHistoryLine {
		_, err := h.file.WriteString(line + "\n")
		h.check(err)
	}
}

func (h *history) check(err error) {
	if err != nil {
		h.warn("cairn: failed to use the history file; commands will not be saved: %v", err)
		h.close()
	}
}

func (h *history) close() {
	if h.file != nil {
		_ = h.file.Close()
		h.file = nil
	}
}

var urlWithLogin = regexp.MustCompile(`://.*:.*@`)

// mayHoldPassword is broader than the server's redaction of its logs, because it also has to cover
// misspelled and misplaced options, and commands that quote another command.
func mayHoldPassword(r request) bool {
	switch r.name {
	case "auth", "migrate", "acl|setuser", "acl|dryrun", "cairn.acl|setuser", "cairn.acl|share", "cairn.proxy|attach",
		"command|getkeys", "command|getkeysandflags", "sentinel|set", "sentinel|config":
		return true
	case "hello":
		return len(r.args) > 2
	case "config|set", "config|persist":
		for i, word := range r.args[2:] {
			if _, err := config.Canonical(word); config.Secret(word) || i%2 == 0 && err != nil {
				return true
			}
		}
	}
	return slices.ContainsFunc(r.args, urlWithLogin.MatchString)
}
