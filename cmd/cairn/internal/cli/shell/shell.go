// Package shell formats commands that a user can paste into a POSIX shell.
package shell

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// urlPassword matches a URL up to the end of its password.
var urlPassword = regexp.MustCompile(`(://[^:/@]*:).*@`)

// Command formats a command line for a shell, on one line and without passwords.
func Command(args []string) string {
	words := make([]string, len(args))
	for i, a := range args {
		switch {
		case i == 0:
			a = filepath.Base(a)
		case args[i-1] == "--password":
			a = "PASSWORD"
		case strings.HasPrefix(a, "--password="):
			a = "--password=PASSWORD"
		}
		words[i] = Quote(urlPassword.ReplaceAllString(a, "${1}PASSWORD@"))
	}
	return strings.Join(words, " ")
}

// Quote quotes a word for a shell if necessary.
func Quote(s string) string {
	const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,@%+"
	if s != "" && strings.Trim(s, plain) == "" {
		return s
	}
	if utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) {
		return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, b := range []byte(s) {
		if strings.IndexByte(plain, b) >= 0 {
			escaped.WriteByte(b)
		} else {
			fmt.Fprintf(&escaped, `\%03o`, b)
		}
	}
	return "$'" + escaped.String() + "'"
}
