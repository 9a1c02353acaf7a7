package load

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
	"github.com/cairndb/cairn/engine/rdb"
)

// Input is a file, or standard input, that is loaded without a server.
type Input struct {
	Left    *LeftOut
	Dialect Dialect // of the command that was read last
	records Records
}

// OpenInput opens any path that OpenFile accepts, or standard input for "-". The other
// arguments are as in LeftOut.
func OpenInput(path string, isCommands bool, encoding textfile.Encoding) (in *Input, err error) {
	in = &Input{Left: &LeftOut{Chunks: true, Commands: isCommands, Encoding: encoding}}
	if path == "-" {
		in.records = StandardInput(context.Background(), in.Left)
		return in, nil
	}
	in.records, err = OpenFile(path, in.Left)
	return in, err
}

// Position returns the file and the line or offset of the command that was read last.
func (in *Input) Position() string { return in.Left.position() }

// Commands calls yield for each command that an online load would execute, with its database.
// SELECT and transactions are resolved, and the strings of a snapshot become SET commands. Keys of
// a snapshot that had expired at now are skipped, so the same input always gives the same commands.
func (in *Input) Commands(now time.Time, yield func(db int, args []string) error) error {
	in.Left.now = now
	var r replay
	w := &offlineWriter{yield: yield}
	execute := func(name string, args []string) (err error) {
		if name == "SELECT" && len(args) == 2 {
			if w.db, err = parseDatabase(args[1]); err != nil {
				return fmt.Errorf("%s: %w", in.Position(), err)
			}
			return nil
		}
		if isSyncSlots(name, args) {
			return nil
		}
		if name == loadValue && len(args) == 3 {
			return w.write(stringAsSet(args))
		}
		if change, repeated := indexChange(name, args, r.logged); change != nil {
			if repeated == replyIndexExists {
				if err := w.write([]string{dropIndex, change[1]}); err != nil {
					return err
				}
			}
			return w.write(change)
		}
		args, idmpRecord := r.normalize(name, args, false)
		if args != nil {
			err = w.write(args)
		}
		if idmpRecord != nil && err == nil {
			err = w.write(idmpRecord)
		}
		return err
	}
	err := in.records(func(args []string) error {
		switch {
		case isBoundary(args):
			return w.boundary(args)
		case r.endsReplacement(args):
			return replaceKey(r.queue[0][1], w.boundary, func() error { return r.unwrap(args, execute) })
		case args[0] == awaitRecord:
			err := r.endPart(args)
			in.Dialect = r.dialect
			return err
		case args[0] == checkSizeRecord && len(args) == 3:
			if size, _ := strconv.Atoi(args[2]); size > MaxArgument {
				in.Left.fail(tooLongValues, args[1])
				return errValueSkipped
			}
			return nil
		}
		return r.unwrap(args, execute)
	})
	if err == nil && w.value != nil {
		in.Left.fail("incomplete values", w.value.key)
	}
	if err == nil && r.multi {
		in.Left.fail("transactions that are cut off before their EXEC", "")
	}
	return err
}

// FlushesSlots reports whether a command deletes ranges of slots, which only a Loader emulates.
func FlushesSlots(args []string) bool { return flushedSlots(strings.ToUpper(args[0]), args) != nil }

// stringAsSet converts a loadValue command for a string to a SET. It returns any other command
// unchanged.
func stringAsSet(args []string) []string {
	text, expireAt, ok := rdb.BareString(args[2], MaxArgument)
	switch {
	case !ok || expireAt < 0:
		return args
	case expireAt == 0:
		return []string{"SET", args[1], string(text)}
	}
	return []string{"SET", args[1], string(text), "PXAT", strconv.FormatInt(expireAt, 10)}
}
