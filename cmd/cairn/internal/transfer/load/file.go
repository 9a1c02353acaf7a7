package load

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/export/record"
	"github.com/cairndb/cairn/server/resp"
)

// Limits of one command, which keep a malformed file from exhausting memory.
const (
	MaxArgument  = 512 << 20     // bytes: Redis's proto-max-bulk-len
	maxArguments = math.MaxInt32 // as in Redis
	maxHeader    = 32            // bytes in a RESP length line
)

// commandReader reads commands in RESP, as in an append-only file, or inline, one per line. Lines
// that start with '#' are comments; these include Redis's timestamp annotations.
type commandReader struct {
	name    string // file name
	in      *bufio.Reader
	offset  int64 // offset of the next byte
	start   int64 // offset of the last command read
	line    int   // number of the last line, while all commands are inline
	sawRESP bool  // a RESP command has been read
	logged  bool  // the first command was SELECT in RESP, as in a server's log
	left    *LeftOut
}

// each implements Records for the file's commands. Read errors include the position.
func (r *commandReader) each(yield func([]string) error) error {
	if r.left != nil {
		r.left.position = func() string { return r.name + ", " + r.location() }
	}
	for first := true; ; first = false {
		args, err := r.next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF) && r.left != nil && r.left.mayBeTruncated:
			r.left.fail("truncated commands at the end of the last file, which Redis also drops", "")
			return nil
		case errors.Is(err, io.ErrUnexpectedEOF):
			return fmt.Errorf("%s ends in the middle of the command that begins at byte %d", r.name, r.start)
		case err != nil:
			return fmt.Errorf("%s, %s: %w", r.name, r.location(), err)
		}
		if r.left != nil && r.left.replay && strings.EqualFold(args[0], "FUNCTION") {
			args = idempotentFunction(args)
		}
		r.logged = r.logged || first && r.sawRESP && args[0] == "SELECT"
		if r.left != nil && r.sawRESP && (r.logged || r.left.replay) {
			if err := r.left.checkReplayable(args); err != nil {
				return fmt.Errorf("%s, %s: %w", r.name, r.location(), err)
			}
		}
		if err := yield(args); err != nil {
			return err
		}
	}
}

// location returns the position of the last command: a line number if the file has only inline
// commands so far, and otherwise a byte offset.
func (r *commandReader) location() string {
	if r.sawRESP {
		return fmt.Sprintf("byte %d", r.start)
	}
	return fmt.Sprintf("line %d", r.line)
}

// next returns the next command. It returns io.EOF at the end of the file, and io.ErrUnexpectedEOF
// if the file ends in the middle of a command.
func (r *commandReader) next() ([]string, error) {
	for {
		r.start = r.offset
		first, err := r.in.Peek(1)
		if err != nil {
			return nil, err
		}
		var args []string
		if first[0] == '*' {
			r.sawRESP = true
			args, err = r.request()
		} else {
			args, err = r.inline()
		}
		if err != nil || len(args) > 0 {
			return args, err
		}
	}
}

// inline reads an inline command. The last line of the file needs no line ending.
func (r *commandReader) inline() ([]string, error) {
	line, err := r.readLine(MaxArgument)
	if err != nil && !(errors.Is(err, io.ErrUnexpectedEOF) && len(line) > 0) {
		return nil, err
	}
	r.line++
	line = bytes.TrimSpace(line)
	if bytes.IndexByte(line, '\r') >= 0 { // with CR line endings, a comment would hide the rest
		return nil, errors.New("the line contains carriage returns: save the file with Unix or Windows line endings")
	}
	if bytes.IndexByte(line, 0) >= 0 { // the rest of the line would be dropped
		return nil, errors.New("found NUL bytes: the file is corrupt or is not a list of commands")
	}
	if len(line) == 0 || line[0] == '#' {
		return nil, nil
	}
	words, ok := resp.SplitArgs(line)
	if !ok {
		return nil, errors.New("unbalanced quotes")
	}
	args := make([]string, len(words))
	for i, w := range words {
		args[i] = string(w)
	}
	return args, nil
}

// request reads a RESP command: "*<arguments>", then "$<length>" and the bytes of each argument.
func (r *commandReader) request() ([]string, error) {
	n, err := r.header('*', maxArguments)
	if err != nil {
		return nil, err
	}
	args := make([]string, 0, min(n, 64))
	for range n {
		size, err := r.header('$', MaxArgument)
		if err != nil {
			return nil, err
		}
		if p, _ := r.in.Peek(min(size+2, r.in.Buffered())); len(p) == size+2 && string(p[size:]) == "\r\n" {
			args = append(args, string(p[:size]))
			r.offset += int64(len(p))
			_, _ = r.in.Discard(len(p))
			continue
		}
		var arg strings.Builder
		// arg grows as bytes arrive, because the declared size is not trusted.
		copied, err := io.CopyN(&arg, r.in, int64(size))
		r.offset += copied
		if err != nil {
			return nil, unexpected(err)
		}
		end, err := r.readLine(2)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, err
		}
		if err != nil || len(trimLineEnd(end)) > 0 {
			return nil, fmt.Errorf("an argument is longer than the %d bytes that its header declares", size)
		}
		args = append(args, arg.String())
	}
	return args, nil
}

