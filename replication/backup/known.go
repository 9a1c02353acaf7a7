package backup

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	iofs "io/fs"
	"reflect"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// knownFiles tracks which of the store's files are in the bucket. Store files are immutable, so
// name, size, modification time and inode identify their content. DIR/backup/known has one line per
// file, "<CRC-32C of the rest, 8 hex digits> <JSON>". Each snapshot replaces it, and appends to
// known.new in the meantime. Losing a line only causes a file to be uploaded again.
type knownFiles struct {
	f   *stateDir
	mu  sync.Mutex
	out vfs.File
	// byFile indexes the uploaded files by identity, and bySum by content hash.
	byFile map[fileID]knownFile
	bySum  map[string]knownFile
}

// fileID identifies a file's content.
type fileID struct {
	Name  string `json:"name"`
	Size  int64  `json:"size"`
	Time  int64  `json:"time"`
	Inode uint64 `json:"inode"`
}

// knownFile is an uploaded file.
type knownFile struct {
	fileID
	Key    string `json:"key"`
	Stored int64  `json:"stored"`
	CRC    uint32 `json:"crc"`
	For    string `json:"for"` // the bucket and the recipients
	Sent   int64  `json:"sent"`
	// Verified is false for a file that an earlier release uploaded, which may be corrupt.
	Verified bool `json:"verified,omitempty"`
	// Checked is when the object was last read back, and Modified is its time in the bucket's
	// listing. Either may be 0.
	Checked  int64 `json:"checked,omitempty"`
	Modified int64 `json:"modified,omitempty"`
}

func (k *knownFile) lastCheck() int64 { return max(k.Sent, k.Checked) }

func (k *knownFile) file(name string) repo.File {
	return repo.File{Name: name, Size: k.Size, Key: k.Key, Stored: k.Stored, CRC: k.CRC}
}

func idOf(name string, info vfs.FileInfo) fileID {
	return fileID{Name: name, Size: info.Size(), Time: info.ModTime().UnixNano(), Inode: statField(info.Sys(), "Ino")}
}

// statField returns a numeric field of a Unix stat structure, or 0 on other systems.
func statField(sys any, name string) uint64 {
	v := reflect.ValueOf(sys)
	if v.Kind() == reflect.Pointer {
		v = v.Elem()
	}
	if v.Kind() != reflect.Struct {
		return 0
	}
	if field := v.FieldByName(name); field.IsValid() && field.CanUint() {
		return field.Uint()
	}
	return 0
}

const knownTempName = knownName + ".new"

// loadKnown reads the list of files that earlier snapshots uploaded, and starts a new list.
func (f *stateDir) loadKnown() (*knownFiles, error) {
	k := &knownFiles{f: f, byFile: map[fileID]knownFile{}, bySum: map[string]knownFile{}}
	for _, name := range []string{knownName, knownTempName} {
		if err := k.read(name); err != nil {
			return nil, err
		}
	}
	// An interrupted run may have added entries to the new list. Save them in the main list, so
	// that they are kept until this run ends.
	old := make([]knownFile, 0, len(k.byFile))
	for _, e := range k.byFile {
		old = append(old, e)
	}
	if err := f.writeKnown(old); err != nil {
		return nil, err
	}
	var err error
	k.out, err = f.fs.Create(f.path(knownTempName), vfs.WriteCategoryUnspecified)
	return k, err
}

func (k *knownFiles) read(name string) error {
	file, err := k.f.fs.Open(k.f.path(name))
	if errors.Is(err, iofs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer file.Close()
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		sum, text, _ := strings.Cut(lines.Text(), " ")
		var e knownFile
		if sum == checksum(text) && json.Unmarshal([]byte(text), &e) == nil {
			k.add(e)
		}
	}
	return nil // unreadable lines are treated as absent
}

func (k *knownFiles) add(e knownFile) {
	k.byFile[e.fileID] = e
	if sum, _, err := repo.ParseDataKey(e.Key); err == nil {
		k.bySum[string(sum[:])] = e
	}
}

// record adds an uploaded file.
func (k *knownFiles) record(e knownFile) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.add(e)
	_, err := k.out.Write(lineOf(&e))
	return err
}

// find returns the object that holds a file's content, provided that usable accepts it.
func (k *knownFiles) find(id fileID, usable func(*knownFile) bool) (knownFile, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e, ok := k.byFile[id]
	return e, ok && usable(&e)
}

// findSum is like find, but looks up a content hash.
func (k *knownFiles) findSum(sum []byte, usable func(*knownFile) bool) (knownFile, bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	e, ok := k.bySum[string(sum)]
	return e, ok && usable(&e)
}

// objects returns the entries that usable accepts, by the names of their objects.
func (k *knownFiles) objects(usable func(*knownFile) bool) map[string]knownFile {
	all := map[string]knownFile{}
	k.update(func(e *knownFile) bool {
		if usable(e) {
			all[e.Key] = *e
		}
		return true
	})
	return all
}

// update calls fn, which may change its argument, at least once for each entry.
func (k *knownFiles) update(fn func(*knownFile) (keep bool)) {
	k.mu.Lock()
	defer k.mu.Unlock()
	updateIndex(k.byFile, fn)
	updateIndex(k.bySum, fn)
}

func updateIndex[K comparable](index map[K]knownFile, fn func(*knownFile) (keep bool)) {
	for key, e := range index {
		if fn(&e) {
			index[key] = e
		} else {
			delete(index, key)
		}
	}
}

// close ends the run. If used is not nil, the run was complete and used replaces the list.
func (k *knownFiles) close(used []knownFile) error {
	err := k.out.Close()
	if used == nil {
		return err
	}
	err = errors.Join(err, k.f.writeKnown(used))
	if rmErr := k.f.fs.Remove(k.f.path(knownTempName)); err == nil {
		err = rmErr
	}
	return err
}

func (f *stateDir) writeKnown(list []knownFile) error {
	var b strings.Builder
	for i := range list {
		b.Write(lineOf(&list[i]))
	}
	return f.write(knownName, b.String())
}

func lineOf(e *knownFile) []byte {
	text, _ := json.Marshal(e) // cannot fail: only numbers and strings
	return fmt.Appendf(nil, "%s %s\n", checksum(string(text)), text)
}

func checksum(text string) string {
	return fmt.Sprintf("%08x", crc32.Checksum([]byte(text), castagnoli))
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// forgetKnown makes the next snapshot upload all files again.
func (f *stateDir) forgetKnown() error {
	err := f.fs.Remove(f.path(knownTempName))
	if errors.Is(err, iofs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, f.write(knownName, ""))
}
