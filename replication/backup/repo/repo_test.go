package repo

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"filippo.io/age"

	"github.com/cairndb/cairn/engine/log"
	"github.com/cairndb/cairn/replication/backup/buckettest"
)

// id pads a prefix to a 40-digit ID.
func id(s string) string { return s + strings.Repeat("0", idDigits-len(s)) }

func examples() []Object {
	terms := Terms{{ID: id("a"), Start: 0}, {ID: id("b"), Start: 150}}
	key := DataKey(sha256.Sum256([]byte("x")), "01234567")
	return []Object{
		&Identity{Cluster: id("c")},
		&Snapshot{
			Line: id("1"), Node: id("d"), Cairn: "1.0", Run: "89abcdef", Start: Start{100, 7}, Until: 200, Terms: terms,
			WallUntil: 1_700_000_000_000, Files: []File{{Name: "000001.sst", Size: 1, Key: key, Stored: 1, CRC: 5}}, Keys: 3, Bytes: 1,
		},
		&Head{Line: id("1"), Node: id("d"), Position: Position{terms, 150}, Wall: 5, Slots: "0-16383", Holes: []Hole{{1, 2, 3, "the bucket was away"}}},
		&Map{Generation: 1, Table: 2, Wall: 3, Slots: map[string]string{id("1"): "0-16383"}},
		&Moves{Line: id("1"), Node: id("d"), Wall: 9, Open: []OpenSlot{{Slot: 1, Line: id("2"), Since: 4}}},
		&Cut{Title: "before-deploy", Wall: 10, Exact: true, Lines: []CutLine{{Line: id("1"), Position: Position{terms, 160}, Slots: "0-16383"}}},
		&Kept{Title: "before-deploy", Wall: 10},
		&Horizon{Wall: 2},
	}
}

func TestObjects(t *testing.T) {
	t.Parallel()
	ctx, b := context.Background(), buckettest.NewMemory(func() time.Time { return time.Time{} })
	for _, o := range examples() {
		if err := Put(ctx, b, o); err != nil {
			t.Fatalf("%T: %v", o, err)
		}
	}
	piece := Piece{Line: id("1"), Term: id("a"), From: 0, To: 150, Since: 70, Wall: 77, Size: 3, CRC: 0xabcdef01}
	if _, err := b.Put(ctx, piece.Name(), strings.NewReader("abc"), 3); err != nil {
		t.Fatal(err)
	}
	l, err := Load(ctx, b)
	if err != nil {
		t.Fatal(err)
	}
	want := examples()
	for _, o := range want {
		_ = o.prepare()
	}
	snapshot := want[1].(*Snapshot)
	got := []any{l.Heads, l.Maps, l.Moves, l.Cuts, l.Kept, l.Horizons, l.Snapshots, l.Pieces, len(l.Problems) + len(l.Unrecognized)}
	if !reflect.DeepEqual(got, []any{
		[]*Head{want[2].(*Head)}, []*Map{want[3].(*Map)}, []*Moves{want[4].(*Moves)}, []*Cut{want[5].(*Cut)}, []*Kept{want[6].(*Kept)}, []*Horizon{want[7].(*Horizon)},
		[]ListedSnapshot{{snapshot.Ref(), time.Time{}}}, []ListedPiece{{piece, time.Time{}, 3}}, 0,
	}) {
		t.Errorf("%+v", l)
	}
	manifest, err := Get[Snapshot](ctx, b, l.Snapshots[0].Name())
	if err != nil || !reflect.DeepEqual(manifest, snapshot) {
		t.Errorf("%+v, %v", manifest, err)
	}
	if start := manifest.LogStart(); !reflect.DeepEqual(start, log.Start{Offset: 100, Link: 7, Terms: []log.Term{{ID: id("a")}}}) {
		t.Errorf("unexpected log start %+v", start)
	}
}

// TestFlippedBits checks that an object with any flipped bit is never accepted as the original.
func TestFlippedBits(t *testing.T) {
	t.Parallel()
	ctx, b := context.Background(), buckettest.NewMemory(nil)
	o := examples()[2]
	if err := Put(ctx, b, o); err != nil {
		t.Fatal(err)
	}
	var good []byte
	b.Change(o.Name(), func(text []byte) []byte { good = text; return text })
	for i := range good[:len(good)-1] {
		bad := slices.Clone(good)
		bad[i] ^= 1
		b.Change(o.Name(), func([]byte) []byte { return bad })
		got, err := Get[Head](ctx, b, o.Name())
		if err == nil && !reflect.DeepEqual(got, o) || err != nil && !errors.Is(err, ErrCorrupt) {
			t.Fatalf("byte %d: %+v, %v", i, got, err)
		}
	}
}

// Releases before 1.0.0-rc.1 accept versions up to 3, and that release accepts 4.
func TestOnlyReleasesWithNumberedHeadsRestore(t *testing.T) {
	t.Parallel()
	b := tenDays(t)
	manifest, err := read(t.Context(), b, mustLoad(t, b).Snapshots[0].Name())
	if err != nil || !bytes.HasPrefix(manifest, []byte(`{"version":4,`)) {
		t.Errorf("got the manifest %.20s, %v, want version 4", manifest, err)
	}
	if got := new(Index).encode()[8]; got != 4 {
		t.Errorf("got the log version %d, want 4", got)
	}
}

