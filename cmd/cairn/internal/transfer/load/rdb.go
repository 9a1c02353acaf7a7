package load

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/indexdef"
	"github.com/cairndb/cairn/engine/rdb"
)

// Snapshot converts an RDB file to commands. If the RDB data is the preamble of an append-only
// file, it also reads the commands after it.
type Snapshot struct {
	Name    string // name of the input, for messages
	File    *rdb.File
	Left    *LeftOut
	db      uint64 // the selected database
	sent    bool   // values were sent since the last awaitRecord
	arena   valueArena
	expired bool // keys were skipped because they had expired
	live    bool // the source is running, so values that cannot be decoded can be requested from it

	Filter func(*rdb.Entry) bool // selects the keys to load; nil selects all
	Prefix string                // prepended to each key
	// NoIndexes is set if the caller defines the search indexes of a file that Cairn has written.
	NoIndexes bool
}

// openSnapshot checks the header of the RDB data in buffered, which reads from source.
func openSnapshot(name string, source io.Reader, buffered *bufio.Reader, left *LeftOut) (Records, error) {
	head, _ := buffered.Peek(len(unmarkedRollback)) // a short file yields fewer bytes
	if _, err := rdb.OpenFile(bytes.NewReader(head), MaxArgument); err != nil {
		return nil, fmt.Errorf("%s, %w", name, err)
	}
	left.Snapshot = true
	left.detectRollbackSnapshot(head)
	return func(yield func([]string) error) (err error) {
		in := io.Reader(buffered)
		if left.verifier != nil {
			saved := newSpool()
			defer saved.end(io.EOF)
			if in, err = left.verifier.verify(source, buffered, saved); err != nil {
				return fmt.Errorf("%s, %w; nothing was loaded, because the target has keys (--partial loads as much as can be read)", name, err)
			}
		}
		f, err := rdb.OpenFile(in, MaxArgument)
		if err != nil {
			return fmt.Errorf("%s, %w", name, err)
		}
		return (&Snapshot{Name: name, File: f, Left: left}).each(yield)
	}, nil
}

func (r *Snapshot) each(yield func([]string) error) error {
	r.Left.position = func() string { return fmt.Sprintf("%s, before byte %d", r.Name, r.File.Offset()) }
	if err := r.Keys(yield); err != nil {
		return err
	}
	return r.commands(yield)
}

// Keys yields the commands that load the keys of the RDB file.
func (r *Snapshot) Keys(yield func([]string) error) error {
	r.File.Chunks = r.Left.Chunks
	var e rdb.Entry
	for {
		var err error
		e, err = r.File.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s, %w", r.Name, err)
		}
		if r.File.Rollback != "" {
			r.Left.noteFork(forkInField, r.File.Rollback)
			r.File.Rollback = ""
		}
		if e.Part == rdb.PartModuleData {
			if err := r.moduleData(&e, yield); err != nil {
				return err
			}
			continue
		}
		if r.Filter != nil && !r.Filter(&e) || !r.loadable(&e) {
			continue
		}
		if r.Prefix != "" {
			e.Key = r.Prefix + e.Key
			r.File.Rename(e.Key)
		}
		if err := r.selectDB(e.Database, yield); err != nil {
			return err
		}
		if err := r.emit(&e, yield); err != nil {
			return err
		}
	}
}

// maxBareString is the maximum length in bytes of a string that is sent in its RDB encoding.
const maxBareString = 64 << 10

// emit yields the commands for one entry of the file.
func (r *Snapshot) emit(e *rdb.Entry, yield func([]string) error) error {
	if isBinaryJSON(e.Module, e.Encoding) {
		return yield([]string{refetchRecord, e.Key})
	}
	switch e.Part {
	case rdb.PartCatalog:
		return r.catalog(e, yield)
	case rdb.PartCommand, rdb.PartFunctions:
		if e.Part == rdb.PartCommand {
			r.beforeCommands()
		}
		if err := r.awaitValues(yield); err != nil {
			return err
		}
		return yield(e.Command)
	case rdb.PartLong:
		if e.Length > 0 {
			if err := yield([]string{checkSizeRecord, e.Key, strconv.FormatInt(e.Length, 10)}); err != nil {
				return ignoreErr(err, errValueSkipped)
			}
		}
		return replaceKey(e.Key, yield, func() error { return r.longValue(yield) })
	}
	args, err := r.storeCommand(e)
	if err != nil {
		return fmt.Errorf("%s, in the value of %s: %w", r.Name, quoted(e.Key), err)
	}
	r.sent = true
	return yield(args)
}

// catalog yields the commands for the search indexes and spelling dictionaries of a Cairn node.
func (r *Snapshot) catalog(e *rdb.Entry, yield func([]string) error) error {
	indexes, err := indexdef.FromStore(e)
	if err != nil {
		return fmt.Errorf("%s, %w", r.Name, err)
	}
	if !r.NoIndexes {
		permanent, temporary := indexdef.SplitTemporary(indexes)
		for range temporary {
			r.Left.note("temporary search indexes, whose expiry would delete keys")
		}
		if err := IndexRecords(permanent)(yield); err != nil {
			return err
		}
	}
	return indexdef.StoredDictionaries(e, func(db int, args []string) error {
		if err := r.selectDB(uint64(db), yield); err != nil {
			return err
		}
		return yield(args)
	})
}

