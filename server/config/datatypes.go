package config

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

// typeDirectives are the directives of the modules that ship with Redis 8, for the data types that
// Cairn has built in.
var typeDirectives = []*Directive{
	list("bf-error-rate", "0.01", parseErrorRate, Hot|Unsplit).
		doc(topicTypes, "The error rate of a Bloom filter that is created implicitly"),
	number("bf-initial-size", "100", 1, 1<<30, Hot).
		doc(topicTypes, "The capacity of a Bloom filter that is created implicitly"),
	number("bf-expansion-factor", "2", 0, 32768, Hot).
		doc(topicTypes, "The default `EXPANSION` of a Bloom filter. 0 prevents growth"),
	number("cf-bucket-size", "2", 1, 255, Hot).
		doc(topicTypes, "The default `BUCKETSIZE` of a cuckoo filter"),
	number("cf-initial-size", "1024", 1, 1<<30, Hot).
		doc(topicTypes, "The capacity of a cuckoo filter that is created implicitly"),
	number("cf-max-iterations", "20", 1, 65535, Hot).
		doc(topicTypes, "The default `MAXITERATIONS` of a cuckoo filter"),
	number("cf-expansion-factor", "1", 0, 32768, Hot).
		doc(topicTypes, "The default `EXPANSION` of a cuckoo filter. 0 prevents growth"),
	number("cf-max-expansions", "32", 1, 65536, Hot).
		doc(topicTypes, "The maximum number of sub-filters of a cuckoo filter"),
	number("ts-retention-policy", "0", 0, maxLong, Hot).
		doc(topicTypes, "The default `RETENTION` of a time series, in milliseconds. 0 means unlimited"),
	choice("ts-duplicate-policy", "block", "block first last min max sum", Hot).
		doc(topicTypes, "The default `DUPLICATE_POLICY` of a time series"),
	number("ts-chunk-size-bytes", "4096", 48, 1<<20, Hot).checked(checkChunkSize).
		doc(topicTypes, "The default `CHUNK_SIZE` of a time series. It does not affect storage"),
	choice("ts-encoding", "compressed", "compressed uncompressed", Hot).
		doc(topicTypes, "The default `ENCODING` of a time series. It does not affect storage"),
	list("ts-compaction-policy", "", parseCompactionPolicy, Hot|Unsplit).
		doc(topicTypes, "The compaction rules of a time series that is created implicitly"),
	number("ts-ignore-max-time-diff", "0", 0, maxLong, Hot).
		doc(topicTypes, "The default time difference of `IGNORE`, in milliseconds"),
	list("ts-ignore-max-val-diff", "0", parseValueDiff, Hot|Unsplit).
		doc(topicTypes, "The default value difference of `IGNORE`"),
	number("ts-num-threads", "3", 1, 16, Ignored|Hidden),
}

var (
	bloomErrorRate      = textOf("bf-error-rate")
	bloomInitialSize    = intOf("bf-initial-size")
	bloomExpansion      = intOf("bf-expansion-factor")
	cuckooBucketSize    = intOf("cf-bucket-size")
	cuckooInitialSize   = intOf("cf-initial-size")
	cuckooMaxIterations = intOf("cf-max-iterations")
	cuckooExpansion     = intOf("cf-expansion-factor")
	cuckooMaxExpansions = intOf("cf-max-expansions")
	seriesRetention     = intOf("ts-retention-policy")
	seriesDuplicates    = textOf("ts-duplicate-policy")
	seriesChunkSize     = intOf("ts-chunk-size-bytes")
	seriesEncoding      = textOf("ts-encoding")
	seriesCompactions   = textOf("ts-compaction-policy")
	seriesIgnoreTime    = intOf("ts-ignore-max-time-diff")
	seriesIgnoreValue   = textOf("ts-ignore-max-val-diff")
)

// BloomDefaults are the parameters of a new Bloom filter that its command does not specify.
type BloomDefaults struct {
	ErrorRate           float64
	Capacity, Expansion int64
}

// Bloom returns the bf-* directives.
func (c *Config) Bloom() BloomDefaults {
	rate, _ := bloomErrorRate.data(c).(float64)
	return BloomDefaults{ErrorRate: rate, Capacity: bloomInitialSize.of(c), Expansion: bloomExpansion.of(c)}
}

// CuckooDefaults are the parameters of a new cuckoo filter that its command does not specify.
type CuckooDefaults struct {
	Capacity, BucketSize, MaxIterations, Expansion int64
}

// Cuckoo returns the cf-* directives that apply to new filters.
func (c *Config) Cuckoo() CuckooDefaults {
	return CuckooDefaults{
		Capacity: cuckooInitialSize.of(c), BucketSize: cuckooBucketSize.of(c),
		MaxIterations: cuckooMaxIterations.of(c), Expansion: cuckooExpansion.of(c),
	}
}

