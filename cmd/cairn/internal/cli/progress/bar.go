// Package progress displays the progress of long operations: on one updated line in a terminal, and
// otherwise as periodic lines that suit a log.
package progress

import (
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/term"
)

// A Bar displays the progress of a long operation: as a bar in a terminal, and otherwise as
// periodic lines.
type Bar struct {
	out   io.Writer
	label string
	unit  string
	began time.Time

	pool *mpb.Progress // nil when not in a terminal
	bar  *mpb.Bar

	mu          sync.Mutex
	done        int64
	total       int64 // 0 if unknown
	lastPrinted time.Time
	ended       bool
}

// lineInterval is the time between progress lines if the output is not a terminal.
const lineInterval = 5 * time.Second

// NewBar starts displaying an operation of total units; 0 means unknown.
func NewBar(out io.Writer, label, unit string, total int64) *Bar {
	b := &Bar{out: out, label: label, unit: unit, total: total, began: time.Now(), lastPrinted: time.Now()}
	if f, ok := out.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		columns, _, err := term.GetSize(int(f.Fd()))
		if err != nil {
			columns = defaultColumns
		}
		b.draw(columns)
	}
	return b
}

const (
	defaultColumns = 80
	minBarColumns  = 15 // minimum useful width of a bar
	speedColumns   = 12 // width of a speed's digits and "/s"
)

// draw starts a bar, or a spinner if the total is unknown.
func (b *Bar) draw(columns int) {
	b.pool = mpb.New(mpb.WithOutput(b.out), mpb.WithWidth(50))
	var before, after []decor.Decorator
	name, speed := b.fitting(columns)
	if name {
		before = append(before, decor.Name(b.label+" "))
	}
	if b.total > 0 {
		after = append(after, decor.CountersNoUnit("%d / %d "+b.unit))
	} else {
		after = append(after, decor.CurrentNoUnit("%d "+b.unit))
	}
	if speed {
		after = append(after, decor.AverageSpeed(0, " %.0f "+b.unit+"/s"))
	}
	if b.total > 0 {
		b.bar = b.pool.AddBar(b.total, mpb.PrependDecorators(before...), mpb.AppendDecorators(after...))
	} else {
		b.bar = b.pool.AddSpinner(0, mpb.PrependDecorators(before...), mpb.AppendDecorators(after...))
	}
}

// fitting reports whether the name and the speed fit next to the bar and its counter. mpb omits the
// bar if the line is too narrow.
func (b *Bar) fitting(columns int) (name, speed bool) {
	columns -= minBarColumns + len(fmt.Sprintf(" %d / %d %s", b.total, b.total, b.unit))
	if name = columns > len(b.label); name {
		columns -= len(b.label) + 1
	}
	return name, columns > speedColumns+len(b.unit)
}

// Backdate sets the start of an operation that was not displayed at first. Call it before Set.
func (b *Bar) Backdate(start time.Time) {
	if b.began = start; b.bar != nil {
		_ = b.bar.DecoratorAverageAdjust(start) // fails only if the bar has ended
	}
}

// Set updates the number of completed units.
func (b *Bar) Set(done int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = done
	if b.bar != nil {
		b.bar.SetCurrent(done)
		return
	}
	if time.Since(b.lastPrinted) < lineInterval {
		return
	}
	b.lastPrinted = time.Now()
	if b.total > 0 {
		fmt.Fprintf(b.out, "%s: %d of %d %s\n", b.label, done, b.total, b.unit)
	} else {
		fmt.Fprintf(b.out, "%s: %d %s\n", b.label, done, b.unit)
	}
}

// Println prints a line above the bar.
func (b *Bar) Println(line string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.bar != nil && !b.ended {
		fmt.Fprintln(b.pool, line)
		return
	}
	fmt.Fprintln(b.out, line)
}

// End finishes the display and prints a summary. It is idempotent.
func (b *Bar) End() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended {
		return
	}
	b.ended = true
	if b.bar != nil {
		b.bar.SetTotal(b.done, true)
		b.pool.Wait()
	}
	took := time.Since(b.began)
	fmt.Fprintf(b.out, "%s: %d %s in %v (%.0f %s/s)\n", b.label, b.done, b.unit, took.Round(time.Millisecond), float64(b.done)/took.Seconds(), b.unit)
}

// pollInterval is how often Follow reads its counter.
const pollInterval = 200 * time.Millisecond

// Follow updates a bar whose unit is MiB from a counter of bytes, until stop is called. stop also
// ends the bar, and is idempotent.
func (b *Bar) Follow(bytes *atomic.Int64) (stop func()) {
	quit, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(pollInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				b.Set(bytes.Load() >> 20)
			case <-quit:
				b.Set(bytes.Load() >> 20)
				b.End()
				return
			}
		}
	}()
	var stopped atomic.Bool
	return func() {
		if stopped.CompareAndSwap(false, true) {
			close(quit)
			<-ended
		}
	}
}
