package keytool

import (
	"cmp"
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// The sample has two stages, and relies on the exact number of keys and bytes in each slot.
//
//  1. Slots are drawn with a probability proportional to their size and to their excess over a
//     typical slot. A slot with a popular hash tag or a giant key is therefore certain to be drawn.
//  2. The first keys of each drawn slot are read. They are a random sample, because keys are stored
//     in hash order. If they do not explain the slot's bytes, the rest is searched for large keys.
//
// Each key is weighted by the inverse of its probability (the Horvitz-Thompson estimator). The drawn
// slots are divided into replicates, whose differences estimate the variance of both stages. Slots
// that were certain to be drawn contribute only the variance of the second stage.

const (
	defaultExactKeys = 500_000
	// sampleSlots is doubled if slots have few keys.
	sampleSlots = 512
	// A slot's sample has at most slotSampleKeys keys, plus its share of extraSampleKeys.
	slotSampleKeys  = 512
	extraSampleKeys = 100_000
	sampleWorkers   = 8
	// The search for large keys ends sampleTime after the start, but gets at least minSearchTime.
	sampleTime    = 3 * time.Second
	minSearchTime = 1500 * time.Millisecond
	// minSearchBytes is the size from which a node lists a key individually.
	minSearchBytes = 16 << 10
	// enoughLargeKeys is the minimum number of large keys in a slot's sample for the sample to
	// represent all of the slot's large keys.
	enoughLargeKeys = 30
)

// draw is a slot in the sample.
type draw struct {
	size   slotSize
	weight weight
	wanted int64 // keys to read
	unread span

	examined     int64
	small, large []group // the selected keys
	// allSmall and largeBytes cover all examined keys, whether selected or not.
	allSmall   group
	largeBytes float64
	// searched is set if large holds all large keys that were found in the slot, not only those
	// among the examined keys.
	searched bool
}

// planSample draws from a set of slots.
func planSample(sizes []slotSize, slots *slotSet) []*draw {
	var all []*draw
	var total slotSize
	for slot, size := range sizes {
		if slots[slot] && size.keys > 0 {
			all = append(all, &draw{size: size, unread: slotSpan(uint16(slot))})
			total.keys += size.keys
			total.bytes += size.bytes
		}
	}
	n := sampleSlots
	if total.keys < int64(len(all))*slotSampleKeys/2 {
		n *= 2
	}
	rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	var drawn, uncertain []*draw
	var rest, estimate struct{ keys, bytes float64 } // of the slots that are not certain
	position := rand.Float64()
	for i, p := range probabilities(importance(all), n) {
		d := all[i]
		d.weight = weight{keys: 1 / p, bytes: 1 / p, replicate: certain}
		if p < 1 {
			rest.keys += float64(d.size.keys)
			rest.bytes += float64(d.size.bytes)
			if position += p; position < 1 { // systematic sampling
				continue
			}
			position--
			d.weight.replicate = len(uncertain) % replicates
			estimate.keys += float64(d.size.keys) / p
			estimate.bytes += float64(d.size.bytes) / p
			uncertain = append(uncertain, d)
		}
		share := max(float64(d.size.keys)/float64(total.keys), float64(d.size.bytes)/float64(total.bytes))
		// Reading a key also reads its value unless the value is large, so fewer keys are read from
		// a slot with a high average key size.
		cost := min(max(float64(d.size.bytes/d.size.keys)/512, 1), 8)
		d.wanted = int64(max(slotSampleKeys, share*extraSampleKeys) / cost)
		drawn = append(drawn, d)
	}
	for _, d := range uncertain { // make the weighted slots add up to the exact totals
		d.weight.keys *= rest.keys / estimate.keys
		d.weight.bytes *= rest.bytes / estimate.bytes
	}
	return drawn
}

// importance returns a positive measure for each slot: the sum of its shares of the keys, of the
// bytes, and of the excess of both over the median slot.
func importance(all []*draw) []float64 {
	result := make([]float64, len(all))
	addShares := func(of func(slotSize) float64) (median float64) {
		values, sum := make([]float64, len(all)), 0.0
		for i, d := range all {
			values[i] = max(of(d.size), 0)
			sum += values[i]
		}
		if sum == 0 {
			return 0
		}
		for i, v := range values {
			result[i] += v / sum
		}
		slices.Sort(values)
		return values[len(values)/2]
	}
	keys := addShares(func(s slotSize) float64 { return float64(s.keys) })
	bytes := addShares(func(s slotSize) float64 { return float64(s.bytes) })
	addShares(func(s slotSize) float64 { return float64(s.keys) - keys })
	addShares(func(s slotSize) float64 { return float64(s.bytes) - float64(s.keys)*bytes/keys })
	return result
}

// probabilities returns probabilities that are proportional to the measures, except that none
// exceeds 1. They add up to n, unless there are fewer measures.
func probabilities(measures []float64, n int) []float64 {
	p := make([]float64, len(measures))
	for capped := true; capped; {
		left, sum := float64(n), 0.0
		for i, m := range measures {
			if p[i] == 1 {
				left--
			} else {
				sum += m
			}
		}
		capped = false
		for i, m := range measures {
			if p[i] < 1 {
				// The remaining slots need a draw for each replicate.
				p[i] = min(m/sum*max(left, 2*replicates), 1)
				capped = capped || p[i] == 1
			}
		}
	}
	return p
}

func (s *survey) sample(ctx context.Context, drawn []*draw) error {
	start := time.Now()
	for _, d := range drawn {
		s.walker.total += min(d.wanted, d.size.keys)
	}
	if err := forEach(ctx, drawn, s.read); err != nil {
		return err
	}
	deadline := time.Now().Add(max(sampleTime-time.Since(start), minSearchTime))
	unexplained := slices.DeleteFunc(slices.Clone(drawn), func(d *draw) bool { return !d.needsSearch() })
	slices.SortFunc(unexplained, func(a, b *draw) int {
		return cmp.Compare(b.weight.bytes*b.missingBytes(), a.weight.bytes*a.missingBytes())
	})
	err := forEach(ctx, unexplained, func(ctx context.Context, d *draw) error { return s.search(ctx, d, deadline) })
	if err != nil {
		return err
	}
	unattributed := 0.0
	for _, d := range unexplained {
		if !d.searched {
			unattributed += d.weight.bytes * (d.missingBytes() - d.largeBytes*(d.expansion()-1))
		} else if !d.explained() {
			unattributed += d.weight.bytes * d.missingBytes()
		}
	}
	s.result.Unattributed = int64(max(unattributed, 0))
	s.tree.unattributed = max(unattributed, 0)
	for _, d := range drawn {
		d.addTo(s.tree)
	}
	return nil
}

func forEach(ctx context.Context, drawn []*draw, fn func(context.Context, *draw) error) error {
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(sampleWorkers)
	for _, d := range drawn {
		workers.Go(func() error { return fn(ctx, d) })
	}
	return workers.Wait()
}

// read takes a slot's sample.
func (s *survey) read(ctx context.Context, d *draw) error {
	for d.examined < d.wanted && !d.complete() {
		replies, covered, err := s.walker.step(ctx, d.unread, d.wanted-d.examined)
		if err != nil {
			return err
		}
		d.unread.from = covered.to
		for _, r := range replies {
			small, large := s.parse(r)
			d.small, d.large = append(d.small, small...), append(d.large, large...)
			all := parseGroup(r.Field("small"))
			d.allSmall.keys += all.keys
			d.allSmall.bytes += all.bytes
			d.allSmall.squares += all.squares
			d.largeBytes += float64(r.Field("large-bytes").Int())
			d.examined += r.Field("examined").Int()
		}
	}
	if d.complete() {
		d.size.keys = d.examined
	}
	return nil
}

// search looks for large keys in the rest of a slot until they explain its size.
func (s *survey) search(ctx context.Context, d *draw, deadline time.Time) error {
	for time.Now().Before(deadline) {
		if d.searched = true; d.explained() {
			return nil
		}
		replies, covered, err := s.walker.step(ctx, d.unread, stepKeys, "LARGEONLY")
		if err != nil {
			return err
		}
		d.unread.from = covered.to
		for _, r := range replies {
			_, large := s.parse(r)
			d.large = append(d.large, large...)
			d.largeBytes += float64(r.Field("large-bytes").Int())
		}
	}
	return nil
}

func (d *draw) complete() bool { return d.unread.from == d.unread.to }

// expansion returns the number of the slot's keys that each examined key stands for.
func (d *draw) expansion() float64 { return max(float64(d.size.keys)/float64(max(d.examined, 1)), 1) }

// missingBytes returns the slot's bytes without its estimated small keys and its known large keys.
func (d *draw) missingBytes() float64 {
	return float64(d.size.bytes) - d.allSmall.bytes*d.expansion() - d.largeBytes
}

// tolerance returns the missing bytes that chance can explain: three standard errors.
func (d *draw) tolerance() float64 {
	f, sum := d.expansion(), d.allSmall
	deviations := max(sum.squares-sum.bytes*sum.bytes/max(sum.keys, 1), 0)
	least := float64(minSearchBytes / 2)
	if d.weight.replicate != certain { // the replicates account for a few large keys
		least = max(least, float64(d.size.bytes)/100)
	}
	return max(3*math.Sqrt(f*(f-1)*deviations), least)
}

func (d *draw) explained() bool { return d.complete() || d.missingBytes() <= d.tolerance() }

// needsSearch reports whether the slot appears to have large keys, but too few for its sample to
// represent them. The answer must not depend on whether one of them was examined, or the estimate
// would be biased.
func (d *draw) needsSearch() bool {
	return !d.complete() && float64(d.examined)-d.allSmall.keys < enoughLargeKeys && d.missingBytes()+d.largeBytes > d.tolerance()
}

func (d *draw) addTo(t *tree) {
	w := d.weight
	w.expansion = d.expansion()
	t.addSlot(d.size, d.allSmall, w)
	for _, g := range d.small {
		t.add(g, w)
	}
	if d.searched {
		w.expansion = 1
	}
	for _, g := range d.large {
		t.add(g, w)
	}
}
