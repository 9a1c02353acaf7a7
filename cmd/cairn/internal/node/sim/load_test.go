package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/lincheck"
	"github.com/cairndb/cairn/tools/poll"
	"github.com/cairndb/cairn/tools/soak"
)

// writer writes unique values sequentially to the keys of one slot, follows the slot's owner, and
// records the acknowledged writes.
type writer struct {
	t     *testing.T
	nodes []*Node
	tag   string
	// timeout is how long the writer waits for a reply before it tries another node.
	timeout  time.Duration
	interval time.Duration // between writes
	stop     func()

	mu     sync.Mutex
	acked  map[string]string
	last   time.Time     // time of the last acknowledgement
	gap    time.Duration // longest time between two acknowledgements
	errors map[string]int
}

const writeInterval = 5 * time.Millisecond

func startWriter(t *testing.T, nodes []*Node, tag string) *writer {
	return startWriterWithTimeout(t, nodes, tag, 300*time.Millisecond)
}

// startSlowWriter is for tests that last for minutes of virtual time.
func startSlowWriter(t *testing.T, nodes []*Node, tag string) *writer {
	return newWriter(t, nodes, tag, 300*time.Millisecond, soak.Size[time.Duration](5, 1)*writeInterval)
}

func startWriterWithTimeout(t *testing.T, nodes []*Node, tag string, timeout time.Duration) *writer {
	return newWriter(t, nodes, tag, timeout, writeInterval)
}

func newWriter(t *testing.T, nodes []*Node, tag string, timeout, interval time.Duration) *writer {
	w := &writer{t: t, nodes: nodes, tag: tag, timeout: timeout, interval: interval, acked: map[string]string{}, errors: map[string]int{}}
	w.stop = background(t, w.run)
	return w
}

// background runs functions until stop is called or the test ends.
func background(t *testing.T, fns ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, fn := range fns {
		wg.Go(func() { fn(ctx) })
	}
	stop = func() {
		cancel()
		wg.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func (w *writer) run(ctx context.Context) {
	var conn *wire.Conn
	for i, at := 0, 0; wake.Sleep(ctx, w.interval) == nil; i++ {
		next := (at + 1) % len(w.nodes)
		if conn == nil {
			var err error
			if conn, err = w.nodes[at].Dial(); err != nil {
				at = next
				continue
			}
			conn.Timeout = w.timeout
		}
		key, value := fmt.Sprintf("{%s}%d", w.tag, i), fmt.Sprint("value-", i)
		v, err := conn.Do("SET", key, value)
		switch {
		case err != nil:
			w.failed("connection")
		case !v.IsError():
			w.acknowledged(key, value)
			continue
		case strings.HasPrefix(v.Text, "MOVED "):
			next = max(0, slices.IndexFunc(w.nodes, func(n *Node) bool { return strings.HasSuffix(v.Text, n.Addr()) }))
		default:
			w.failed(v.Text)
		}
		_ = conn.Close()
		conn, at = nil, next
	}
}

func (w *writer) failed(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.errors[text]++
}

func (w *writer) acknowledged(key, value string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.last.IsZero() {
		w.gap = max(w.gap, time.Since(w.last))
	}
	w.acked[key], w.last = value, time.Now()
}

// resetGap resets the longest gap, and returns the number of acknowledged writes.
func (w *writer) resetGap() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gap = 0
	return len(w.acked)
}

// longestGap returns the longest time between two acknowledgements since resetGap.
func (w *writer) longestGap() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gap
}

// progress waits for n further acknowledgements.
func (w *writer) progress(n int) {
	w.t.Helper()
	w.mu.Lock()
	before := len(w.acked)
	w.mu.Unlock()
	poll.Succeeds(w.t, 30*time.Second, func() error {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.acked) < before+n {
			return fmt.Errorf("%d writes acknowledged, errors %v", len(w.acked)-before, w.errors)
		}
		return nil
	})
}

