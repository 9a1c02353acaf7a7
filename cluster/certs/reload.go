package certs

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// checkInterval is the minimum time between two checks of the files.
const checkInterval = time.Second

// Reloader keeps a value that is derived from certificate files up to date. It checks the files
// when the value is used, so it needs no goroutine, and it keeps the last good value while they are
// incomplete or inconsistent, as they are between the writes of a certificate and its key.
// A certificate that is expired or not yet valid never replaces a valid one.
type Reloader[T any] struct {
	// Name identifies the user of the certificates in the log.
	Name string
	// Load derives the value. It is never called concurrently.
	Load func(Files) (T, error)
	// Log receives reloads and their failures. It may be nil.
	Log *slog.Logger

	mu      sync.Mutex
	value   T
	loaded  bool
	files   Files
	digest  [sha256.Size]byte // of the files from which value was loaded
	inUse   requirements      // likewise
	checked time.Time
	err     error // of the last check
}

// Reload loads the files now. After an error the previous value stays in use.
func (r *Reloader[T]) Reload(f Files) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.load(f)
}

func (r *Reloader[T]) load(f Files) error {
	digest := f.digest() // before loading, so that a concurrent write is noticed next time
	value, err := r.Load(f)
	next := f.requirements()
	if err == nil {
		err = r.inUse.checkReplacement(next, time.Now())
	}
	if err == nil {
		r.inUse = next
		r.value, r.loaded, r.files, r.digest, r.checked, r.err = value, true, f, digest, time.Now(), nil
	}
	return err
}

// Get returns the value for the files, reloading it if they have changed. It fails only if no value
// was ever loaded.
func (r *Reloader[T]) Get(f Files) (T, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.loaded {
		r.err = r.load(f)
		return r.value, r.err
	}
	if f != r.files || time.Since(r.checked) >= checkInterval {
		r.refresh(f)
	}
	return r.value, nil
}

// Err returns the error that kept the last call to Get from using the current files, or nil.
func (r *Reloader[T]) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

func (r *Reloader[T]) refresh(f Files) {
	unchanged := f == r.files && r.err == nil && f.digest() == r.digest
	r.files, r.checked = f, time.Now()
	if unchanged {
		return
	}
	previous := r.err
	if r.err = f.complete(); r.err == nil {
		r.err = r.load(f)
	}
	switch {
	case r.Log == nil:
	case r.err == nil:
		r.Log.Info("reloaded TLS certificates", "for", r.Name)
	case previous == nil || previous.Error() != r.err.Error():
		r.Log.Error("failed to reload TLS certificates; keeping the previous ones and retrying", "for", r.Name, "err", r.err)
	}
}

// digest returns a hash that changes when the files change. It covers their contents, because
// modification times survive "cp -p" and are constant in some images. CADir can be as large as the
// system's store, so its entries contribute only their metadata. Symbolic links are followed,
// because Kubernetes updates files by swapping links.
func (f *Files) digest() (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, name := range f.names() {
		b, err := readPEM(name)
		fmt.Fprintf(h, "%d %v\n%s", len(b), err, b)
	}
	entries, _ := f.caDirEntries()
	for _, name := range entries {
		if info, err := os.Stat(name); err == nil {
			fmt.Fprintln(h, name, info.Size(), info.ModTime().UnixNano())
		}
	}
	h.Sum(sum[:0])
	return sum
}

// complete returns an error if a file ends inside a PEM block. The parsers would accept the blocks
// before it, and so drop an intermediate certificate or a CA.
func (f *Files) complete() error {
	entries, _ := f.caDirEntries()
	for _, name := range append(f.names(), entries...) {
		b, err := readPEM(name)
		last := bytes.LastIndex(b, []byte("-----BEGIN"))
		// A complete block has two markers, each with dashes at both ends.
		if err == nil && last >= 0 && bytes.Count(b[last:], []byte("-----")) < 4 {
			return fmt.Errorf("%s ends inside a PEM block", name)
		}
	}
	return nil
}
