package lua

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// FuzzRun checks that any program ends with a result or a Lua error.
func FuzzRun(f *testing.F) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil {
		f.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		for s := range strings.SplitSeq(string(text), "\n\n") {
			program, _, _ := strings.Cut(s, "----\n")
			f.Add(program)
		}
	}
	f.Fuzz(func(t *testing.T, program string) {
		p, err := Compile([]byte(program), "user_script")
		if err != nil {
			return
		}
		var out strings.Builder
		vm := newTestVM(&out, Limits{Bytes: 8 << 20})
		ctx, cancel := context.WithTimeout(context.Background(), 20*time.Millisecond)
		defer cancel()
		_, err = vm.Run(ctx, p)
		if luaErr := (*Error)(nil); err != nil && !errors.As(err, &luaErr) && !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
	})
}
