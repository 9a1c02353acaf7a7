package workload

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// Random commands keep values small, and rarely name the same element twice. A boundary case
// instead works on one value, whose elements are numbered. It alternates between two phases:
//
//   - It grows or shrinks the value to a size next to a storage threshold.
//   - It chooses a focus: an element at the edge of a chunk or of the value, or a deleted one. It
//     then sends commands whose arguments are within a few elements of the focus.
//
// It repeats some commands on the next element, and some unchanged, so that they have no effect.

// Runner executes steps on both servers, and returns the oracle's reply to the last one. An error
// ends the case.
type Runner func(steps []Step) (wire.Value, error)

// Shapes returns the names of the values for boundary cases, given the oracle.
func Shapes(o oracle.Oracle) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(shapes)), func(name string) bool {
		return parseFamily(shapes[name].grow, o).total == 0
	})
}

// IsOwn reports whether no oracle has a shape's type, so that Cairn must serve as the oracle.
func IsOwn(shape string) bool { return shapes[shape].own }

// boundaryCase is the state of a boundary case.
type boundaryCase struct {
	*Generator
	*shape
	run Runner

	width      int  // the usual length of an element
	longValues bool // some elements have one of thresholdLengths instead

	live    []int // the numbers of the elements, by rank
	deleted []int // the most recently removed elements
	next    int   // the number of the next new element

	// The arguments of the command being drawn: a run of count elements from at to to.
	at, to     position
	count      int
	valueWidth int
}

// position is an element's number, and its rank or that of its successor.
type position struct{ number, rank int }

// Boundaries runs a boundary case on one of [Shapes], with about n commands besides those that
// resize the value. For restart, see [Generator.Steps].
func (g *Generator) Boundaries(name string, n int, restart string, run Runner) error {
	b := &boundaryCase{Generator: g, shape: shapes[name], run: run, next: 1}
	b.width, b.longValues = g.pickInt([]int{0, 0, 0, 8, 8, 30, 64, 600}), g.rng.IntN(2) == 0
	g.local = b.placeholder
	defer func() { g.local = nil }()
	if _, err := b.send(b.commands(b.limits)); err != nil {
		return err
	}
	for sent := 0; sent < n; {
		if restart != "" && sent >= n/2 {
			if _, err := run([]Step{{Kind: Restart, Args: []string{restart}}}); err != nil {
				return err
			}
			restart = ""
		}
		if err := b.list(); err != nil {
			return err
		}
		if len(b.live) == 0 || g.rng.IntN(3) == 0 {
			if err := b.resize(b.targetSize()); err != nil {
				return err
			}
		}
		commands := b.probes()
		if _, err := b.send(commands); err != nil {
			return err
		}
		sent += len(commands)
	}
	return nil
}

// send runs commands, sometimes as a transaction, in which each has to read the uncommitted writes
// of the earlier ones.
func (b *boundaryCase) send(commands [][]string) (wire.Value, error) {
	if len(commands) > 1 && b.rng.IntN(5) == 0 {
		commands = slices.Concat([][]string{{"MULTI"}}, commands, [][]string{{"EXEC"}})
	}
	steps := make([]Step, len(commands))
	for i, args := range commands {
		steps[i].Args = args
	}
	return b.run(steps)
}

// commands expands one of the lines, if there are any.
func (b *boundaryCase) commands(lines []string) (commands [][]string) {
	if len(lines) == 0 {
		return nil
	}
	args := b.expand(lines)
	for end := slices.Index(args, ";"); end >= 0; end = slices.Index(args, ";") {
		commands, args = append(commands, args[:end]), args[end+1:]
	}
	return append(commands, args)
}

// list reads the numbers of the elements, which also compares the entire value.
func (b *boundaryCase) list() error {
	if _, err := b.send(b.commands(b.setup)); err != nil || b.listing == "" {
		return err
	}
	reply, err := b.send(b.commands([]string{b.listing}))
	if err != nil {
		return err
	}
	var live []int
	if reply.Kind == ':' {
		for i := range int(reply.Int()) {
			live = append(live, i)
		}
		b.next = len(live)
	}
	for _, e := range reply.Elems {
		live = append(live, numberOf(e))
	}
	if b.unordered {
		slices.Sort(live)
	}
	b.setLive(live)
	return nil
}

// numberOf returns the first number in an element of a listing.
func numberOf(e wire.Value) int {
	if len(e.Elems) > 0 {
		return numberOf(e.Elems[0])
	}
	n := 0
	_, _ = fmt.Sscanf(strings.TrimLeft(e.Text, "m0"), "%d", &n) // an empty value counts as 0
	return n
}

func (b *boundaryCase) setLive(live []int) {
	remains := make(map[int]bool, len(live))
	for _, n := range live {
		remains[n], b.next = true, max(b.next, n+1)
	}
	if deleted := slices.DeleteFunc(b.live, func(n int) bool { return remains[n] }); len(deleted) > 0 {
		b.deleted = deleted
	}
	b.live = live
}

