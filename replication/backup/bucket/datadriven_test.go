package bucket_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/replication/backup/bucket"
	"github.com/cairndb/cairn/replication/backup/buckettest"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestMain(m *testing.M) {
	buckettest.Credentials()
	os.Exit(m.Run())
}

// backends lists the kinds of storage on which each script runs.
var backends = map[string]func(*testing.T) string{
	"dir":    func(t *testing.T) string { return "file://" + t.TempDir() },
	"fake":   func(t *testing.T) string { return buckettest.StartFake(t) },
	"server": func(t *testing.T) string { return buckettest.StartServer(t, "").URL() },
}

func open(t *testing.T, url string, o bucket.Options) bucket.Bucket {
	t.Helper()
	b, err := bucket.Open(url, bucket.WithShortBackoff(o))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestDataDriven runs each script in testdata on each kind of storage, and expects identical
// results.
func TestDataDriven(t *testing.T) {
	t.Parallel()
	for name, start := range backends {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
				b := open(t, start(t), bucket.Options{RetryTimeout: -1})
				datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return runCommand(t, b, d) })
			})
		})
	}
}

func runCommand(t *testing.T, b bucket.Bucket, d *datadriven.TestData) string {
	ctx := t.Context()
	var out strings.Builder
	switch d.Cmd {
	case "put": // one name and text per line
		for line := range strings.SplitSeq(d.Input, "\n") {
			name, text, _ := strings.Cut(line, " ")
			at, err := b.Put(ctx, name, strings.NewReader(text), int64(len(text)))
			if since := time.Since(at); err == nil && (since < -2*time.Second || since > time.Minute) {
				fmt.Fprintf(&out, "%s is %v old\n", name, since)
			}
			out.WriteString(failure(name, err))
		}
	case "get":
		from, n := int64(0), int64(-1)
		d.MaybeScanArgs(t, "from", &from)
		d.MaybeScanArgs(t, "n", &n)
		for name := range strings.SplitSeq(d.Input, "\n") {
			data, err := read(ctx, b, name, from, n)
			if err != nil {
				out.WriteString(failure(name, err))
				continue
			}
			fmt.Fprintf(&out, "%s %q\n", name, data)
		}
	case "list":
		var prefix, after string
		d.MaybeScanArgs(t, "prefix", &prefix)
		d.MaybeScanArgs(t, "after", &after)
		err := b.List(ctx, prefix, after, func(o bucket.Object) error {
			fmt.Fprintf(&out, "%s %d\n", o.Name, o.Size)
			return nil
		})
		out.WriteString(failure("list", err))
	case "delete":
		out.WriteString(failure("delete", b.Delete(ctx, strings.Split(d.Input, "\n")...)))
	default:
		t.Fatalf("unknown command %s", d.Cmd)
	}
	return out.String()
}

func read(ctx context.Context, b bucket.Bucket, name string, from, n int64) ([]byte, error) {
	r, err := b.Get(ctx, name, from, n)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

// failure formats an error as the package error that it wraps, which is the same for all storage.
func failure(op string, err error) string {
	if err == nil {
		return ""
	}
	for _, kind := range []error{bucket.ErrNotFound, bucket.ErrNoBucket, bucket.ErrDenied, bucket.ErrFull} {
		if errors.Is(err, kind) {
			return fmt.Sprintf("%s: %v\n", op, kind)
		}
	}
	return fmt.Sprintf("%s: %v\n", op, err)
}

// TestLargeObjects reads multipart objects in full and in ranges that span parts, and tests sizes
// around the part size.
func TestLargeObjects(t *testing.T) {
	t.Parallel()
	seeds.SkipSequential(t) // TestServerKilled and TestLostResponses send parts concurrently
	const part = 16 << 20
	sizes := soak.Size([]int{0, part, part + 1}, []int{0, part - 1, part, part + 1, 2*part + 12345})
	for name, start := range backends {
		t.Run(name, func(t *testing.T) {
			testnode.Parallel(t)
			b := open(t, start(t), bucket.Options{RetryTimeout: -1})
			for _, size := range sizes {
				data := pattern(size)
				// A plain io.Reader, like an encrypting reader.
				if _, err := b.Put(t.Context(), "big", io.MultiReader(bytes.NewReader(data)), int64(size)); err != nil {
					t.Fatal(err)
				}
				got, err := read(t.Context(), b, "big", 0, -1)
				if err != nil || !bytes.Equal(got, data) {
					t.Fatalf("size %d: got %d bytes, %v", size, len(got), err)
				}
				if size < part {
					continue
				}
				got, err = read(t.Context(), b, "big", part-10, 20)
				if err != nil || !bytes.Equal(got, data[part-10:min(part+10, size)]) {
					t.Fatalf("size %d, range read: got %d bytes, %v", size, len(got), err)
				}
			}
			for _, wrong := range []int64{part + 1, part + 3} {
				_, err := b.Put(t.Context(), "wrong", bytes.NewReader(pattern(part+2)), wrong)
				if err == nil {
					t.Errorf("Put accepted %d bytes with a declared size of %d", part+2, wrong)
				}
			}
			if _, err := read(t.Context(), b, "wrong", 0, 1); !errors.Is(err, bucket.ErrNotFound) {
				t.Errorf("object with a wrong declared size: got %v, want ErrNotFound", err)
			}
		})
	}
}

// pattern returns data that differs by position.
func pattern(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // never fails
	return b
}
