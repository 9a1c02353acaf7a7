package erase

import (
	"context"
	"errors"
	"reflect"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/record"

	"github.com/cairndb/cairn/engine/internal/storefs"
)

// Pebble (2.1.7) cannot be asked to start a new MANIFEST. It does so when the MANIFEST exceeds both
// Options.MaxManifestFileSize and the size of a list of the live files. For the duration of a
// flush, a rotation changes Pebble's private copies of these two values. Pebble's mutex guards
// them, and is held during the events of a flush.
type rotation struct {
	options *pebble.Options
	helper  *record.RotationHelper
	maxSize int64 // the original option while it is changed, and otherwise 0
}

var errNoRotation = errors.New("bug: this version of Pebble cannot be made to replace its MANIFEST")

func newRotation(db *pebble.DB) (*rotation, error) {
	options := field[pebble.Options](db, "mu", "versions", "opts")
	helper := field[record.RotationHelper](db, "mu", "versions", "rotationHelper")
	if options == nil || helper == nil {
		return nil, errNoRotation
	}
	return &rotation{options: options, helper: helper}, nil
}

// field returns the nested field of db that is a T or points to one, or nil.
func field[T any](db *pebble.DB, path ...string) *T {
	v := reflect.ValueOf(db).Elem()
	for _, name := range path {
		if v.Kind() != reflect.Struct {
			return nil
		}
		v = reflect.Indirect(v.FieldByName(name))
	}
	if !v.IsValid() || v.Type() != reflect.TypeFor[T]() {
		return nil
	}
	return (*T)(v.Addr().UnsafePointer())
}

// force makes Pebble's next change start a new MANIFEST.
func (m *rotation) force() {
	const manyEdits = 1 << 40
	if m.maxSize == 0 {
		m.maxSize, m.options.MaxManifestFileSize = m.options.MaxManifestFileSize, 1
		m.helper.AddRecord(manyEdits)
	}
}

// restore undoes force. m may be nil.
func (m *rotation) restore() {
	if m != nil && m.maxSize != 0 {
		m.options.MaxManifestFileSize, m.maxSize = m.maxSize, 0
	}
}

// replaceManifest establishes the third condition. Pebble keeps the previous MANIFEST, so it takes
// two new ones.
func (r *run) replaceManifest(ctx context.Context) error {
	const newManifests = 2
	m, err := newRotation(r.DB)
	if err != nil {
		return err
	}
	r.rotation.CompareAndSwap(nil, m)
	r.rotates.Store(true)
	defer r.rotates.Store(false)
	if r.lastOldManifest, err = r.newestManifest(); err != nil {
		return err
	}
	last := r.lastOldManifest
	for range newManifests {
		if err := r.flush(ctx); err != nil {
			return err
		}
		newest, err := r.newestManifest()
		if err != nil {
			return err
		} else if newest == last {
			return errNoRotation
		}
		last = newest
	}
	return nil
}

func (r *run) newestManifest() (newest uint64, err error) {
	names, err := r.FS.List(r.Dir)
	for _, name := range names {
		number, _ := manifestNumber(name)
		newest = max(newest, number)
	}
	return newest, err
}

func manifestNumber(name string) (number uint64, ok bool) {
	digits, ok := strings.CutPrefix(name, storefs.ManifestPrefix)
	if !ok {
		return 0, false
	}
	number, err := strconv.ParseUint(digits, 10, 64)
	return number, err == nil
}