// maxValueBytes bounds the size of a value with wide elements.
const maxValueBytes = 700 << 10

// targetSize returns a size next to a threshold, or one that takes a run of that many elements to
// reach. It prefers the low thresholds, which are quicker.
func (b *boundaryCase) targetSize() int {
	size := b.threshold()
	switch b.rng.IntN(8) {
	case 0:
		size = b.rng.IntN(3)
	case 1:
		size = len(b.live) - size
	case 2:
		size += min(len(b.live), slices.Max(b.thresholds))
	case 3: // the limit of a packed value is in bytes
		size = packedBytes/(b.width+8) + b.rng.IntN(20) - 10
	}
	return min(max(size, 0), maxValueBytes/max(b.width, 1))
}

func (b *boundaryCase) threshold() int {
	i := b.rng.IntN(len(b.thresholds))
	if b.rng.IntN(2) == 0 {
		i = b.rng.IntN(i + 1)
	}
	return b.thresholds[i] + b.drift()
}

// drift returns a small distance.
func (b *boundaryCase) drift() int { return b.pickInt([]int{-2, -1, -1, 0, 0, 0, 0, 1, 1, 2}) }

// resize adds or removes elements, and verifies the new size.
func (b *boundaryCase) resize(size int) error {
	var commands [][]string
	after := slices.Clone(b.live)
	switch n := size - len(b.live); {
	case n > 0:
		for i := range n {
			after = append(after, b.next+i)
		}
		commands = b.forEach(b.grow, after, len(b.live), n)
	case n < 0 && size == 0 && (len(b.cut) == 0 || b.rng.IntN(2) == 0):
		commands, after = b.commands([]string{"DEL <key>"}), nil
	case n < 0 && len(b.cut)+len(b.cutFront)+len(b.cutBack) > 0:
		lines, first := b.cut, b.rng.IntN(size+1)
		switch end := b.rng.IntN(3); {
		case end == 0 && b.cutFront != nil:
			lines, first = b.cutFront, 0
		case end == 1 && b.cutBack != nil, lines == nil:
			lines, first = b.cutBack, size
		}
		commands, after = b.forEach(lines, b.live, first, -n), slices.Delete(after, first, first-n)
	}
	if _, err := b.send(commands); err != nil {
		return err
	}
	b.setLive(after)
	if err := b.list(); err != nil || b.estimated || len(b.live) == len(after) {
		return err
	}
	return fmt.Errorf("got %d elements after a resize with %.12q, want %d", len(b.live), commands[0][:min(len(commands[0]), 6)], len(after))
}

// forEach expands one of the lines for the n elements from numbers[first] on. The part of the line
// after "..." is repeated for each element, as a command of its own if nothing precedes it.
func (b *boundaryCase) forEach(lines []string, numbers []int, first, n int) (commands [][]string) {
	b.valueWidth = b.width
	lines = slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		return parseTemplate(line, b.oracle) == nil
	})
	line := b.pick(lines)
	if strings.HasPrefix(line, "@") {
		_, line, _ = strings.Cut(line, " ")
	}
	b.at, b.to, b.count = position{numbers[first], first}, position{numbers[first+n-1], first + n - 1}, n
	head, each, repeats := strings.Cut(line, "...")
	if !repeats {
		return b.commands([]string{line})
	}
	perCommand := 1
	if head != "" {
		perCommand = b.pickInt([]int{n, n, n, 100, 1 + n/10})
	}
	headTemplate, eachTemplate := parseTemplate(head, b.oracle), parseTemplate(each, b.oracle)
	for batch := range slices.Chunk(numbers[first:first+n], perCommand) {
		b.count = len(batch)
		args := headTemplate.expand(b.Generator, nil)
		for _, number := range batch {
			b.at.number = number
			args = eachTemplate.expand(b.Generator, args)
		}
		commands = append(commands, args)
	}
	return commands
}

// probes returns commands whose arguments are near one focus.
func (b *boundaryCase) probes() (commands [][]string) {
	focus := b.focus()
	for range 3 + b.rng.IntN(8) {
		if b.count = 1 + b.rng.IntN(3); b.rng.IntN(6) == 0 {
			b.count = max(b.threshold(), 0)
		}
		if b.valueWidth = b.width; b.longValues && b.rng.IntN(6) == 0 {
			b.valueWidth = b.pickInt(thresholdLengths) + b.drift()
		}
		drift, seed := b.drift(), b.rng.Uint64()
		for _, step := range repetitions[b.rng.IntN(len(repetitions))] {
			commands = append(commands, b.probe(seed, focus, drift+step)...)
		}
	}
	return commands
}

