package main

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/admin"
	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"
	"golang.org/x/term"
)

// progress shows how far a long operation is: a bar in a terminal, now and then a line elsewhere.
type progress struct {
	out   io.Writer
	what  string
	unit  string
	began time.Time

	pool *mpb.Progress // nil when not in a terminal
	bar  *mpb.Bar

	mu    sync.Mutex
	done  int64
	total int64 // 0 when not known
	shown time.Time
	ended bool
}

// lineEvery is the time between lines where there is no terminal.
const lineEvery = 5 * time.Second

// newProgress begins to show an operation of total units; 0 for not known.
func newProgress(out io.Writer, what, unit string, total int64) *progress {
	p := &progress{out: out, what: what, unit: unit, total: total, began: time.Now(), shown: time.Now()}
	if f, ok := out.(*os.File); ok && term.IsTerminal(int(f.Fd())) {
		columns, _, err := term.GetSize(int(f.Fd()))
		if err != nil {
			columns = usualColumns
		}
		p.draw(columns)
	}
	return p
}

const (
	usualColumns = 80
	leastBar     = 15 // columns of a bar that still shows something
	speedColumns = 12 // of the digits and "/s" of a speed
)

// draw begins a bar, or a spinner when the total is not known.
func (p *progress) draw(columns int) {
	p.pool = mpb.New(mpb.WithOutput(p.out), mpb.WithWidth(50))
	var before, after []decor.Decorator
	name, speed := p.fitting(columns)
	if name {
		before = append(before, decor.Name(p.what+" "))
	}
	if p.total > 0 {
		after = append(after, decor.CountersNoUnit("%d / %d "+p.unit))
	} else {
		after = append(after, decor.CurrentNoUnit("%d "+p.unit))
	}
	if speed {
		after = append(after, decor.AverageSpeed(0, " %.0f "+p.unit+"/s"))
	}
	if p.total > 0 {
		p.bar = p.pool.AddBar(p.total, mpb.PrependDecorators(before...), mpb.AppendDecorators(after...))
	} else {
		p.bar = p.pool.AddSpinner(0, mpb.PrependDecorators(before...), mpb.AppendDecorators(after...))
	}
}

// fitting tells what has room beside the bar and its count: mpb leaves the bar out of a line that
// is too short.
func (p *progress) fitting(columns int) (name, speed bool) {
	columns -= leastBar + len(fmt.Sprintf(" %d / %d %s", p.total, p.total, p.unit))
	if name = columns > len(p.what); name {
		columns -= len(p.what) + 1
	}
	return name, columns > speedColumns+len(p.unit)
}

// set tells how far the operation is.
func (p *progress) set(done int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = done
	if p.bar != nil {
		p.bar.SetCurrent(done)
		return
	}
	if time.Since(p.shown) < lineEvery {
		return
	}
	p.shown = time.Now()
	if p.total > 0 {
		fmt.Fprintf(p.out, "%s: %d of %d %s\n", p.what, done, p.total, p.unit)
	} else {
		fmt.Fprintf(p.out, "%s: %d %s\n", p.what, done, p.unit)
	}
}

// println prints a line above the bar.
func (p *progress) println(line string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bar != nil && !p.ended {
		fmt.Fprintln(p.pool, line)
		return
	}
	fmt.Fprintln(p.out, line)
}

// end says what was done in all. Idempotent.
func (p *progress) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		return
	}
	p.ended = true
	if p.bar != nil {
		p.bar.SetTotal(p.done, true)
		p.pool.Wait()
	}
	took := time.Since(p.began)
	fmt.Fprintf(p.out, "%s: %d %s in %v (%.0f %s/s)\n", p.what, p.done, p.unit, took.Round(time.Millisecond), float64(p.done)/took.Seconds(), p.unit)
}

// phases shows the phases of an operation that the engine reports in bytes, one after the other.
type phases struct {
	out     io.Writer
	what    string
	current *progress
}

func (p *phases) set(what string, done, total uint64) {
	if p.current == nil || what != p.what {
		p.end()
		p.what, p.current = what, newProgress(p.out, what, "MiB", int64(total>>20))
	}
	p.current.set(int64(done >> 20))
}

func (p *phases) end() {
	if p.current != nil {
		p.current.end()
	}
}

// bytesText is a size for people.
func bytesText(n int64) string { return admin.BytesText(n) }
