package admission

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/engine/fsutil"
)

// ring is a set of secrets and a state. Files and messages have the same format: one line for each
// secret, in hexadecimal, and then a line with the state. Only Closing and Closed are saved.
type ring struct {
	secrets []string // sorted, so that all nodes prefer the same one
	state   State
}

const (
	secretBytes = 32
	maxRingText = 1 << 20
)

// errMalformed never quotes its input, which may be secret.
var errMalformed = errors.New("malformed bus secrets")

func (r ring) String() string {
	return strings.Join(slices.Concat(r.secrets, []string{string(r.state)}), "\n") + "\n"
}

func parseRing(text string) (ring, error) {
	lines := strings.Fields(text)
	if len(lines) == 0 || len(text) > maxRingText {
		return ring{}, errMalformed
	}
	secrets, state := lines[:len(lines)-1], State(lines[len(lines)-1])
	if !slices.Contains([]State{Open, Closing, Closed, alone}, state) || state == Closed && len(secrets) == 0 {
		return ring{}, errMalformed
	}
	for _, s := range secrets {
		if b, err := hex.DecodeString(s); err != nil || len(b) != secretBytes {
			return ring{}, errMalformed
		}
	}
	return ring{state: state}.with(secrets), nil
}

func (r ring) with(secrets []string) ring {
	r.secrets = slices.Concat(r.secrets, secrets)
	slices.Sort(r.secrets)
	r.secrets = slices.Compact(r.secrets)
	return r
}

// nonEmpty generates a secret if there is none. It must be random: the bus sends an HMAC to
// unauthenticated peers, who could guess offline a password from which the secret was derived.
func (r ring) nonEmpty() ring {
	if len(r.secrets) == 0 {
		b := make([]byte, secretBytes)
		_, _ = rand.Read(b) // never fails
		r.secrets = []string{hex.EncodeToString(b)}
	}
	return r
}

// keys returns the secrets that the bus accepts, in the order of preference.
func (r ring) keys() []string {
	if r.state == Closed {
		return r.secrets
	}
	return slices.Concat(r.secrets, []string{gossip.OpenKey})
}

func readRing(files vfs.FS, path string) (ring, error) {
	f, err := files.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return ring{state: Closing}, nil
	}
	if err != nil {
		return ring{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(f)
	if err != nil {
		return ring{}, err
	}
	r, err := parseRing(string(text))
	if err != nil {
		return r, fmt.Errorf("%s: %w: replace the file with that of another member", path, err)
	}
	return r, nil
}

func writeRing(files vfs.FS, path string, r ring) (err error) {
	switch {
	case len(r.secrets) == 0:
		if err = files.Remove(path); err == nil || errors.Is(err, fs.ErrNotExist) {
			err = fsutil.SyncDir(files, files.PathDir(path))
		}
	case vfs.Root(files) == vfs.Default: // vfs cannot set a file mode
		err = fsutil.ReplaceUserFile(path, 0o600, func(w io.Writer) error {
			_, err := io.WriteString(w, r.String())
			return err
		})
	default:
		err = fsutil.ReplaceFile(files, path, []byte(r.String()))
	}
	if err != nil {
		return fmt.Errorf("failed to save the bus secret: %w", err)
	}
	return nil
}
