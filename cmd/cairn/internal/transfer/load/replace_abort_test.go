package load

import (
	"errors"
	"io"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

func TestIncompleteValueReplacesNothing(t *testing.T) {
	testnode.Parallel(t)
	target := testnode.StartCairn(t)
	run(t, target, "SET k old")
	l, err := New(t.Context(), wire.Endpoint{Addr: target.Addr()})
	if err != nil {
		t.Fatal(err)
	}
	_, _, err = l.Load(func(yield func([]string) error) error {
		return replaceKey("k", yield, func() error {
			return errors.Join(yield([]string{"DEL", "k"}), yield([]string{"RPUSH", "k", "first"}), io.ErrUnexpectedEOF)
		})
	}, func(int64) {})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v, want %v", err, io.ErrUnexpectedEOF)
	}
	expect(t, target, "GET k", `$"old"`)
}