// header reads a line with the type byte sign and a number from 0 to limit.
func (r *commandReader) header(sign byte, limit int) (int, error) {
	line, err := r.readLine(maxHeader)
	if err != nil {
		return 0, err
	}
	line = trimLineEnd(line)
	if len(line) == 0 || line[0] != sign {
		return 0, fmt.Errorf("expected %c and a length, got %q", sign, line)
	}
	n, ok := resp.ParseInt(line[1:])
	if !ok || n < 0 || n > int64(limit) {
		return 0, fmt.Errorf("%q is not a valid length; the maximum is %d", line, limit)
	}
	return int(n), nil
}

// readLine reads through the next newline. At the end of the file it returns the remaining bytes
// and io.ErrUnexpectedEOF. The line is valid until the next read.
func (r *commandReader) readLine(limit int) ([]byte, error) {
	var line []byte
	for {
		part, err := r.in.ReadSlice('\n')
		r.offset += int64(len(part))
		if line == nil && err == nil && len(part) <= limit {
			return part, nil
		}
		line = append(line, part...)
		switch {
		case len(line) > limit && err != io.EOF:
			return nil, fmt.Errorf("line too long: %q", line[:min(len(line), maxHeader)])
		case err == nil:
			return line, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return line, unexpected(err)
		}
	}
}

// trimLineEnd is equivalent to bytes.TrimRight(line, "\r\n"), which would account for a third of
// the parsing time.
func trimLineEnd(line []byte) []byte {
	for n := len(line); n > 0 && (line[n-1] == '\n' || line[n-1] == '\r'); n-- {
		line = line[:n-1]
	}
	return line
}

