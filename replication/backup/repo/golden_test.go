package repo

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/bucket"
)

// TestGoldenBuckets reads version 1 buckets that a node wrote. The files never change, and every
// future version of this package must read them.
func TestGoldenBuckets(t *testing.T) {
	t.Parallel()
	for kind, sum := range map[string]string{"plain": "001ef57a5c677dd5", "sealed": "5dcb3e0097e76f3a"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			dir, err := filepath.Abs(filepath.Join("testdata", "v1", kind))
			if err != nil {
				t.Fatal(err)
			}
			if got := dirSum(t, dir); got != sum {
				t.Fatalf("testdata/v1/%s has changed: %s", kind, got)
			}
			b, err := bucket.Open("file://"+dir, bucket.Options{})
			if err != nil {
				t.Fatal(err)
			}
			readGolden(t, b)
		})
	}
}

// TestNoPlaintext searches an encrypted bucket for its keys and values.
func TestNoPlaintext(t *testing.T) {
	t.Parallel()
	found := map[string]int{}
	for _, kind := range []string{"plain", "sealed"} {
		err := filepath.WalkDir(filepath.Join("testdata", "v1", kind), func(name string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() {
				return err
			}
			content, err := os.ReadFile(name)
			for _, secret := range []string{"greeting", "hello", "user:1", "Ada", "counter"} {
				if bytes.Contains(content, []byte(secret)) {
					found[kind]++
				}
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	if found["plain"] == 0 || found["sealed"] > 0 {
		t.Errorf("unexpected plaintext counts: %v", found)
	}
}

// dirSum returns a checksum of all names and contents.
func dirSum(t *testing.T, dir string) string {
	hash := sha256.New()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content, err := os.ReadFile(filepath.Join(dir, name))
		fmt.Fprintf(hash, "%s %d %x\n", name, len(content), sha256.Sum256(content))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
}

func readGolden(t *testing.T, b bucket.Bucket) {
	ctx := t.Context()
	opener, err := NewOpener([]string{filepath.Join("testdata", "v1", "key.txt")})
	if err != nil {
		t.Fatal(err)
	}
	l, err := Load(ctx, b)
	if err != nil {
		t.Fatal(err)
	}
	if len(l.Heads) != 3 || len(l.Snapshots) != 1 || len(l.Maps) != 1 || len(l.Moves) != 1 || len(l.Cuts) != 1 || len(l.Kept) != 1 || len(l.Horizons) != 1 || len(l.Unrecognized) != 0 {
		t.Errorf("%+v", l)
	}
	v, err := Verify(ctx, b, l, true, func(int64, int64) {})
	if err != nil || len(v.Problems) > 0 {
		t.Errorf("%+v, %v", v, err)
	}
	cut, err := Plan(l, Target{Cut: "before-flush"})
	if err != nil {
		t.Fatal(err)
	}
	if end := readAll(t, b, opener, &cut.Lines[0]); end != cut.Cut.Lines[0].Offset {
		t.Errorf("the log ends at %d: %+v", end, cut.Lines[0])
	}
	covered := Windows(l)
	latest, err := Plan(l, Target{})
	if err != nil || len(covered.Times) != 1 || !latest.Time.Equal(covered.Times[0].To) {
		t.Fatalf("%v: %+v, %v", covered, latest, err)
	}
	if end := readAll(t, b, opener, &latest.Lines[0]); end != latest.Lines[0].Limit.Offset {
		t.Errorf("the log ends at %d: %+v", end, latest.Lines[0])
	}
	readFiles(t, b, opener, latest.Lines[0].Snapshot)
}

// readAll reads a plan's log record by record, and returns where it ends.
func readAll(t *testing.T, b bucket.Bucket, o *Opener, line *RestoreLine) uint64 {
	t.Helper()
	chain := OpenLog(t.Context(), b, o, line.Log)
	defer chain.Close()
	at := line.Snapshot.Start
	for {
		part, records, err := chain.Next(at)
		if errors.Is(err, io.EOF) {
			return at
		}
		if err != nil {
			t.Fatal(err)
		}
		raw, err := io.ReadAll(records)
		if err != nil {
			t.Fatal(err)
		}
		for at < part.To {
			v, size, ok, err := log.DecodeRecord(raw, at, nil)
			if err != nil || !ok {
				t.Fatalf("at %d: %v, %v", at, ok, err)
			}
			at, raw = v.End, raw[size:]
		}
	}
}

// readFiles compares the files' contents with the checksums in their objects' names.
func readFiles(t *testing.T, b bucket.Bucket, opener *Opener, ref SnapshotRef) {
	s, err := Get[Snapshot](t.Context(), b, ref.Name())
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range s.Files {
		object, err := read(t.Context(), b, f.Key)
		if err != nil {
			t.Fatal(err)
		}
		var content io.Reader = bytes.NewReader(object)
		if len(s.Encrypted) > 0 {
			if content, err = opener.Open(content); err != nil {
				t.Fatal(err)
			}
		}
		hash := sha256.New()
		n, err := io.Copy(hash, content)
		want, _, _ := ParseDataKey(f.Key)
		if err != nil || n != f.Size || !bytes.Equal(hash.Sum(nil)[:16], want[:]) {
			t.Errorf("%s: %d bytes, %v", f.Name, n, err)
		}
	}
}
