package collections

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// After the changes, a command may take up to churnGrowth times its initial time and, on a
	// collection of churnRivalSize elements, up to churnRival times the other server's time.
	// Differences below churnNoise (pipelineNoise for pipelined changes) pass both thresholds.
	churnGrowth    = 2.0
	churnRival     = 3.0
	churnRivalSize = 1000
	churnNoise     = 50 * time.Microsecond
	pipelineNoise  = 10 * time.Microsecond
	// churnRivalMax is the largest size measured on the other server. No threshold needs its times
	// beyond that, and loading it would take more than half of the run.
	churnRivalMax = 1_000_000

	// A round takes churnSamples samples of a command on each server. It stops early after
	// churnTime, but takes at least churnMinSamples.
	churnSamples    = 100
	churnMinSamples = 3
	churnTime       = 400 * time.Millisecond
	// changesTimeout limits the time spent on changes. The table shows how many were made.
	changesTimeout = time.Minute
)

// Churn measures the commands of each use case before and after many changes, and prints both
// times.
func Churn(ctx context.Context, o harness.Options, binary string) error {
	if o.Changes < 1 || o.Rounds < 1 {
		return errors.New("-changes and -rounds must be 1 or more")
	}
	wanted, err := harness.Choose(o.Tests, harness.NamesOf(churnUses, func(u churnUse) string { return u.name }))
	if err != nil {
		return err
	}
	sizes := []int{1000, 100_000}
	if o.Records > 0 {
		sizes = []int{o.Records}
	}
	fmt.Printf("\nChurn in collections of N elements, Cairn against %s: µs per command before and after the changes (lowest median of %d rounds).\n"+
		"Thresholds: %.0f times the initial time, and %.0f times that of %s at N = %d; differences below %v pass (%v if pipelined).\n\n",
		o.Rivals[0].Name, o.Rounds, churnGrowth, churnRival, o.Rivals[0].Name, churnRivalSize, churnNoise, pipelineNoise)
	fmt.Printf("| use case | command | N | changes | Cairn, before | after | ratio | %s, before | after | Cairn / %s, after | |\n|---|---|---|---|---|---|---|---|---|---|---|\n",
		o.Rivals[0].Name, o.Rivals[0].Name)
	for i, u := range churnUses {
		if !wanted[u.name] {
			continue
		}
		of := sizes
		if u.one {
			of = []int{1}
		}
		for _, size := range of {
			o := o
			o.Dir = filepath.Join(o.Dir, fmt.Sprint(i, "-", size))
			rows, err := u.measure(ctx, o, binary, size)
			if err != nil {
				return fmt.Errorf("%s of %d: %w", u.name, size, err)
			}
			for _, r := range rows {
				fmt.Println(r)
			}
		}
	}
	return nil
}

// churnRow holds the times of one command. Each pair has Cairn's time first, then the other
// server's.
type churnRow struct {
	use, command  string
	size, changes int
	first, later  [2]time.Duration
	noise         time.Duration
}

// above returns the thresholds that the row exceeds.
func (r churnRow) above() (exceeded []string) {
	exceeds := func(took, base time.Duration, times float64) bool {
		return took > base+r.noise && float64(took) > times*float64(base)
	}
	if exceeds(r.later[0], r.first[0], churnGrowth) {
		exceeded = append(exceeded, "grows")
	}
	if r.size == churnRivalSize && exceeds(r.later[0], r.later[1], churnRival) {
		exceeded = append(exceeded, "slower than the other server")
	}
	return exceeded
}

func (r churnRow) String() string {
	verdict := "ok"
	if exceeded := r.above(); len(exceeded) > 0 {
		verdict = "above: " + strings.Join(exceeded, ", ")
	}
	us := func(d time.Duration) string { return strconv.FormatFloat(float64(d.Nanoseconds())/1000, 'f', 0, 64) }
	rival := "| |"
	if r.size <= churnRivalMax {
		rival = fmt.Sprintf("%s | %s | %.1f", us(r.first[1]), us(r.later[1]), float64(r.later[0])/float64(r.later[1]))
	}
	return fmt.Sprintf("| %s | %s | %d | %d | %s | %s | %.1f | %s | %s |", r.use, r.command, r.size, r.changes,
		us(r.first[0]), us(r.later[0]), float64(r.later[0])/float64(r.first[0]), rival, verdict)
}

// measure runs a use case on fresh servers.
func (u churnUse) measure(ctx context.Context, o harness.Options, binary string, size int) ([]churnRow, error) {
	harness.Progress("%s, %d elements", u.name, size)
	sides, err := harness.StartSides(o, binary)
	for _, s := range sides {
		defer s.Node.Kill()
	}
	if err != nil {
		return nil, err
	}
	slices.Reverse(sides) // Cairn first
	if size > churnRivalMax {
		sides = sides[:1]
	}
	both := make(churnPair, len(sides))
	for i, s := range sides {
		if both[i], err = newChurnTarget(s.Node, size); err != nil {
			return nil, err
		}
		defer both[i].conn.Close()
	}
	if err := both.measureRTT(); err != nil {
		return nil, err
	}
	if _, err := both.repeat(ctx, u.prepare, 1, 0); err != nil {
		return nil, err
	}
	if _, err := both.repeat(ctx, u.fill, size, 0); err != nil {
		return nil, err
	}
	reads := u.reads
	if size <= maxFullRead {
		reads = append(slices.Clone(u.fullReads), reads...)
	}
	first, err := both.time(ctx, reads, o.Rounds)
	if err != nil {
		return nil, err
	}
	timings, err := both.repeat(ctx, u.change, o.Changes, changesTimeout)
	if err != nil {
		return nil, err
	}
	later, err := both.time(ctx, reads, o.Rounds)
	if err != nil {
		return nil, err
	}
	rows := []churnRow{{u.name, "pipelined: " + u.change, size, timings.steps, timings.first(), timings.last(), pipelineNoise}}
	for i, r := range reads {
		rows = append(rows, churnRow{u.name, r, size, timings.steps, first[i], later[i], churnNoise})
	}
	return rows, nil
}

