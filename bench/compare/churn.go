package main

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

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

const (
	// churnGrowth is how many times its first time a command may take after the changes, churnRival
	// how many times the other server's time then, in a collection of churnRivalSize elements. What
	// differs by less than churnNoise is within both bars, pipelined changes by less than
	// paceNoise.
	churnGrowth    = 2.0
	churnRival     = 3.0
	churnRivalSize = 1000
	churnNoise     = 50 * time.Microsecond
	paceNoise      = 10 * time.Microsecond
	// The other server takes part up to churnRivalMost elements. Beyond that no bar needs its
	// times, and loading it would take more than half of the run.
	churnRivalMost = 1_000_000

	// A round measures a command churnSamples times on each server, or for churnTime if that ends
	// first, but churnFewest times at least.
	churnSamples = 100
	churnFewest  = 3
	churnTime    = 400 * time.Millisecond
	// changesTime ends changes that would take too long; the table tells how many there were.
	changesTime = time.Minute
)

// churn measures the commands of each use at first and after many changes, and prints both.
func churn(ctx context.Context, o options, binary string) error {
	if o.changes < 1 || o.rounds < 1 {
		return errors.New("-changes and -rounds must be 1 or more")
	}
	wanted, err := choose(o.tests, namesOf(churnUses, func(u churnUse) string { return u.name }))
	if err != nil {
		return err
	}
	sizes := []int{1000, 100_000}
	if o.records > 0 {
		sizes = []int{o.records}
	}
	fmt.Printf("\nCollections of N elements that change, Cairn beside %s: µs of a command at first, and after the changes (the lowest of the medians of %d rounds).\n"+
		"Bars: %.0f times the first time, and %.0f times that of %s at N = %d; differences below %v pass (%v if pipelined).\n\n",
		o.rivals[0].name, o.rounds, churnGrowth, churnRival, o.rivals[0].name, churnRivalSize, churnNoise, paceNoise)
	fmt.Printf("| use | command | N | changes | Cairn, first | later | ratio | %s, first | later | Cairn / %s, later | |\n|---|---|---|---|---|---|---|---|---|---|---|\n",
		o.rivals[0].name, o.rivals[0].name)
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
			o.dir = filepath.Join(o.dir, fmt.Sprint(i, "-", size))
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

// churnRow is what a command took; the times are Cairn's and the other server's.
type churnRow struct {
	use, command  string
	size, changes int
	first, later  [2]time.Duration
	noise         time.Duration
}

// above names the bars that the row is above.
func (r churnRow) above() (bars []string) {
	tops := func(took, base time.Duration, times float64) bool {
		return took > base+r.noise && float64(took) > times*float64(base)
	}
	if tops(r.later[0], r.first[0], churnGrowth) {
		bars = append(bars, "grows")
	}
	if r.size == churnRivalSize && tops(r.later[0], r.later[1], churnRival) {
		bars = append(bars, "slower than the other server")
	}
	return bars
}

func (r churnRow) String() string {
	verdict := "ok"
	if bars := r.above(); len(bars) > 0 {
		verdict = "above: " + strings.Join(bars, ", ")
	}
	us := func(d time.Duration) string { return strconv.FormatFloat(float64(d.Nanoseconds())/1000, 'f', 0, 64) }
	rival := "| |"
	if r.size <= churnRivalMost {
		rival = fmt.Sprintf("%s | %s | %.1f", us(r.first[1]), us(r.later[1]), float64(r.later[0])/float64(r.later[1]))
	}
	return fmt.Sprintf("| %s | %s | %d | %d | %s | %s | %.1f | %s | %s |", r.use, r.command, r.size, r.changes,
		us(r.first[0]), us(r.later[0]), float64(r.later[0])/float64(r.first[0]), rival, verdict)
}

// measure runs a use on fresh servers.
func (u churnUse) measure(ctx context.Context, o options, binary string, size int) ([]churnRow, error) {
	progress("%s, %d elements", u.name, size)
	sides, err := startSides(o, binary)
	for _, s := range sides {
		defer s.node.Kill()
	}
	if err != nil {
		return nil, err
	}
	slices.Reverse(sides) // Cairn is the first
	if size > churnRivalMost {
		sides = sides[:1]
	}
	both := make(churnPair, len(sides))
	for i, s := range sides {
		if both[i], err = newChurned(s.node, size); err != nil {
			return nil, err
		}
		defer both[i].conn.Close()
	}
	if err := both.findTrips(); err != nil {
		return nil, err
	}
	if _, err := both.repeat(ctx, u.prepare, 1, 0); err != nil {
		return nil, err
	}
	if _, err := both.repeat(ctx, u.fill, size, 0); err != nil {
		return nil, err
	}
	reads := u.reads
	if size <= wholeSize {
		reads = append(slices.Clone(u.whole), reads...)
	}
	first, err := both.time(ctx, reads, o.rounds)
	if err != nil {
		return nil, err
	}
	pace, err := both.repeat(ctx, u.change, o.changes, changesTime)
	if err != nil {
		return nil, err
	}
	later, err := both.time(ctx, reads, o.rounds)
	if err != nil {
		return nil, err
	}
	rows := []churnRow{{u.name, "pipelined: " + u.change, size, pace.steps, pace.first(), pace.last(), paceNoise}}
	for i, r := range reads {
		rows = append(rows, churnRow{u.name, r, size, pace.steps, first[i], later[i], churnNoise})
	}
	return rows, nil
}

// churned is a collection on a server.
type churned struct {
	churnState
	conn *wire.Conn
	trip time.Duration // the usual time of a PING
}

func newChurned(n *testnode.Node, size int) (*churned, error) {
	conn, err := n.Dial()
	return &churned{churnState: churnState{size: size, rng: rand.New(rand.NewPCG(1, 1))}, conn: conn}, err
}

// time runs the step's commands one after the other.
func (c *churned) time(step churnStep) (time.Duration, error) {
	commands := step.on(&c.churnState)
	began := time.Now()
	for _, command := range commands {
		if _, err := c.conn.Must(command...); err != nil {
			return 0, fmt.Errorf("%s: %w", strings.Join(command, " "), err)
		}
	}
	return time.Since(began), nil
}

// pipeline runs a step so many times and returns how long one took.
func (c *churned) pipeline(step churnStep, times int) (time.Duration, error) {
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

// churnPair is the same collection on Cairn and on the other server. Both get the same commands, in
// turn, so that the machine's other work slows both down. The other server may be missing; its
// times are 0 then.
type churnPair []*churned

// time measures each step and returns the lowest of the rounds' medians: other work on the machine
// only ever adds to a time.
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

// round returns the median time of a step on each server. The way there and back takes 15 to 80 µs
// from one second to the next, which says nothing about the step: so the time of a PING just before
// is taken off each command, and the usual time of a PING is added.
func (p churnPair) round(ctx context.Context, step churnStep) (medians [2]time.Duration, err error) {
	var times [2][]time.Duration
	for began := time.Now(); len(times[0]) < churnFewest || len(times[0]) < churnSamples && time.Since(began) < churnTime; {
		pings, err := p.both(churnPing)
		took, failed := p.both(step)
		if err := cmp.Or(ctx.Err(), err, failed); err != nil {
			return medians, err
		}
		for side, c := range p {
			commands := time.Duration(len(step.commands))
			times[side] = append(times[side], max(took[side]-commands*pings[side], 0)+commands*c.trip)
		}
	}
	return [2]time.Duration{middleTime(times[0]), middleTime(times[1])}, nil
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

// findTrips finds the usual time of a PING.
func (p churnPair) findTrips() error {
	var times [2][]time.Duration
	for range churnSamples {
		took, err := p.both(churnPing)
		if err != nil {
			return err
		}
		times[0], times[1] = append(times[0], took[0]), append(times[1], took[1])
	}
	for side, c := range p {
		c.trip = middleTime(times[side])
	}
	return nil
}

// repeat runs a step so many times, pipelined, or until the time is over (0: no limit).
func (p churnPair) repeat(ctx context.Context, text string, times int, limit time.Duration) (churnPace, error) {
	const window = 200
	var pace churnPace
	step := parseChurnStep(text)
	for began := time.Now(); pace.steps < times && (limit == 0 || time.Since(began) < limit); {
		if err := ctx.Err(); err != nil {
			return pace, err
		}
		n := min(window, times-pace.steps)
		for side, c := range p {
			took, err := c.pipeline(step, n)
			if err != nil {
				return pace, err
			}
			pace.took[side] = append(pace.took[side], took)
		}
		pace.steps += n
	}
	return pace, nil
}

// churnPace tells how fast steps went: how long one took in each window, on both servers.
type churnPace struct {
	steps int
	took  [2][]time.Duration
}

// first is the median of the first tenth, last that of the last one.
func (p churnPace) first() (medians [2]time.Duration) {
	for side, took := range p.took {
		medians[side] = middleTime(took[:(len(took)+9)/10])
	}
	return medians
}

func (p churnPace) last() (medians [2]time.Duration) {
	for side, took := range p.took {
		medians[side] = middleTime(took[len(took)-(len(took)+9)/10:])
	}
	return medians
}

// middleTime returns the median of some times, 0 of none.
func middleTime(times []time.Duration) time.Duration {
	if len(times) == 0 {
		return 0
	}
	times = slices.Sorted(slices.Values(times))
	return times[len(times)/2]
}
