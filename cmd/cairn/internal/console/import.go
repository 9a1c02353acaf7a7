package console

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/loss"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/dataset"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/mapping"
	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/textfile"
)

// An import is "cairn load --key" on an uploaded file. The file reaches the loader only through
// load.Dataset, so its content is always data and never runs as commands.

// Limits of a preview.
const (
	previewKeys    = 5
	previewColumns = 200
)

// importRequest holds the options of an import, named after the flags of cairn load.
type importRequest struct {
	File string // the upload's ID
	mapping.Options
	TTL                 string
	Separator           byte
	Header              int
	Quote               textfile.Quoting
	Encoding            textfile.Encoding
	Records             string
	Null, Sheet, Member string
	Replace, Partial    bool
}

func (req *importRequest) format() dataset.Options {
	return dataset.Options{
		Separator: req.Separator, Header: max(req.Header, dataset.NoHeader), Quoting: req.Quote, Encoding: req.Encoding, Records: req.Records,
		Null: req.Null, Sheet: req.Sheet, Member: req.Member,
	}
}

// open returns the dataset of an upload, which the caller must close.
func (req *importRequest) open(ctx context.Context, u *upload, left *load.LeftOut) (d *load.Dataset, err error) {
	o := load.DatasetOptions{Format: req.format(), Mapping: req.Options, Replace: req.Replace, Partial: req.Partial}
	if req.TTL != "" {
		if o.TTL, err = load.ParseTTL(req.TTL); err != nil {
			return nil, fmt.Errorf("--ttl %q: %w", req.TTL, err)
		}
	}
	if d, err = load.NewDataset(ctx, o, left); err == nil {
		d.Add(u.name, u.file)
	}
	return d, err
}

// importPreview shows what an import would write, judging by the start of the file.
type importPreview struct {
	Advice *mapping.Advice `json:"advice"` // nil if the file has no readable record
	Types  []string        `json:"types"`  // to which a column can be converted
	// Error is a problem with the file or the options. The advice helps the user to correct it.
	Error string `json:"error,omitempty"`
	// Option accepts the loss that Error describes.
	Option loss.Option `json:"option,omitempty"`
	// Choices is set instead of Advice.Key if the suggested prefix is in use. Only the user knows
	// whether the file updates those records.
	Choices *keyChoices `json:"choices,omitempty"`

	First   []previewKey    `json:"first"`
	Index   string          `json:"index"` // the FT.CREATE command
	Keys    int64           `json:"keys"`
	Skipped int64           `json:"skipped"`
	Partial bool            `json:"partial"` // the file has more records than were examined
	Notes   []string        `json:"notes"`
	Counts  *load.KeyCounts `json:"counts"` // nil if the target denies the count
}

type keyChoices struct {
	Update   string `json:"update"`
	Separate string `json:"separate"`
}

type previewKey struct {
	Word string `json:"word"`
	// Cells holds a hash's alternating fields and values, or else the only value.
	Cells []cell `json:"cells"`
}

