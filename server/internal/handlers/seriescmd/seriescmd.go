// Package seriescmd implements the TS commands on top of package series.
package seriescmd

import (
	"errors"
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine/types"
	"github.com/cairndb/cairn/engine/types/series"
	"github.com/cairndb/cairn/internal/double"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// requestError is the text of an error reply, without the common errorPrefix.
type requestError string

func (e requestError) Error() string { return errorPrefix + string(e) }

const errorPrefix = "ERR TSDB: "

const (
	errExists        requestError = "key already exists"
	errNotSeries     requestError = "the key is not a TSDB key"
	errTimestamp     requestError = "invalid timestamp"
	errNegativeTime  requestError = "invalid timestamp, must be a nonnegative integer"
	errValue         requestError = "invalid value"
	errIncrement     requestError = "invalid increase/decrease value"
	errIncrementNaN  requestError = "cannot increment/decrement NaN value"
	errIncrementTime requestError = "timestamp must be equal to or higher than the maximum existing timestamp"
	errRetention     requestError = "Couldn't parse RETENTION"
	errChunkSize     requestError = "Couldn't parse CHUNK_SIZE"
	errChunkRange    requestError = "CHUNK_SIZE value must be a multiple of 8 in the range [48 .. 1048576]"
	errEncoding      requestError = "unknown ENCODING parameter"
	errNoPolicy      requestError = "Couldn't parse DUPLICATE_POLICY"
	errPolicy        requestError = "Unknown DUPLICATE_POLICY"
	errIgnore        requestError = "Couldn't parse IGNORE"
	errNegIgnore     requestError = "IGNORE arguments cannot be negative"
	errLabels        requestError = "Couldn't parse LABELS"
	errFrom          requestError = "wrong fromTimestamp"
	errTo            requestError = "wrong toTimestamp"
	errCount         requestError = "Couldn't parse COUNT"
	errCountValue    requestError = "Invalid COUNT value"
	errAggregation   requestError = "Couldn't parse AGGREGATION"
	errAggregator    requestError = "Unknown aggregation type"
	errAggregators   requestError = "too many aggregation types"
	errDuration      requestError = "bucketDuration must be greater than zero"
	errRuleAlign     requestError = "Couldn't parse alignTimestamp"
	errAlign         requestError = "unknown ALIGN parameter"
	errAlignAlone    requestError = "ALIGN parameter can only be used with AGGREGATION"
	errAlignStart    requestError = "start alignment can only be used with explicit start timestamp"
	errAlignEnd      requestError = "end alignment can only be used with explicit end timestamp"
	errBucketTime    requestError = "unknown BUCKETTIMESTAMP parameter"
	errBucketAlone   requestError = "BUCKETTIMESTAMP flag should be the 3rd or 4th flag after AGGREGATION flag"
	errEmptyAlone    requestError = "EMPTY flag should be the 3rd or 5th flag after AGGREGATION flag"
	errFilterTimes   requestError = "FILTER_BY_TS one or more arguments are missing"
	errFilterValues  requestError = "FILTER_BY_VALUE one or more arguments are missing"
	errFilterMin     requestError = "Couldn't parse MIN"
	errFilterMax     requestError = "Couldn't parse MAX"
	errGetOption     requestError = "wrong 3rd argument"
	errSameKey       requestError = "the source key and destination key should be different"
)

// The errors of label queries.
const (
	errFilter           requestError = "failed parsing labels"
	errNoFilter         requestError = "missing FILTER argument"
	errNoMatcher        requestError = "please provide at least one matcher"
	errFilterLimit      requestError = "a query may have at most 1024 filters with 65536 values in all"
	errNoSelected       requestError = "SELECTED_LABELS should have at least 1 parameter"
	errSelectedLimit    requestError = "SELECTED_LABELS may have at most 1024 labels"
	errBothLabels       requestError = "cannot accept WITHLABELS and SELECT_LABELS together"
	errGroupBy          requestError = "expected GROUPBY label REDUCE reducer"
	errReducer          requestError = "Invalid reducer type"
	errGroupAggregators requestError = "GROUPBY is not allowed when multiple aggregators are specified"
	errGroupExclude     requestError = "EXCLUDEEMPTY is not allowed with GROUPBY"
	errResultSize       requestError = "the result needs more memory than search-memory allows; use narrower filters, a shorter range, AGGREGATION or COUNT"
	errTimeout          requestError = "the query has exceeded search-timeout"
)

var typeErrors = map[error]requestError{
	types.ErrNoKey:               "the key does not exist",
	types.ErrRDBFormat:           "invalid compaction rules",
	series.ErrTooOld:             "Timestamp is older than retention",
	series.ErrDuplicate:          "Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode",
	series.ErrExpiredBucket:      "When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible",
	series.ErrSourceIsCompaction: "the source key already has a source rule",
	series.ErrDestHasSource:      "the destination key already has a src rule",
	series.ErrDestHasRules:       "the destination key already has a dst rule",
	series.ErrNoRule:             "compaction rule does not exist",
	series.ErrLabelsTooLarge:     "the labels exceed 1 MiB",
	series.ErrLinksTooLarge:      "the compaction rules exceed 64 KiB",
	series.ErrTooManyEmpty:       "EMPTY would report more than 1000000 values; use a larger bucket, a shorter range or COUNT",
}

// replyText returns the error reply if err was caused by the request, and "" otherwise.
func replyText(err error) string {
	if reqErr := requestError(""); errors.As(err, &reqErr) {
		return reqErr.Error()
	}
	if errors.Is(err, types.ErrWrongType) {
		return "ERR " + resp.ErrWrongType
	}
	for known, text := range typeErrors {
		if errors.Is(err, known) {
			return text.Error()
		}
	}
	return ""
}

// failed replies with err unless it is nil, and reports whether it did.
func failed(c *command.Ctx, err error) bool {
	if err == nil {
		return false
	}
	if text := replyText(err); text != "" {
		c.Out.Error(text)
	} else {
		c.Fail(err)
	}
	return true
}

func wrongArity(c *command.Ctx) {
	c.Out.Error("ERR wrong number of arguments for '" + c.Cmd.Name + "' command")
}

// open opens the series at args[i].
func open(c *command.Ctx, i int) (*series.Series, error) {
	return series.Open(c.Txn, c.Key(i), c.ResolveLink)
}

// parseValue parses a number or NaN.
func parseValue(p []byte) (float64, bool) {
	if command.EqualFold(p, "nan") || command.EqualFold(p, "-nan") || command.EqualFold(p, "+nan") {
		return math.NaN(), true
	}
	return types.ParseDouble(p)
}

// parseNatural parses an integer that is not negative.
func parseNatural(p []byte) (int64, bool) {
	n, ok := types.ParseInt(p)
	return n, ok && n >= 0
}

// writeRow writes a timestamp and its values. In RESP2 the values are simple strings.
func writeRow(w *resp.Writer, at int64, values ...float64) {
	w.Array(1 + len(values))
	w.Int(at)
	for _, v := range values {
		switch {
		case w.Proto3:
			w.Double(v)
		case math.IsNaN(v):
			w.Simple("NaN")
		default:
			var text [32]byte
			w.Simple(string(appendValue(text[:0], v)))
		}
	}
}

// appendValue appends the RESP2 text of a value. Unlike a score, it always has the shortest digits,
// and a large value with many decimal places has no exponent.
func appendValue(dst []byte, v float64) []byte {
	if math.Abs(v) > 1 && v != math.Trunc(v) {
		return strconv.AppendFloat(dst, v, 'f', -1, 64)
	}
	return double.AppendShortest(dst, v)
}

// failReply replaces the reply that starts at Buf[begin] with an error, unless part of it has been
// sent.
func failReply(c *command.Ctx, begin int, err error) {
	c.Out.Buf = c.Out.Buf[:begin]
	c.Fail(err)
}
