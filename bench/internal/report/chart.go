package report

import (
	"fmt"
	"html"
	"math"
	"strings"

	"github.com/cairndb/cairn/bench/internal/applications"
)

// The chart has three panels of bars that start at a ratio of 1. The scale is logarithmic, so that
// half and twice a peer's rate have equal lengths. Dimensions are in pixels.
const (
	margin     = 20
	panelWidth = 264
	panelGap   = 24
	rowsTop    = 132
	rowHeight  = 19
	axisX      = 184 // of the ratio 1, within a panel
	doubling   = 36  // the length of a factor of 2
	// maxDoublings limits the length of a bar. Longer bars end in a point.
	maxDoublings = 2
)

// The background is opaque, because a page's theme can differ from the browser's.
const chartStyle = `<style>
text { font: 12px -apple-system, "Segoe UI", Helvetica, Arial, sans-serif; fill: #1f2328 }
.title { font-size: 16px; font-weight: 600 } .heading { font-size: 13px; font-weight: 600 }
.left { text-anchor: end } .tick { text-anchor: middle } .note, .tick { fill: #59636e }
.card { fill: #fff } .card, .grid { stroke: #d8dee4 } .axis { stroke: #818b98 }
.ratio { stroke: #fff; stroke-width: 4px; paint-order: stroke }
.faster { fill: #2f81f7 } .slower { fill: #e07b26 }
@media (prefers-color-scheme: dark) {
  text { fill: #e6edf3 } .note, .tick { fill: #9198a1 }
  .card { fill: #0d1117 } .card, .grid { stroke: #30363d } .ratio { stroke: #0d1117 }
}
</style>
`

type panel struct {
	title, peer string
	rows        []comparison
}

type canvas struct{ strings.Builder }

// chart returns the README's chart as SVG.
func (r *results) chart() string {
	const title = "Cairn's throughput relative to other servers"
	panels := []panel{
		{"Larger than memory", fmt.Sprintf("%s, each with %d MiB", r.Peers[kvrocks], coldMemoryMiB), r.compare(&cold)},
		{"Application workloads", fmt.Sprintf("%s, each with %d MiB", r.Peers[kvrocks], applications.BaseMemory>>20), r.compare(&apps)},
		{"In memory, pipelined", "the faster of " + r.Peers[redis] + " and " + r.Peers[valkey], r.compare(&pipelined, &collections)},
	}
	width, height := 2*margin+len(panels)*(panelWidth+panelGap)-panelGap, 0
	for _, p := range panels {
		height = max(height, rowsTop+len(p.rows)*rowHeight+margin)
	}
	c := new(canvas)
	fmt.Fprintf(c, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" role="img">`+"\n", width, height)
	fmt.Fprintf(c, "<title>%s</title>\n%s", title, chartStyle)
	fmt.Fprintf(c, `<rect class="card" x="0.5" y="0.5" width="%d" height="%d" rx="6"/>`+"\n", width-1, height-1)
	c.text("title", margin, 32, title)
	c.text("note", margin, 52, "Cairn is faster to the right of 1, and slower to the left. The scale is logarithmic, and pointed bars exceed it.")
	for i, p := range panels {
		c.panel(margin+i*(panelWidth+panelGap), p)
	}
	c.text("note", margin, height-margin-4, fmt.Sprintf("Commit %.8s on %d CPUs (%s)", r.Commit, r.Machine.CPUs, r.Machine.Model))
	return c.String() + "</svg>\n"
}

func (c *canvas) panel(x int, p panel) {
	c.text("heading", x, rowsTop-46, p.title)
	c.text("note", x, rowsTop-29, "vs. "+p.peer)
	for i, tick := range [2*maxDoublings + 1]string{"¼", "½", "1", "2", "4"} {
		at := x + axisX + (i-maxDoublings)*doubling
		c.text("tick", at, rowsTop-6, tick)
		c.rule("grid", at, len(p.rows))
	}
	for i, row := range p.rows {
		y := rowsTop + i*rowHeight
		c.text("label", x, y+14, strings.ReplaceAll(row.label, "`", ""))
		c.bar(x+axisX, y+4, row)
	}
	c.rule("axis", x+axisX, len(p.rows))
}

// bar draws a ratio, and prints it on the other side of the axis.
func (c *canvas) bar(x, y int, row comparison) {
	class, doublings, tip := "faster", math.Log2(row.ratio), 0.0
	if row.slower() {
		class = "slower"
		c.text("ratio", x+4, y+10, formatRatio(row.ratio))
	} else {
		c.text("ratio left", x-4, y+10, formatRatio(row.ratio))
	}
	if math.Abs(doublings) > maxDoublings {
		doublings, tip = math.Copysign(maxDoublings, doublings), math.Copysign(6, doublings)
	}
	fmt.Fprintf(c, `<path class="%s" d="M%d %dh%.1fl%g 6 %g 6H%[2]dz"/>`+"\n", class, x, y, doublings*doubling, tip, -tip)
}

func (c *canvas) rule(class string, x, rows int) {
	fmt.Fprintf(c, `<path class="%s" d="M%d %dv%d"/>`+"\n", class, x, rowsTop, rows*rowHeight)
}

func (c *canvas) text(class string, x, y int, text string) {
	fmt.Fprintf(c, `<text class="%s" x="%d" y="%d">%s</text>`+"\n", class, x, y, html.EscapeString(text))
}