func TestVersions(t *testing.T) {
	t.Parallel()
	ctx, b := context.Background(), buckettest.NewMemory(nil)
	if _, err := Load(ctx, b); !errors.Is(err, ErrNoBackups) {
		t.Error(err)
	}
	for text, want := range map[string]error{
		`{"format":"cairn backup","version":2,"cluster":"` + id("c") + `"}`:           ErrVersion,
		`{"format":"cairn backup","version":1,"new":[],"cluster":"` + id("c") + `"}`:  nil,
		`{"format":"another program","version":1,"cluster":"` + id("c") + `"}`:        ErrCorrupt,
		`{"format":"cairn backup","version":1,"cluster":"` + id("c") + `","crc":"0"}`: nil,
		`something else`: ErrCorrupt,
	} {
		b.Change(IdentityName, func([]byte) []byte { return []byte(text) })
		if _, err := Load(ctx, b); !errors.Is(err, want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestCutNames(t *testing.T) {
	t.Parallel()
	for name, ok := range map[string]bool{
		"before-deploy": true, "v1.2_x": true, "": false, "a/b": false, "a b": false, "ä": false, strings.Repeat("x", 100): true, strings.Repeat("x", 101): false,
	} {
		if err := CheckName(name); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}

func keyPair(t testing.TB) (public, file string) {
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "key.txt")
	if err := os.WriteFile(file, []byte("# a comment\n"+identity.String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return identity.Recipient().String(), file
}

func TestSeal(t *testing.T) {
	t.Parallel()
	public, file := keyPair(t)
	second, _ := keyPair(t)
	opener, err := NewOpener([]string{file})
	if err != nil {
		t.Fatal(err)
	}
	for _, recipients := range [][]string{{public}, {second, public}, {Plain}} {
		s, err := NewSealer(recipients)
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range []int{0, 1, sealChunk - 1, sealChunk, sealChunk + 1, 5*sealChunk + 7} {
			content := bytes.Repeat([]byte("0123456789abcdefg"), n/17+1)[:n]
			x := s.Seal(bytes.NewReader(content))
			for range 2 {
				sealed, err := io.ReadAll(x)
				if err != nil || int64(len(sealed)) != s.SealedSize(int64(n)) || x.CRC() != crc32.Checksum(sealed, castagnoli) {
					t.Fatalf("%d bytes were sealed to %d, want %d: %v", n, len(sealed), s.SealedSize(int64(n)), err)
				}
				if got := opened(t, opener, sealed, recipients[0] != Plain); !bytes.Equal(got, content) {
					t.Fatalf("%d bytes round-trip as %d different bytes", n, len(got))
				}
				if _, err := x.(io.Seeker).Seek(0, io.SeekStart); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if _, ok := (&Sealer{}).Seal(io.LimitReader(nil, 0)).(io.Seeker); ok {
		t.Error("the sealed reader is seekable although its source is not")
	}
}

// TestSealWithAnyReadSize checks that sealing works with any read sizes on either side.
func TestSealWithAnyReadSize(t *testing.T) {
	t.Parallel()
	public, file := keyPair(t)
	opener, err1 := NewOpener([]string{file})
	s, err2 := NewSealer([]string{public})
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	content := bytes.Repeat([]byte("0123456789abcdefg"), 2*sealChunk/17+1)
	for name, source := range map[string]func(io.Reader) io.Reader{
		"whole": func(r io.Reader) io.Reader { return r }, "halves": iotest.HalfReader, "EOF with the last bytes": iotest.DataErrReader,
	} {
		for _, size := range []int{17, sealChunk - 1, sealChunk + sealOverhead, 4 * sealChunk} {
			var sealed bytes.Buffer
			x := s.Seal(source(bytes.NewReader(content)))
			if _, err := io.CopyBuffer(struct{ io.Writer }{&sealed}, x, make([]byte, size)); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(opened(t, opener, sealed.Bytes(), true), content) || x.CRC() != crc32.Checksum(sealed.Bytes(), castagnoli) {
				t.Errorf("%s, read %d bytes at a time: the content differs", name, size)
			}
		}
	}
	broken := errors.New("broken")
	if _, err := io.ReadAll(s.Seal(io.MultiReader(bytes.NewReader(content), iotest.ErrReader(broken)))); !errors.Is(err, broken) {
		t.Errorf("failing source: got %v, want its error", err)
	}
}

func opened(t *testing.T, o *Opener, sealed []byte, encrypted bool) []byte {
	if !encrypted {
		return sealed
	}
	r, err := o.Open(bytes.NewReader(sealed))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	at, n, err := o.OpenAt(bytes.NewReader(sealed), int64(len(sealed)))
	if err != nil || n != int64(len(content)) {
		t.Fatal(n, err)
	}
	if n > 10 {
		part := make([]byte, 5)
		if _, err := at.ReadAt(part, n-7); err != nil || !bytes.Equal(part, content[n-7:n-2]) {
			t.Fatalf("%q, %v", part, err)
		}
	}
	return content
}

func TestRecipients(t *testing.T) {
	t.Parallel()
	public, _ := keyPair(t)
	_, other := keyPair(t)
	secret, _ := age.GenerateX25519Identity()
	for _, recipients := range [][]string{nil, {""}, {Plain, public}, {"nonsense"}, {secret.String()}} {
		_, err := NewSealer(recipients)
		if err == nil || strings.Contains(err.Error(), secret.String()) {
			t.Errorf("%v: %v", recipients, err)
		}
	}
	s, err := NewSealer([]string{public, " " + public})
	if err != nil || !slices.Equal(s.Recipients(), []string{public}) {
		t.Fatal(s, err)
	}
	sealed, _ := io.ReadAll(s.Seal(strings.NewReader("x")))
	wrong, err := NewOpener([]string{other})
	if err != nil {
		t.Fatal(err)
	}
	for _, o := range []*Opener{nil, wrong} {
		if _, err := o.Open(bytes.NewReader(sealed)); !errors.Is(err, ErrNoKey) {
			t.Error(err)
		}
	}
}

func init() { time.Local = time.UTC } // for messages with times