// lost stops the writer, and counts the acknowledged writes that the slot's owner does not have.
func (w *writer) lost() (n int) {
	w.t.Helper()
	w.stop()
	names := slices.Collect(maps.Keys(w.acked))
	v, err := dial(w.t, owner(w.t, w.nodes, w.tag)).Must(append([]string{"MGET"}, names...)...)
	if err != nil {
		w.t.Fatal(err)
	}
	for i, name := range names {
		if v.Elems[i].Text != w.acked[name] {
			n++
		}
	}
	return n
}

// checkNothingLost stops the writer, and checks that all acknowledged writes are present.
func (w *writer) checkNothingLost() {
	w.t.Helper()
	if lost := w.lost(); lost != 0 {
		w.t.Errorf("%d of %d acknowledged writes lost", lost, len(w.acked))
	}
}

// workload runs package lincheck's workers, which use every data type.
type workload struct {
	*lincheck.Workload
	t      *testing.T
	router *lincheck.Router
	reader *lincheck.Client
	stop   func()
}

func startWorkload(t *testing.T, nodes []*Node, seed uint64, workers int) *workload {
	w := &workload{Workload: lincheck.NewWorkload(seed, nodes[0].sim.log.start), t: t, router: lincheck.NewRouter(target(nodes))}
	w.reader = lincheck.NewClient(w.router, seed)
	fns := make([]func(context.Context), workers)
	for i := range fns {
		fns[i] = func(ctx context.Context) { w.RunWorker(ctx, i, w.router, 20*time.Millisecond) }
	}
	w.stop = background(t, fns...)
	return w
}

func (w *workload) read(o *lincheck.Object) string {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	text, err := o.ReadAll(ctx, w.reader)
	if err != nil {
		w.t.Fatalf("reading %s: %v", o.Name(), err)
	}
	return text
}

// violations stops the workers, reads every object once more, and returns the objects whose history
// is not linearizable.
func (w *workload) violations() (illegal []*lincheck.Object) {
	w.t.Helper()
	w.stop()
	w.RetireAll()
	for _, o := range w.TakeRetired() {
		w.read(o)
		switch o.Check() {
		case porcupine.Illegal:
			illegal = append(illegal, o)
		case porcupine.Unknown:
			w.t.Logf("no verdict on the history of %v", o)
		}
	}
	return illegal
}

// check stops the workers, and checks that all histories are linearizable.
func (w *workload) check() {
	w.t.Helper()
	if illegal := w.violations(); len(illegal) > 0 {
		w.t.Errorf("%d histories are not linearizable, such as that of %v", len(illegal), illegal[0])
	}
	operations, unknown, _ := w.Counts()
	w.t.Logf("%d operations, %d with an unknown outcome", operations, unknown)
}

// staticKeys is a number of keys that are written once and must never change.
type staticKeys struct {
	t     *testing.T
	nodes []*Node
	count int
}

func loadKeys(t *testing.T, nodes []*Node, count int) staticKeys {
	t.Helper()
	k := staticKeys{t, nodes, count}
	k.each(func(key, value string) ([]string, string) { return []string{"SET", key, value}, "OK" })
	return k
}

func (k staticKeys) verify() {
	k.t.Helper()
	k.each(func(key, value string) ([]string, string) { return []string{"GET", key}, value })
}

// each sends one command per key, in one pipeline per node, and checks the replies.
func (k staticKeys) each(request func(key, value string) (command []string, want string)) {
	k.t.Helper()
	owners := slotOwners(k.t, k.nodes[0])
	for _, n := range k.nodes {
		conn := dial(k.t, n)
		var wanted [][2]string
		for i := range k.count {
			if key := fmt.Sprint("static:", i); owners[keys.Slot([]byte(key))] == n.Addr() {
				command, want := request(key, fmt.Sprint("value ", i))
				wanted = append(wanted, [2]string{key, want})
				_ = conn.Send(command...) // Flush returns the error
			}
		}
		if err := conn.Flush(); err != nil {
			k.t.Fatal(err)
		}
		for _, w := range wanted {
			if v, err := conn.Receive(); err != nil || v.Text != w[1] {
				k.t.Fatalf("%s on %v: got %v, %v; want %q", w[0], n, v, err, w[1])
			}
		}
	}
}