// repetitions are the ways to send a command, as distances from its first element: once, again on
// the same element, or on consecutive ones.
var repetitions = [][]int{{0}, {0}, {0}, {0}, {0, 0}, {0, 1}, {-1, 0, 1}, {0, -1}}

// probe returns the commands that seed selects, for the element at a distance from the focus.
func (b *boundaryCase) probe(seed uint64, focus position, distance int) [][]string {
	b.at = position{max(focus.number+distance, 0), focus.rank + distance}
	b.to = position{b.at.number + b.count - 1, b.at.rank + b.count - 1}
	defer func(rng *rand.Rand) { b.rng = rng }(b.rng)
	b.rng = rand.New(rand.NewPCG(seed, 0))
	return b.commands(b.lines)
}

// focus returns an end of the value, a deleted element, or an edge of a chunk. Depending on the
// type and its history, chunks begin at multiples of a size in numbers or in ranks.
func (b *boundaryCase) focus() position {
	if len(b.live) == 0 {
		return position{b.next, 0}
	}
	last := len(b.live) - 1
	rank, chunk := b.pickInt([]int{0, 0, last, b.rng.IntN(len(b.live))}), b.pickInt(b.chunks)
	edge := func(n int) int { return (n/chunk + b.rng.IntN(2)) * chunk }
	number := b.live[rank]
	switch b.rng.IntN(6) {
	case 0:
		return position{number, rank}
	case 1:
		rank = min(edge(rank), last)
		return position{b.live[rank], rank}
	case 2:
		if len(b.deleted) > 0 {
			number = b.deleted[b.pickInt([]int{0, len(b.deleted) - 1, b.rng.IntN(len(b.deleted))})]
		}
	default:
		number = edge(number)
	}
	rank, _ = slices.BinarySearch(b.live, number)
	return position{number, rank}
}

// thresholdLengths are the lengths of elements at which their storage changes: the limits of a
// listpack's elements, of values in SSTables, of log deltas, of packed values and of listpacks.
var thresholdLengths = []int{64, 512, 1024, packedBytes, 4096, 8192}

// packedBytes is the default of packed-max-bytes.
const packedBytes = 2048

// element returns the text of an element. Without a width, it is an integer.
func element(number, width int) string {
	if width == 0 {
		return strconv.Itoa(number)
	}
	text := fmt.Sprintf("m%07d", number)
	return text + strings.Repeat("x", max(width-len(text), 0))
}

// placeholder returns the value of a placeholder of the shapes.
func (b *boundaryCase) placeholder(name string) (value string, ok bool) {
	switch name {
	case "name":
		return element(b.at.number, b.width), true
	case "word": // a name that starts with <m>
		return element(b.at.number, max(b.width, 1)), true
	case "toname":
		return element(b.to.number, b.width), true
	case "value":
		return element(b.at.number, b.valueWidth), true
	case "json":
		return strconv.Quote(element(b.at.number, b.valueWidth)), true
	case "bytes":
		return strings.Repeat(b.pick([]string{"a", "\x00", "\xff"}), b.count), true
	case "jsonbytes":
		return strconv.Quote(strings.Repeat("a", b.count)), true
	case "before":
		return strings.Repeat("b", max(b.at.rank, 0)), true
	case "after":
		return "(" + strconv.Itoa(b.at.number), true
	case "byrank":
		return fmt.Sprintf("$[%d]", b.at.rank), true
	case "byranks":
		return fmt.Sprintf("$[%d:%d]", b.at.rank, b.to.rank+1), true
	case "byname":
		return fmt.Sprintf("$[%q]", element(b.at.number, b.width)), true
	case "new":
		b.next++
		return strconv.Itoa(b.next - 1), true
	}
	if number, ok := numericPlaceholders[name]; ok {
		return strconv.Itoa(number(b)), true
	}
	value, ok = constants[name]
	return value, ok
}

// numericPlaceholders describe the run of elements that a command works on.
var numericPlaceholders = map[string]func(b *boundaryCase) int{
	"at":       func(b *boundaryCase) int { return b.at.number },
	"to":       func(b *boundaryCase) int { return b.to.number },
	"past":     func(b *boundaryCase) int { return b.to.number + 1 },
	"atbit":    func(b *boundaryCase) int { return max(8*b.at.number-b.rng.IntN(2), 0) },
	"rank":     func(b *boundaryCase) int { return b.at.rank },
	"torank":   func(b *boundaryCase) int { return b.to.rank },
	"pastrank": func(b *boundaryCase) int { return b.to.rank + 1 },
	"backrank": func(b *boundaryCase) int { return b.at.rank - len(b.live) },
	"prevrank": func(b *boundaryCase) int { return b.at.rank - len(b.live) - 1 },
	"count":    func(b *boundaryCase) int { return b.count },
	"rest":     func(b *boundaryCase) int { return max(len(b.live)-b.at.rank, 0) },
	"left":     func(b *boundaryCase) int { return max(len(b.live)-b.count, 0) },
}