// CuckooMaxExpansions returns the maximum number of sub-filters of any cuckoo filter.
func (c *Config) CuckooMaxExpansions() int { return int(cuckooMaxExpansions.of(c)) }

// SeriesDefaults are the parameters of a new time series that its command does not specify. Times
// are in milliseconds.
type SeriesDefaults struct {
	Retention, ChunkSize int64
	DuplicatePolicy      string // in lower case
	Uncompressed         bool
	IgnoreMaxTimeDiff    int64
	IgnoreMaxValDiff     float64
	// Compactions must not be modified.
	Compactions []Compaction
}

// Compaction is one rule of ts-compaction-policy. Times are in milliseconds.
type Compaction struct {
	Aggregator               string // in lower case
	Bucket, Retention, Align int64
}

// Series returns the ts-* directives.
func (c *Config) Series() SeriesDefaults {
	diff, _ := seriesIgnoreValue.data(c).(float64)
	rules, _ := seriesCompactions.data(c).([]Compaction)
	return SeriesDefaults{
		Retention: seriesRetention.of(c), ChunkSize: seriesChunkSize.of(c),
		DuplicatePolicy: seriesDuplicates.of(c), Uncompressed: seriesEncoding.of(c) == "uncompressed",
		IgnoreMaxTimeDiff: seriesIgnoreTime.of(c), IgnoreMaxValDiff: diff, Compactions: rules,
	}
}

// maxErrorRate caps bf-error-rate, as in Redis.
const maxErrorRate = 0.25

func parseErrorRate(args []string, _ value) (value, error) {
	rate, err := parseFloat(args)
	if err == nil && (rate <= 0 || rate >= 1) {
		err = errors.New("argument must be between 0 and 1 exclusive")
	}
	return floatValue(min(rate, maxErrorRate)), err
}

func parseValueDiff(args []string, _ value) (value, error) {
	diff, err := parseFloat(args)
	if err == nil && diff < 0 {
		err = errors.New("argument must not be negative")
	}
	return floatValue(diff), err
}

func parseFloat(args []string) (float64, error) {
	if len(args) != 1 {
		return 0, errArgs
	}
	f, err := strconv.ParseFloat(args[0], 64)
	if err != nil || math.IsNaN(f) || math.IsInf(f, 0) {
		return 0, errors.New("argument couldn't be parsed into a finite number")
	}
	return f, nil
}

func floatValue(f float64) value { return value{text: strconv.FormatFloat(f, 'g', -1, 64), data: f} }

func checkChunkSize(v value) error {
	if v.num%8 != 0 {
		return errors.New("argument must be a multiple of 8")
	}
	return nil
}

var (
	aggregators   = strings.Fields("avg sum min max range count first last std.p std.s var.p var.s twa countnan countall")
	durationUnits = map[byte]int64{'m': 1, 's': 1000, 'M': 60_000, 'h': 3_600_000, 'd': 86_400_000}
)

// maxCompactions bounds the number of keys that one sample creates.
const maxCompactions = 64

// parseCompactionPolicy parses rules of the form aggregator:bucket:retention[:alignment], which are
// separated by semicolons.
func parseCompactionPolicy(args []string, _ value) (value, error) {
	if len(args) != 1 {
		return value{}, errArgs
	}
	var rules []Compaction
	for rule := range strings.FieldsFuncSeq(args[0], func(r rune) bool { return r == ';' }) {
		r, ok := parseCompaction(rule)
		if !ok {
			return value{}, errors.New("each rule must be aggregator:bucket:retention[:alignment], for example avg:1h:30d")
		}
		if rules = append(rules, r); len(rules) > maxCompactions {
			return value{}, fmt.Errorf("at most %d rules are supported", maxCompactions)
		}
	}
	return value{text: args[0], data: rules}, nil
}

func parseCompaction(rule string) (r Compaction, ok bool) {
	fields := strings.SplitN(rule, ":", 4)
	r.Aggregator = strings.ToLower(fields[0])
	if len(fields) < 3 || !slices.Contains(aggregators, r.Aggregator) {
		return r, false
	}
	for i, to := range []*int64{&r.Bucket, &r.Retention, &r.Align}[:len(fields)-1] {
		if *to, ok = parseMillis(fields[i+1]); !ok {
			return r, false
		}
	}
	return r, r.Bucket > 0
}

// parseMillis parses a number with a unit. In this syntax m is a millisecond, and M a minute.
func parseMillis(s string) (int64, bool) {
	if len(s) < 2 {
		return 0, s == "0"
	}
	unit := durationUnits[s[len(s)-1]]
	n, ok := parseInt(s[:len(s)-1])
	return n * unit, ok && unit != 0 && n >= 0 && n <= maxLong/unit
}
