package load

import (
	"context"
	"io"
	"os"
)

// Interruptible returns a reader of in that fails when ctx ends, even if in is an idle pipe or
// terminal. A blocked read of in is then abandoned.
func Interruptible(ctx context.Context, in io.Reader) io.Reader {
	f, isFile := in.(*os.File)
	if !isFile || restOfFile(f) != nil {
		return in
	}
	if enlargePipe(f); ctx.Done() == nil {
		return in
	}
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { w.CloseWithError(context.Cause(ctx)) })
	go func() {
		_, err := io.Copy(w, f)
		w.CloseWithError(err)
	}()
	return r
}