// previewImport maps the first records of an upload without writing them. Without a key template,
// it uses the suggested one.
func (c *Console) previewImport(s *session, r *http.Request) (any, error) {
	var req importRequest
	if err := read(r, &req); err != nil {
		return nil, err
	}
	select {
	case c.previewSem <- struct{}{}:
		defer func() { <-c.previewSem }()
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	out := &importPreview{Types: mapping.Types}
	return out, c.uploads.use(s, req.File, func(u *upload) error {
		l, err := load.New(r.Context(), c.endpoint(s))
		if err == nil {
			earlierKey := func(records string) string { return c.imported.keyOf(sourceOf(s, u, req), records) }
			err = out.read(r.Context(), l, u, req, earlierKey)
		}
		if err != nil {
			out.Error, out.Option = err.Error(), optionFor(err)
		}
		return nil
	})
}

// advise describes the file, and completes a request that has no key template.
func (out *importPreview) advise(l *load.Loader, u *upload, req *importRequest, earlierKey func(records string) string) error {
	format := req.format().ForSurvey()
	err := format.Validate()
	if err != nil {
		return err
	}
	if mapper, err := mapping.New(req.Options); err == nil { // open reports the error
		format.Expected = mapper.KeyFields()
	}
	out.Advice, err = mapping.AdviseFrom(load.TableName(u.name, format), format, func(fn func(*dataset.Record) error) error {
		return dataset.Read(u.name, io.NewSectionReader(u.file, 0, u.size), format, fn)
	})
	if out.Advice == nil {
		return err
	}
	out.Advice.Columns = out.Advice.Columns[:min(len(out.Advice.Columns), previewColumns)]
	if req.Key == "" {
		req.Records = cmp.Or(req.Records, out.Advice.Records)
		out.suggestKey(l, earlierKey(req.Records))
		req.Key = out.Advice.Key
	}
	return nil
}

// suggestKey sets Advice.Key to a template that neither duplicates records nor overwrites unrelated
// ones, or else sets Choices. earlier is the template of the file's previous import, if any.
func (out *importPreview) suggestKey(l *load.Loader, earlier string) {
	plain := out.Advice.Key
	inUse := load.AvoidCollisions(l, out.Advice, "") != ""
	switch {
	case earlier != "":
		out.Advice.Key = earlier
		out.Notes = append(out.Notes, "This file has been imported before, with this key.")
	case inUse:
		out.Choices, out.Advice.Key = &keyChoices{plain, out.Advice.Key}, ""
	}
}

// read makes a dry run, and closes l.
func (out *importPreview) read(ctx context.Context, l *load.Loader, u *upload, req importRequest, earlierKey func(records string) string) error {
	if err := out.advise(l, u, &req, earlierKey); err != nil || out.Choices != nil {
		return l.Close(err)
	}
	var left load.LeftOut
	d, err := req.open(ctx, u, &left)
	if err != nil {
		return l.Close(err)
	}
	defer d.Close()
	d.Preview, d.OnKey = true, out.addKey
	if err = prepareImport(l, d, func(int64) {}); err == nil {
		_, _, err = l.DryRun(d.Records, func(int64) {})
	}
	if err == nil {
		out.Counts = d.Counts()
	}
	out.Keys, out.Skipped, out.Notes = left.Keys, left.Skipped, slices.Concat(out.Notes, l.Samples(), importNotes(d, &left))
	out.Index, out.Partial = commandLine(d.Index()), d.Truncated
	if resemblesExport(out.Advice.Columns) {
		out.Notes = append(out.Notes, "This looks like an export. To restore its keys with their types and TTLs, use cairn load without --key instead.")
	}
	return err
}

// resemblesExport reports whether a file starts with the same columns as an export.
func resemblesExport(columns []mapping.Column) bool {
	return slices.EqualFunc(columns[:min(len(columns), 2)], []string{"key", "type"}, func(c mapping.Column, name string) bool { return c.Name == name })
}

func (out *importPreview) addKey(write []string) {
	if len(out.First) == previewKeys {
		return
	}
	key, texts := previewKey{Word: human.Word(human.Shorten(write[1], maxCell))}, write[len(write)-1:]
	if write[0] == "HSET" {
		texts = write[2:min(len(write), 2+2*previewColumns)]
	}
	for _, text := range texts {
		key.Cells = append(key.Cells, cellOf(text, maxCell))
	}
	out.First = append(out.First, key)
}

func commandLine(args []string) string {
	words := make([]string, len(args))
	for i, arg := range args {
		words[i] = human.Word(arg)
	}
	return strings.Join(words, " ")
}

func (c *Console) planImport(ctx context.Context, s *session, req importRequest) (*job, error) {
	j := &job{run: func(ctx context.Context, j *job) error {
		return c.uploads.use(s, req.File, func(u *upload) error { return c.runImport(ctx, j, u, req) })
	}}
	return j, c.uploads.use(s, req.File, func(u *upload) error {
		d, err := req.open(ctx, u, new(load.LeftOut))
		if err != nil {
			return httpError{http.StatusBadRequest, err.Error()}
		}
		d.Close()
		j.Title, j.Warning = "Import "+u.name, "Existing keys with the same names are replaced. This cannot be undone."
		if !d.Overwrites() {
			j.Warning = "If any of the numbered keys exists, nothing is imported."
		}
		j.Plan = fmt.Sprintf("Size      %s\nDatabase  0\nKeys      %s\nTTL       %s\nIndex     %s",
			human.Bytes(u.size), req.Key, cmp.Or(req.TTL, "none"), cmp.Or(req.Index, "none"))
		return nil
	})
}

func (c *Console) runImport(ctx context.Context, j *job, u *upload, req importRequest) error {
	var left load.LeftOut
	d, err := req.open(ctx, u, &left)
	if err != nil {
		return err
	}
	defer d.Close()
	l, err := load.New(ctx, c.endpoint(j.session))
	if err == nil {
		err = prepareImport(l, d, func(records int64) { j.progress(records, 0) })
	}
	if err != nil {
		return fmt.Errorf("%w; nothing was imported", err)
	}
	c.imported.add(pastImport{sourceOf(j.session, u, req), req.Key, req.Records})
	j.log(commandLine(d.Index()))
	var sent atomic.Int64
	d.OnKey = func([]string) { sent.Add(1) }
	l.OnProblem = j.log
	_, rejected, err := l.Load(d.Records, func(int64) { j.progress(sent.Load(), d.Size()) })
	j.log(strings.Join(importNotes(d, &left), "\n"))
	switch rejected += left.Failed; {
	case err != nil:
		return fmt.Errorf("%w; the keys that were already imported remain", err)
	case rejected > 0:
		return fmt.Errorf("the import is incomplete: %s failed", human.Count(rejected, "command", "commands"))
	}
	j.logf("Imported %s.", human.Count(left.Keys, "key", "keys"))
	if counts := d.Counts(); counts != nil {
		j.logf("%s.", counts)
	}
	j.all.mu.Lock()
	defer j.all.mu.Unlock()
	j.Skipped, j.Incomplete = left.Skipped, left.Skipped > 0
	return nil
}

// prepareImport checks the file, and creates the index unless d is a preview. If it fails, it
// closes l.
func prepareImport(l *load.Loader, d *load.Dataset, show func(records int64)) error {
	err := l.ReadIndexes(d)
	if err == nil {
		err = d.Examine(show)
	}
	if err == nil {
		err = l.PrepareDataset(d, d.Preview)
	}
	if err != nil {
		return l.Close(err)
	}
	return nil
}

func importNotes(d *load.Dataset, left *load.LeftOut) []string {
	notes := left.Lines()
	for _, f := range d.IndexFailures {
		notes = append(notes, strings.Split(f.String(), "\n")...)
	}
	return notes
}