func unexpected(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// OpenFile opens a file of commands, an RDB file, JSON Lines, CSV, or the files that the manifest
// of an append-only directory lists.
func OpenFile(path string, left *LeftOut) (Records, error) {
	records, err := openParts(path, left)
	if err != nil {
		return nil, err
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() && !info.Mode().IsRegular() || dataset.Ext(path) == ".rdb" {
		return confine(records, nil, left), nil
	}
	return confine(records, func() Records { return reread(path, left) }, left), nil
}

// errNoCommands ends a further reading of an export.
var errNoCommands = errors.New("the file has no commands")

// reread returns another reading of a file of commands, which does not count in left.
func reread(path string, left *LeftOut) Records {
	return func(yield func([]string) error) error {
		again := &LeftOut{Commands: left.Commands, Encoding: left.Encoding, Chunks: true, Loss: left.Loss, now: left.now}
		records, err := openParts(path, again)
		if err != nil {
			return err
		}
		return records(func(args []string) error {
			if again.Export {
				return errNoCommands
			}
			if left.interrupted != nil && left.interrupted() != nil {
				return left.interrupted()
			}
			return yield(args)
		})
	}
}

func openParts(path string, left *LeftOut) (Records, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		if path, err = findManifest(path); err != nil {
			return nil, err
		}
	}
	names := []string{path}
	if strings.HasSuffix(path, ".manifest") {
		if names, err = readManifest(path); err != nil {
			return nil, err
		}
	}
	var files []Records
	for _, name := range names {
		f, err := os.Open(name) // stays open until the process exits
		if err != nil {
			return nil, err
		}
		each, err := openRecords(name, f, left)
		if errors.Is(err, record.ErrNoHeader) && dataset.Ext(name) == ".rdb" {
			err = notRDBError(name, info.Size())
		}
		if err != nil {
			return nil, err
		}
		files = append(files, each)
	}
	if dataset.Ext(path) == ".rdb" && !left.Snapshot {
		return nil, notRDBError(path, info.Size())
	}
	multiPart := strings.HasSuffix(path, ".manifest")
	left.replay = multiPart || dataset.Ext(path) == ".aof"
	return func(yield func([]string) error) error {
		for i, each := range files {
			left.mayBeTruncated = multiPart && i == len(files)-1
			if i > 0 {
				if err := yield([]string{awaitRecord}); err != nil {
					return fmt.Errorf("%s: %w", names[i-1], err)
				}
			}
			if err := each(yield); err != nil {
				return err
			}
		}
		return nil
	}, nil
}

// IsInput reports whether a path is a file, or a directory with an append-only manifest.
func IsInput(path string) bool {
	info, err := os.Stat(path)
	if err == nil && info.IsDir() {
		_, err = findManifest(path)
	}
	return err == nil
}

// notRDBError returns the error for a .rdb file without an RDB header. Such a file is rejected
// because its values would be parsed as commands.
func notRDBError(path string, size int64) error {
	if size == 0 {
		return fmt.Errorf("%s is empty, so it is not a valid RDB file", path)
	}
	return fmt.Errorf("%s has no RDB header, so it is corrupt", path)
}

// StandardInputName stands for standard input in messages.
const StandardInputName = "the input"

// StandardInput returns the records of standard input. Nothing is read until they are iterated.
func StandardInput(ctx context.Context, left *LeftOut) Records {
	return func(yield func([]string) error) error {
		return openPipe(StandardInputName, Interruptible(ctx, os.Stdin), left)(yield)
	}
}

func openPipe(name string, in io.Reader, left *LeftOut) Records {
	return confine(func(yield func([]string) error) error {
		each, err := openRecords(name, in, left)
		if err != nil {
			return err
		}
		return each(yield)
	}, nil, left)
}

// ErrNoManifest reports a directory that can be loaded only as a Dataset.
var ErrNoManifest = errors.New("a directory without an append-only manifest: specify a file instead")

// findManifest returns the only manifest in dir, which is an appendonlydir or a Redis data
// directory that contains one.
func findManifest(dir string) (string, error) {
	for _, pattern := range []string{"*.manifest", "appendonlydir/*.manifest"} {
		found, _ := fs.Glob(os.DirFS(dir), pattern) // dir itself must not be read as a pattern
		if len(found) == 1 {
			return filepath.Join(dir, found[0]), nil
		}
		if len(found) > 1 {
			return "", fmt.Errorf("%s has several manifests: specify one of %s", dir, strings.Join(found, ", "))
		}
	}
	return "", fmt.Errorf("%s is %w", dir, ErrNoManifest)
}

// readManifest returns the files that a Redis 7 manifest lists, in replay order.
func readManifest(path string) ([]string, error) {
	content, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if len(bytes.TrimSpace(content)) == 0 {
		return nil, fmt.Errorf("%s is empty, so the parts of the append-only file are unknown", path)
	}
	m, n := manifest{dir: filepath.Dir(path)}, 0
	for line := range strings.Lines(string(content)) {
		n++
		if err := m.add(line); err != nil {
			return nil, fmt.Errorf("%s, line %d: %w", path, n, err)
		}
	}
	return append(m.base, m.increments...), nil
}

// manifest lists the parts of an append-only file. Each line has the form "file <name> seq <number>
// type <b, i or h>", where the types are base, incremental and history (obsolete).
type manifest struct {
	dir              string
	base, increments []string
	seq              int64 // sequence number of the last incremental file
}

// add parses a line. It rejects the lines that Redis rejects, because files missing from a corrupt
// manifest would be skipped silently. As an exception, empty lines are ignored: they cannot hide a
// file.
func (m *manifest) add(line string) error {
	text := strings.TrimSpace(line)
	if text == "" || text[0] == '#' {
		return nil
	}
	if !strings.HasSuffix(line, "\n") {
		return errors.New("missing newline: the manifest is truncated")
	}
	fields := manifestFields(text)
	seq, err := strconv.ParseInt(fields["seq"], 10, 64)
	if err != nil || seq <= 0 || fields["file"] == "" || fields["type"] == "" {
		return errors.New("invalid manifest line")
	}
	name := filepath.Join(m.dir, filepath.Base(fields["file"]))
	switch kind := fields["type"][0]; {
	case kind == 'b' && m.base != nil:
		return errors.New("more than one base file")
	case kind == 'b':
		m.base = []string{name}
	case kind == 'i' && seq <= m.seq:
		return fmt.Errorf("the sequence number %d follows %d, so the order of the files is unknown", seq, m.seq)
	case kind == 'i':
		m.increments, m.seq = append(m.increments, name), seq
	case kind != 'h':
		return fmt.Errorf("%q is not a valid file type", fields["type"])
	}
	return nil
}

// manifestFields returns the fields of a line by name, including any that newer Redis versions have
// added. It returns nil if the line does not consist of name-value pairs.
func manifestFields(line string) map[string]string {
	words, ok := resp.SplitArgs([]byte(line))
	if !ok || len(words)%2 != 0 {
		return nil
	}
	fields := map[string]string{}
	for pair := range slices.Chunk(words, 2) {
		fields[strings.ToLower(string(pair[0]))] = string(pair[1])
	}
	return fields
}