// churnTarget is a collection on a server.
type churnTarget struct {
	churnState
	conn *wire.Conn
	rtt  time.Duration // median PING round-trip time
}

func newChurnTarget(n *testnode.Node, size int) (*churnTarget, error) {
	conn, err := n.Dial()
	return &churnTarget{size: size, rng: rand.New(rand.NewPCG(1, 1)), conn: conn}, err
}

// time runs the step's commands sequentially and returns the total time.
func (c *churnTarget) time(step churnStep) (time.Duration, error) {
	commands := step.on(&c.churnState)
	began := time.Now()
	for _, command := range commands {
		if _, err := c.conn.Must(command...); err != nil {
			return 0, fmt.Errorf("%s: %w", strings.Join(command, " "), err)
		}
	}
	return time.Since(began), nil
}

// pipeline runs a step the given number of times in one pipeline and returns the mean time per
// step.
func (c *churnTarget) pipeline(step churnStep, times int) (time.Duration, error) {
	var sent [][]string
	for range times {
		sent = append(sent, step.on(&c.churnState)...)
	}
	began := time.Now()
	for _, command := range sent {
		if err := c.conn.Send(command...); err != nil {
			return 0, err
		}
	}
	if err := c.conn.Flush(); err != nil {
		return 0, err
	}
	for _, command := range sent {
		v, err := c.conn.Receive()
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return 0, fmt.Errorf("%s: %w", strings.Join(command, " "), err)
		}
	}
	return time.Since(began) / time.Duration(times), nil
}

// churnPair is the same collection on Cairn and on the other server. The servers get the same
// commands alternately, so that background load affects both. If the other server is absent, its
// times are 0.
type churnPair []*churnTarget

// time measures each step and returns the lowest of the rounds' medians, because background load
// can only increase a time.
func (p churnPair) time(ctx context.Context, texts []string, rounds int) ([][2]time.Duration, error) {
	lowest := make([][2]time.Duration, len(texts))
	for round := range rounds {
		for i, text := range texts {
			medians, err := p.round(ctx, parseChurnStep(text))
			if err != nil {
				return nil, err
			}
			for side, took := range medians {
				if round == 0 || took < lowest[i][side] {
					lowest[i][side] = took
				}
			}
		}
	}
	return lowest, nil
}

// round returns the median time of a step on each server. The round-trip time varies between 15 and
// 80 µs from second to second, regardless of the step. To cancel that out, round subtracts the time
// of the preceding PING from each command and adds the median PING time.
func (p churnPair) round(ctx context.Context, step churnStep) (medians [2]time.Duration, err error) {
	var times [2][]time.Duration
	for began := time.Now(); len(times[0]) < churnMinSamples || len(times[0]) < churnSamples && time.Since(began) < churnTime; {
		pings, err := p.both(churnPing)
		took, failed := p.both(step)
		if err := cmp.Or(ctx.Err(), err, failed); err != nil {
			return medians, err
		}
		for side, c := range p {
			commands := time.Duration(len(step.commands))
			times[side] = append(times[side], max(took[side]-commands*pings[side], 0)+commands*c.rtt)
		}
	}
	return [2]time.Duration{medianTime(times[0]), medianTime(times[1])}, nil
}

var churnPing = parseChurnStep("PING")

// both times a step on one server and then on the other.
func (p churnPair) both(step churnStep) (took [2]time.Duration, err error) {
	for side, c := range p {
		if took[side], err = c.time(step); err != nil {
			break
		}
	}
	return took, err
}

// measureRTT measures the median PING time of each server.
func (p churnPair) measureRTT() error {
	var times [2][]time.Duration
	for range churnSamples {
		took, err := p.both(churnPing)
		if err != nil {
			return err
		}
		times[0], times[1] = append(times[0], took[0]), append(times[1], took[1])
	}
	for side, c := range p {
		c.rtt = medianTime(times[side])
	}
	return nil
}

// repeat runs a step the given number of times, pipelined, or until limit elapses (0 for no limit).
func (p churnPair) repeat(ctx context.Context, text string, times int, limit time.Duration) (churnTimings, error) {
	const window = 200
	var timings churnTimings
	step := parseChurnStep(text)
	for began := time.Now(); timings.steps < times && (limit == 0 || time.Since(began) < limit); {
		if err := ctx.Err(); err != nil {
			return timings, err
		}
		n := min(window, times-timings.steps)
		for side, c := range p {
			took, err := c.pipeline(step, n)
			if err != nil {
				return timings, err
			}
			timings.took[side] = append(timings.took[side], took)
		}
		timings.steps += n
	}
	return timings, nil
}

// churnTimings holds the mean time per step in each pipeline window, for both servers.
type churnTimings struct {
	steps int
	took  [2][]time.Duration
}

// first returns the medians of the first tenth of the windows; last does so for the last tenth.
func (p churnTimings) first() (medians [2]time.Duration) {
	for side, took := range p.took {
		medians[side] = medianTime(took[:(len(took)+9)/10])
	}
	return medians
}

func (p churnTimings) last() (medians [2]time.Duration) {
	for side, took := range p.took {
		medians[side] = medianTime(took[len(took)-(len(took)+9)/10:])
	}
	return medians
}

// medianTime returns the median of times, or 0 if there are none.
func medianTime(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	times = slices.Sorted(slices.Values(times))
	return times[len(times)/2]
}
