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
func parseOptions(w words, base series.Options) (r request, err error) {
	r.Options = base
	for len(w) > 0 && err == nil {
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
			r.Policy, err = parsePolicy(&w)
		case "ignore":
			err = r.parseIgnore(&w)
		case "labels":
			err = r.parseLabels(&w)
		}
	}
	return r, err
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

// parseLabels consumes the remaining words as label-value pairs, except for a final IGNORE option,
// which several client libraries send after the labels.
func (r *request) parseLabels(w *words) error {
	const ignoreWords = 3
	all, n := *w, len(*w)/2*2
	*w = nil
	if at := len(all) - ignoreWords; at >= 0 && at%2 == 0 && command.EqualFold(all[at], "ignore") {
		n, *w = at, all[at:]
	}
	r.labels, r.hasLabels = all[:n], true
	for i := 0; i < n; i += 2 {
		if len(all[i]) == 0 || len(all[i+1]) == 0 || bytes.ContainsAny(all[i+1], "(),") {
			return errLabels
		}
	}
	return nil
}

// find returns the words after keyword. It searches only the words before LABELS.
func find(w words, keyword string) (rest words, found bool) {
	for i, p := range w {
		if command.EqualFold(p, "labels") {
			break
		}
		if command.EqualFold(p, keyword) {
			return w[i+1:], true
		}
	}
	return nil, false
}
