package repo

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"filippo.io/age"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxKeyFile limits how much is read, in case the wrong file was specified.
const maxKeyFile = 16 << 20

var (
	privateKey = regexp.MustCompile(`(?i)AGE-SECRET-KEY-(?:PQ-)?1[0-9A-Z]*`)
	publicKey  = regexp.MustCompile(`\bage1[0-9a-z]{58}`)
	// invisible removes the invisible characters that editors and web pages insert. It also removes
	// NUL, which is every other byte in UTF-16 text without a byte-order mark.
	invisible = strings.NewReplacer("\x00", "", "\ufeff", "", "\u200b", "", "\u00ad", "")
)

// readIdentities returns the private keys in a file. A key may be retrieved from a password
// manager, a wiki or Notepad years later, so it is accepted in UTF-16 and surrounded by any other
// text; its checksum detects changes. Errors never quote the file's content.
func readIdentities(name string) ([]age.Identity, error) {
	text, err := readKeyFile(name)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(text, ageMagic) || strings.Contains(text, "-----BEGIN AGE") {
		return nil, fmt.Errorf("%s is itself encrypted; use the output of `age --decrypt %s`", name, name)
	}
	var identities []age.Identity
	for i, line := range strings.Split(text, "\n") {
		for _, key := range privateKey.FindAllString(line, -1) {
			parsed, err := age.ParseIdentities(strings.NewReader(strings.ToUpper(key)))
			if err != nil && !strings.HasPrefix(strings.TrimSpace(line), "#") {
				return nil, fmt.Errorf("%s, line %d: the private key is incomplete, mistyped, or split by a space or line break", name, i+1)
			}
			identities = append(identities, parsed...)
		}
	}
	switch {
	case len(identities) > 0:
		return identities, nil
	case publicKey.MatchString(text):
		return nil, fmt.Errorf("%s has no private key, only a public one; a private key starts with AGE-SECRET-KEY-", name)
	}
	return nil, fmt.Errorf("%s has no private key; `cairn backup key FILE` writes one that starts with AGE-SECRET-KEY-", name)
}

func readKeyFile(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	decoded := transform.NewReader(io.LimitReader(f, maxKeyFile), unicode.BOMOverride(encoding.Nop.NewDecoder()))
	text, err := io.ReadAll(decoded)
	return invisible.Replace(string(text)), errors.Join(err, f.Close())
}
