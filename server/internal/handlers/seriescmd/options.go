package seriescmd

import (
	"bytes"
	"strings"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/server/command"
)

// words holds the arguments that remain to be parsed. As in Redis, the parsers skip unknown words.
type words [][]byte

// next removes and returns the first word, or returns nil.
func (w *words) next() (p []byte) {
	if len(*w) > 0 {
		p, *w = (*w)[0], (*w)[1:]
	}
	return p
}

// keyword is like next, but returns the word in lower case.
func (w *words) keyword() string {
	const maxKeyword = 32
	p := w.next()
	return strings.ToLower(string(p[:min(len(p), maxKeyword)]))
}

// request holds the options of a command that creates or alters a series.
type request struct {
	series.Options
	labels    [][]byte
	hasLabels bool
}

// defaults returns the configured default options for a new series.
func defaults(c *command.Ctx) series.Options {
	d := c.Node.Config.Series()
	policy, _ := series.ParsePolicy(d.DuplicatePolicy) // validated by package config
	return series.Options{
		Retention: d.Retention, ChunkSize: d.ChunkSize, Uncompressed: d.Uncompressed, Policy: policy,
		IgnoreTime: d.IgnoreMaxTimeDiff, IgnoreValue: d.IgnoreMaxValDiff,
	}
}

// parseOptions applies the options in w to base.
//
// Client libraries also send options after LABELS. As in Redis, these take effect and are stored as
// labels too. An option before LABELS takes precedence, so that any labels can be copied.
func parseOptions(c *command.Ctx, w words, base series.Options) (r request, err error) {
	r.Options = base
	options, labels, hasLabels := w.cutLabels()
	for i := len(labels) - 1; i >= 0; i-- { // the first occurrence takes precedence
		if with, rest := r, labels[i:]; isLateOption(labels[i]) && with.parseOption(&rest) == nil {
			r = with
		}
	}
	for len(options) > 0 && err == nil {
		err = r.parseOption(&options)
	}
	if hasLabels && err == nil {
		err = r.parseLabels(labels, c.ImportSource())
	}
	return r, err
}

// cutLabels returns the words before and after LABELS.
func (w *words) cutLabels() (before, after words, found bool) {
	for i, p := range *w {
		if command.EqualFold(p, "labels") {
			return (*w)[:i], (*w)[i+1:], true
		}
	}
	return *w, nil, false
}

// isLateOption reports whether a word after LABELS names an option. Names that are also plausible
// labels must be in upper case, so that the label "retention 30" does not discard samples.
func isLateOption(p []byte) bool {
	switch string(p) {
	case "RETENTION", "ENCODING", "UNCOMPRESSED", "TIMESTAMP":
		return true
	}
	return command.EqualFold(p, "ignore") || command.EqualFold(p, "on_duplicate") ||
		command.EqualFold(p, "duplicate_policy") || command.EqualFold(p, "chunk_size")
}

// parseOption consumes one option or unknown word.
func (r *request) parseOption(w *words) (err error) {
	ok := false
	switch w.keyword() {
	case "retention":
		if r.Retention, ok = parseNatural(w.next()); !ok {
			err = errRetention
		}
	case "chunk_size":
		if r.ChunkSize, ok = types.ParseInt(w.next()); !ok {
			err = errChunkSize
		} else if !series.ValidChunkSize(r.ChunkSize) {
			err = errChunkRange
		}
	case "encoding":
		name := w.keyword()
		if r.Uncompressed = name == "uncompressed"; name != r.Encoding() {
			err = errEncoding
		}
	case "uncompressed":
		r.Uncompressed = true
	case "compressed":
		r.Uncompressed = false
	case "duplicate_policy":
		r.Policy, err = parsePolicy(w)
	case "ignore":
		err = r.parseIgnore(w)
	}
	return err
}

func parsePolicy(w *words) (series.Policy, error) {
	if len(*w) == 0 {
		return 0, errNoPolicy
	}
	if p, ok := series.ParsePolicy(w.keyword()); ok {
		return p, nil
	}
	return 0, errPolicy
}

func (r *request) parseIgnore(w *words) error {
	var timeOK, valueOK bool
	r.IgnoreTime, timeOK = types.ParseInt(w.next())
	r.IgnoreValue, valueOK = types.ParseDouble(w.next())
	switch {
	case !timeOK || !valueOK:
		return errIgnore
	case r.IgnoreTime < 0 || r.IgnoreValue < 0:
		return errNegIgnore
	}
	return nil
}

// parseLabels parses label-value pairs. A final IGNORE option is stored as a label only in an
// import, whose result must equal that of Redis.
func (r *request) parseLabels(all words, importing bool) error {
	const ignoreWords = 3
	n := len(all) / 2 * 2
	if at := len(all) - ignoreWords; !importing && at >= 0 && at%2 == 0 && command.EqualFold(all[at], "ignore") {
		limits := all[at+1:]
		if err := r.parseIgnore(&limits); err != nil {
			return err
		}
		n = at
	}
	r.labels, r.hasLabels = all[:n], true
	for i := 0; i < n; i += 2 {
		if len(all[i]) == 0 || len(all[i+1]) == 0 || bytes.ContainsAny(all[i+1], "(),") {
			return errLabels
		}
	}
	return nil
}

// find returns the words after an option that has one argument. After LABELS, it is an option only
// if that argument is valid.
func find(w words, keyword string, valid func([]byte) bool) (rest words, found bool) {
	late := false
	for i, p := range w {
		if command.EqualFold(p, keyword) && (!late || isLateOption(p) && i+1 < len(w) && valid(w[i+1])) {
			return w[i+1:], true
		}
		late = late || command.EqualFold(p, "labels")
	}
	return nil, false
}

func isPolicy(p []byte) bool {
	_, err := parsePolicy(&words{p})
	return err == nil
}

func isTime(p []byte) bool {
	_, err := parseTime(p, 0)
	return err == nil
}
