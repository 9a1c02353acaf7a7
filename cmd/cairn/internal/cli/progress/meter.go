package progress

import (
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/human"
)

// A Meter displays progress in bytes. Unlike a Bar's, its total may change and its count may fall.
type Meter struct {
	*Status
	began time.Time
}

// NewMeter starts measuring an operation.
func NewMeter(out io.Writer) *Meter { return &Meter{NewStatus(out), time.Now()} }

// Update displays the progress, the mean rate, and the time left unless that is 0.
func (m *Meter) Update(done, total int64, left time.Duration) {
	if total <= 0 {
		return
	}
	share := min(1, float64(done)/float64(total))
	rate := float64(done) / max(time.Since(m.began), time.Millisecond).Seconds()
	line := fmt.Sprintf("%d%%, %s of %s, %s/s", int(100*share), human.Bytes(done), human.Bytes(total), human.Bytes(int64(rate)))
	if left > 0 {
		line += fmt.Sprintf(", %v left", max(left.Round(time.Second), time.Second))
	}
	if f, ok := m.out.(*os.File); ok && m.terminal {
		filled := int(share * minBarColumns)
		line = fmt.Sprintf("[%s%s] %s", strings.Repeat("=", filled), strings.Repeat("-", minBarColumns-filled), line)
		if columns, _, err := term.GetSize(int(f.Fd())); err == nil && columns > 0 {
			line = line[:min(len(line), columns-1)] // a wrapped line cannot be overwritten
		}
	}
	m.Set(line, false)
}
