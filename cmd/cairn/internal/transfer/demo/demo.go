// Package demo generates sample data sets from files that are already on this machine.
package demo

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
)

// ErrUnknownSet is returned by Open for a name that it does not know.
var ErrUnknownSet = errors.New("expected packages, gosource or auto")

// A Set is a data set of string keys.
type Set struct {
	// Description names the data for the user, and Hint suggests commands that read it.
	Description, Hint string
	// Size is the number of records, or 0 if unknown.
	Size int
	// each calls yield for each record, in a stable order.
	each func(yield func(key, value string) error) error
}

var errLimitReached = errors.New("the limit is reached")

// Records returns the first n records as SET commands, or all records if n is 0.
func (s *Set) Records(n int) load.Records {
	return func(yield func([]string) error) error {
		count := 0
		err := s.each(func(key, value string) error {
			if n > 0 && count >= n {
				return errLimitReached
			}
			count++
			return yield([]string{"SET", key, value})
		})
		if errors.Is(err, errLimitReached) {
			return nil
		}
		return err
	}
}

// Open returns the named data set; "auto" selects the first one available.
func Open(ctx context.Context, name string) (*Set, error) {
	switch name {
	case "packages":
		return packages(ctx)
	case "gosource":
		return goSource()
	case "auto":
		if d, err := packages(ctx); err == nil {
			return d, nil
		}
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return goSource()
	}
	return nil, ErrUnknownSet
}

// packages returns Debian's package index. Each key is package:NAME, and its value is the package
// description as apt prints it.
func packages(ctx context.Context) (*Set, error) {
	apt, err := exec.LookPath("apt-cache")
	if err != nil {
		return nil, err
	}
	out, err := exec.CommandContext(ctx, apt, "dumpavail").Output()
	if err != nil {
		return nil, fmt.Errorf("apt-cache dumpavail: %w", err)
	}
	const few = 1000 // fewer means that the package lists were removed
	size := bytes.Count(out, []byte("\nPackage: "))
	if size < few {
		return nil, errors.New("apt-cache lists almost no packages: run apt-get update")
	}
	return &Set{
		Description: "the Debian package index",
		// The first record is not preceded by a newline, so it was not counted.
		Size: size + 1,
		Hint: "Try: GET package:redis-server   STRLEN package:bash\n",
		each: func(yield func(string, string) error) error {
			for stanza := range bytes.SplitSeq(out, []byte("\n\n")) {
				name, ok := strings.CutPrefix(firstLine(stanza), "Package: ")
				if !ok {
					continue
				}
				if err := yield("package:"+name, string(stanza)); err != nil {
					return err
				}
			}
			return nil
		},
	}, nil
}

func firstLine(b []byte) string {
	line, _, _ := bytes.Cut(bytes.TrimSpace(b), []byte("\n"))
	return string(line)
}

// chunkLines is the number of source lines per record. The standard library yields about 60,000
// records.
const chunkLines = 48

// goSource returns the Go standard library's source code in chunks. Each key is go:PATH:FIRST-LINE,
// such as "go:fmt/print.go:97".
func goSource() (*Set, error) {
	out, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("no Go sources: go env GOROOT: %w", err)
	}
	root := filepath.Join(strings.TrimSpace(string(out)), "src")
	if _, err := os.Stat(root); err != nil {
		return nil, fmt.Errorf("no Go sources: %w", err)
	}
	return &Set{
		Description: "the Go standard library's sources",
		Hint:        "Try: GET go:fmt/print.go:1   STRLEN go:net/http/server.go:97\n",
		each: func(yield func(string, string) error) error {
			return filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
				if err != nil || !d.Type().IsRegular() || filepath.Ext(path) != ".go" {
					return err
				}
				name, err := filepath.Rel(root, path)
				if err != nil {
					return err
				}
				return yieldChunks(path, "go:"+filepath.ToSlash(name), yield)
			})
		},
	}, nil
}

// yieldChunks yields a file in chunks of chunkLines lines.
func yieldChunks(path, prefix string, yield func(key, value string) error) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	var piece strings.Builder
	lines, first := 0, 1
	flush := func() error {
		if lines == 0 {
			return nil
		}
		err := yield(fmt.Sprintf("%s:%d", prefix, first), piece.String())
		piece.Reset()
		first, lines = first+lines, 0
		return err
	}
	r := bufio.NewReader(f)
	for {
		line, readErr := r.ReadString('\n')
		if line != "" {
			piece.WriteString(line)
			lines++
		}
		if lines == chunkLines || readErr != nil {
			if err := flush(); err != nil {
				return err
			}
		}
		if readErr != nil {
			// End of file, or a read error, which a demo can ignore.
			return nil
		}
	}
}
