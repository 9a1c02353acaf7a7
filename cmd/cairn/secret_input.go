package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"golang.org/x/term"

	"github.com/cairndb/cairn/internal/secret"
)

// fromStdin is the argument that stands for a secret on standard input.
const fromStdin = "-"

// readSecrets returns one secret for each name. It prompts for them on a terminal, and otherwise
// expects one line for each on standard input.
func (o *output) readSecrets(names []string) (secrets []string, err error) {
	switch {
	case len(names) == 0:
		return nil, nil
	case o.terminal != nil:
		secrets, err = promptSecrets(o.stderr, names)
	default:
		var text string
		text, err = secret.Read(os.Stdin, "standard input")
		secrets = strings.Split(strings.ReplaceAll(text, "\r\n", "\n"), "\n")
	}
	switch {
	case err != nil:
		return nil, usageError("%w", err)
	case len(secrets) != len(names):
		return nil, usageError("standard input needs one line for each %s: got %d, expected %d", fromStdin, len(secrets), len(names))
	case slices.Contains(secrets, ""):
		return nil, usageError("a secret on standard input is empty")
	}
	return secrets, nil
}

// promptSecrets asks for each secret twice, because a typing error could lock out all clients.
func promptSecrets(prompts io.Writer, names []string) (secrets []string, err error) {
	for _, name := range names {
		var answers [2]string
		for i, prompt := range []string{"Enter", "Repeat"} {
			fmt.Fprintf(prompts, "%s %s: ", prompt, name)
			answer, err := term.ReadPassword(int(os.Stdin.Fd()))
			fmt.Fprintln(prompts)
			if err != nil {
				return nil, fmt.Errorf("failed to read %s: %w", name, err)
			}
			answers[i] = string(answer)
		}
		if answers[0] != answers[1] {
			return nil, fmt.Errorf("the two entries of %s differ; nothing was changed", name)
		}
		secrets = append(secrets, answers[0])
	}
	return secrets, nil
}
