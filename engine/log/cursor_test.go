package log

import (
	"errors"
	"io"
	"testing"
)

func TestIdleReadersCloseFinishedSegment(t *testing.T) {
	t.Parallel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := Open(t.TempDir(), Options{})
	check(err)
	defer func() { check(l.Close()) }()
	_, err = l.Append(KindBatch, nil, []byte("value"))
	check(errors.Join(err, l.Sync()))
	cursor, err := l.Read(0)
	check(err)
	raw, err := l.ReadRaw(0)
	check(err)
	readAll := func() {
		t.Helper()
		_, err := io.ReadAll(raw)
		for err == nil {
			_, err = cursor.Next()
		}
		if !errors.Is(err, io.EOF) {
			t.Fatal(err)
		}
	}
	readAll()
	check(errors.Join(l.Seal(l.Segments()[0]), l.Sync()))
	readAll()
	if cursor.in != nil || raw.file != nil {
		t.Errorf("the finished segment is still open: cursor %t, raw reader %t", cursor.in != nil, raw.file != nil)
	}
	check(errors.Join(cursor.Close(), raw.Close()))
}
