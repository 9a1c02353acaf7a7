package durability

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/rdb"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
)

// rollbackDir is where a node saves the writes that it discards.
const rollbackDir = "rollback"

// checkSaved checks the third promise: a lost write is in the rollback files of the node that
// acknowledged it, unless a fault has erased it first. A node with a faulty disk may instead report
// that it has not saved all keys.
func (l *Ledger) checkSaved(ctx context.Context, acks []*ack, round *Report) (err error) {
	discarded := make(map[int][]*ack)
	for _, a := range acks {
		if a.fate != lost || round.Lossless {
			continue
		}
		l.lost++
		if !slices.ContainsFunc(round.erased, a.within) {
			discarded[a.by] = append(discarded[a.by], a)
		}
	}
	for m, writes := range discarded {
		err = errors.Join(err, l.checkSavedBy(ctx, m, writes, round))
	}
	return err
}

func (l *Ledger) checkSavedBy(ctx context.Context, m int, writes []*ack, round *Report) error {
	v, err := l.cluster.Query(l.cluster.Addrs()[m], "INFO", "engine")
	if err != nil {
		return err
	}
	count := func(name string) int {
		n, _ := strconv.Atoi(wire.Fields(v.Text)["rollback_"+name])
		return n
	}
	discarded, saved, incomplete := count("discarded_keys"), count("saved_keys"), count("incomplete")
	status := fmt.Sprintf("node%d reports %d discarded keys, %d saved keys and %d incomplete rollbacks", m, discarded, saved, incomplete)
	files, readErr := readRollbacks(round.dataDir(m)) // an earlier round may have damaged a file
	cl := lincheck.NewClient(l.router, 0)
	defer cl.Close()
	found := 0
	for _, a := range writes {
		switch {
		case slices.ContainsFunc(files[a.key], func(bare string) bool { return restoresTo(ctx, cl, bare, a) }):
			found++
		case !round.impaired[m] || discarded == saved && incomplete == 0:
			return errors.Join(fmt.Errorf("%w: %v; %s", ErrSilentLoss, a, status), readErr)
		}
	}
	if l.saved += found; saved < found || discarded < len(writes) && incomplete == 0 {
		return fmt.Errorf("%w or not counted: %d keys are lost and %d are saved, but %s", ErrSilentLoss, len(writes), found, status)
	}
	return nil
}

// restoresTo reports whether a saved value is that of a write. It restores it to a temporary key.
func restoresTo(ctx context.Context, cl *lincheck.Client, bare string, a *ack) bool {
	if bare == "" {
		return !a.version.exists() || a.version.fleeting()
	}
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	payload, expireAt := rdb.PayloadOf(bare)
	key := a.key + ":saved"
	restore := []string{"RESTORE", key, strconv.FormatInt(expireAt, 10), payload, "ABSTTL"}
	r := cl.Do(ctx, slices.Concat([][]string{restore}, a.version.readCommands(key), [][]string{{"DEL", key}})...)
	return r.Outcome == lincheck.Acknowledged && a.version.matches(a.version.shape.observe(r.Replies[1:]))
}

// savedValues maps each key to its bare values (see rdb.Entry.Bare). "" stands for a deletion.
type savedValues map[string][]string

func readRollbacks(fs vfs.FS, dir string) (savedValues, error) {
	saved := make(savedValues)
	names, errs := fs.List(fs.PathJoin(dir, rollbackDir))
	for _, name := range names {
		content, err := readFile(fs, dir, rollbackDir, name)
		switch {
		case err != nil:
		case path.Ext(name) == ".rdb":
			err = saved.addValues(content)
		case path.Ext(name) == ".resp":
			for _, match := range deletion.FindAllSubmatch(content, -1) {
				saved[string(match[1])] = append(saved[string(match[1])], "")
			}
		}
		errs = errors.Join(errs, err)
	}
	return saved, errs
}

// deletion matches a DEL of a ledger's key.
var deletion = regexp.MustCompile(`\*2\r\n\$3\r\nDEL\r\n\$\d+\r\n(\S+)\r\n`)

func (s savedValues) addValues(content []byte) error {
	file, err := rdb.OpenFile(bytes.NewReader(content), 1<<20)
	for err == nil {
		var e rdb.Entry
		if e, err = file.Next(); err == nil && (e.Part == rdb.PartValue || e.Part == rdb.PartString) {
			var bare strings.Builder
			e.Bare(&bare)
			s[strings.Clone(e.Key)] = append(s[e.Key], bare.String())
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