// longValue yields the commands for a value that is read in parts.
func (r *Snapshot) longValue(yield func([]string) error) error {
	failed := false
	err := r.File.Commands(func(args []string) error {
		err := yield(args)
		failed = err != nil
		return err
	})
	if err != nil && !failed {
		err = fmt.Errorf("%s, %w", r.Name, err)
	}
	return err
}

// restoreInParts yields the commands for a large payload. chunks is as in rdb.File.
func restoreInParts(key string, payload io.Reader, expireAt int64, chunks bool, yield func([]string) error) error {
	if chunks {
		return rdb.RestoreInChunks(key, payload, expireAt, MaxArgument, yield)
	}
	return rdb.Restore(key, payload, expireAt, MaxArgument, yield)
}

// awaitValues makes subsequent commands wait for the values sent so far, whose keys they may use.
func (r *Snapshot) awaitValues(yield func([]string) error) error {
	if !r.sent {
		return nil
	}
	r.sent = false
	return yield([]string{awaitRecord})
}

// selectDB yields a SELECT unless db is already selected.
func (r *Snapshot) selectDB(db uint64, yield func([]string) error) error {
	if db == r.db {
		return nil
	}
	r.db = db
	return yield([]string{"SELECT", strconv.FormatUint(db, 10)})
}

// storeCommand returns a command that stores a key and overwrites any existing value, so that an
// interrupted load can be repeated. Lanes convert loadValue for nodes that do not support it.
func (r *Snapshot) storeCommand(e *rdb.Entry) ([]string, error) {
	if e.Part == rdb.PartString {
		text, long, err := e.Text(maxBareString)
		if long && e.ExpireAt != 0 {
			return []string{"SET", e.Key, string(text), "PXAT", strconv.FormatInt(e.ExpireAt, 10)}, err
		}
		if long || err != nil {
			return []string{"SET", e.Key, string(text)}, err
		}
	}
	return r.arena.command(e), nil
}

var tooLongValues = fmt.Sprintf("values longer than %d MiB", MaxArgument>>20)

// loadable reports whether an entry can be loaded. If not, it records the reason.
func (r *Snapshot) loadable(e *rdb.Entry) bool {
	switch e.Part {
	case rdb.PartTooLong:
		r.Left.fail(tooLongValues, e.Key)
	case rdb.PartModuleValue:
		r.Left.fail("values of the module type "+e.Module, e.Key)
	case rdb.PartUnsupported:
		r.Left.fail(e.Unsupported, e.Key)
	case rdb.PartFunctions, rdb.PartCatalog:
		return true
	default:
		if e.ExpireAt != 0 && r.Left.hasExpired(e.ExpireAt) && !r.Left.replay && !r.File.AOFBase {
			r.expired = true
			r.Left.note("keys that have expired")
			return false
		}
		if isBinaryJSON(e.Module, e.Encoding) && !r.live {
			r.Left.fail(fmt.Sprintf("JSON documents in encoding %d (copy them from the running server with --follow)", e.Encoding), e.Key)
			return false
		}
		if e.Metadata {
			r.Left.fail("data that a module has attached to keys", e.Key)
		}
		return true
	}
	return false
}

// beforeCommands is called when commands are found after the keys. If they were not expected, they
// may renew keys that were skipped as expired.
func (r *Snapshot) beforeCommands() {
	if r.expired {
		r.expired = false
		r.Left.fail("expired keys that later commands may renew (give the file the extension .aof to load them)", "")
	}
	r.Left.replay = true
}

// isEndMark reports whether only the mark that ends a diskless sync remains: 40 hexadecimal digits.
// A file that was captured from a replication stream can have it.
func isEndMark(in *bufio.Reader) bool {
	const markLen = 40
	rest, err := in.Peek(markLen + 1)
	return errors.Is(err, io.EOF) && len(rest) == markLen && len(bytes.Trim(rest, "0123456789abcdef")) == 0
}

// commands reads the commands that follow the snapshot.
func (r *Snapshot) commands(yield func([]string) error) error {
	at := r.File.Offset()
	in := bufio.NewReaderSize(r.File.Rest(), 1<<16)
	switch first, err := in.Peek(1); {
	case errors.Is(err, io.EOF) && r.Left.replay: // Redis starts the next file in database 0
		if dialectOf(r.File) != "" {
			return r.startReplay(yield)
		}
		return r.selectDB(0, yield)
	case errors.Is(err, io.EOF), isEndMark(in):
		return nil
	case err == nil && first[0] != '*' && first[0] != '#':
		return fmt.Errorf("%s, byte %d: all keys were read, but the data after them is not a command", r.Name, at)
	}
	r.beforeCommands()
	if err := r.startReplay(yield); err != nil {
		return err
	}
	return (&commandReader{name: r.Name, in: in, offset: at, sawRESP: true, left: r.Left}).each(yield)
}

// startReplay yields awaitRecord even after a snapshot without keys, because it also shows that a
// server wrote the commands, and which one.
func (r *Snapshot) startReplay(yield func([]string) error) error {
	record := []string{awaitRecord}
	if d := dialectOf(r.File); d != "" {
		record = append(record, string(d))
	}
	if err := yield(record); err != nil {
		return err
	}
	return r.selectDB(0, yield) // Redis starts the replay in database 0
}
