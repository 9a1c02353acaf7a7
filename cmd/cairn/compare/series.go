package compare

import (
	"math"
	"strconv"

	"github.com/cairndb/cairn/engine/types/series/chunk"
)

func (p *probe) compareSeries([2]int64) *finding {
	p.resize(0, pageElements)
	f := p.compareIndexed("sample", math.MaxInt64, func(at, a, b string) bool {
		x, errA := strconv.ParseFloat(a, 64)
		y, errB := strconv.ParseFloat(b, 64)
		return sameScore(a, b) || errA == nil && errB == nil && p.sameAggregate(at, x, y)
	})
	if f != nil {
		return f
	}
	return p.compareOpenBucket()
}

// compareOpenBucket compares the aggregate that a compaction rule has yet to write to the key.
func (p *probe) compareOpenBucket() *finding {
	const (
		tolerance = 1e-9    // an open bucket is not added up in the order of its samples
		maxExact  = 1 << 44 // below this, rounding does not turn one integer into another
	)
	replies, f := p.both(command{"TS.GET", p.key, "LATEST"})
	if f != nil || replies[src][0].IsError() || replies[dst][0].IsError() {
		return f
	}
	at, a := pairAt(replies[src], 0)
	other, b := pairAt(replies[dst], 0)
	x, _ := strconv.ParseFloat(a, 64)
	y, _ := strconv.ParseFloat(b, 64)
	// Servers differ in whether they return a bucket that has only NaN samples.
	if sameScore(a, "nan") || sameScore(b, "nan") || at == other && (x == y || p.sameAggregate(at, x, y)) {
		return nil
	}
	if start, err := strconv.ParseInt(at, 10, 64); err == nil && at == other {
		_, scale := p.measureSamples(p.compactionRule().source, start, math.MaxInt64)
		scale = max(scale, math.Abs(x))
		exact := x == math.Trunc(x) && y == math.Trunc(y) && scale < maxExact
		if !exact && math.Abs(x-y) < tolerance*scale {
			return nil
		}
	}
	return differ(Value, "open bucket", escape(at+" "+a), escape(other+" "+b))
}

// sameAggregate reports whether the key is the destination of a compaction rule, and two values of
// the bucket at the given time differ only by rounding. During a live migration each side computes
// the buckets, and the last digits of variances and time-weighted averages depend on the server and
// its processor.
func (p *probe) sameAggregate(at string, x, y float64) bool {
	const epsilon = 0x1p-50 // a few roundings for each sample
	start, _ := strconv.ParseInt(at, 10, 64)
	r := p.compactionRule()
	switch r.aggregator {
	case chunk.StdP, chunk.StdS:
		x, y = varianceOf(x), varianceOf(y)
	case chunk.VarP, chunk.VarS, chunk.TWA:
	default:
		return false
	}
	count, scale := p.measureSamples(r.source, max(start-r.duration, 0), chunk.Later(chunk.Later(start, r.duration), r.duration))
	if start < r.retainedFrom { // the remaining samples stand in for those that have expired
		const maxAssumed = 1 << 20
		_, scale = p.measureSamples(r.source, 0, math.MaxInt64)
		count = max(count, float64(min(r.duration, maxAssumed)))
	}
	if r.aggregator != chunk.TWA {
		scale *= scale
	}
	bound := epsilon * (count + 2) * max(scale, math.Abs(x))
	return math.Abs(x-y) <= bound && !math.IsInf(bound, 0)
}

// varianceOf squares a standard deviation. Redis stores NaN if rounding makes a variance negative.
func varianceOf(deviation float64) float64 {
	if math.IsNaN(deviation) {
		return 0
	}
	return deviation * math.Abs(deviation)
}

type compactionRule struct {
	source       string
	aggregator   chunk.Aggregator // 0 if there is no rule
	duration     int64
	retainedFrom int64 // the source's earlier samples have expired
}

// compactionRule returns the rule that writes to the key on the target.
func (p *probe) compactionRule() (r compactionRule) {
	replies, f := p.ask([2][]command{dst: {{"TS.INFO", p.key}}})
	if f != nil || replies[dst][0].Field("sourceKey").Null {
		return r
	}
	r.source = replies[dst][0].Field("sourceKey").Text
	if replies, f = p.ask([2][]command{dst: {{"TS.INFO", r.source}}}); f != nil {
		return r
	}
	info := replies[dst][0]
	if retention := info.Field("retentionTime").Int(); retention > 0 {
		r.retainedFrom = info.Field("lastTimestamp").Int() - retention
	}
	for _, rule := range info.Field("rules").Elems {
		if e := rule.Elems; len(e) >= 3 && e[0].Text == p.key {
			r.duration = e[1].Int()
			r.aggregator, _ = chunk.ParseAggregator(e[2].Text)
		}
	}
	return r
}

// measureSamples returns the number of samples in a range on the target, and their greatest
// magnitude. The series must be in the slot of the probe's key.
func (p *probe) measureSamples(key string, from, to int64) (count, magnitude float64) {
	var reads []command
	for _, aggregator := range []string{"count", "min", "max"} {
		reads = append(reads, command{"TS.RANGE", key, itoa(from), itoa(to), "AGGREGATION", aggregator, itoa(math.MaxInt64)})
	}
	replies, f := p.ask([2][]command{dst: reads})
	if f != nil {
		return 0, 0
	}
	var values [3]float64
	for i, reply := range replies[dst] {
		_, text := pairAt(reply.Elems, 0)
		values[i], _ = strconv.ParseFloat(text, 64)
	}
	return values[0], max(-values[1], values[2])
}
