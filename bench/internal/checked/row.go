package checked

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// Request is a command with the check of its reply.
type Request struct {
	Args []string
	// Check returns how many keys or elements the reply accounts for, or false if it is wrong.
	Check func(wire.Value) (units int, ok bool)
}

// Source returns a client's next request. It returns false when the client is done.
type Source func() (Request, bool)

// Step sends requests and checks their replies. It returns the number of completed operations, or 0
// when the client is done.
type Step func() (units int, err error)

// Row is one row of the table.
type Row struct {
	Name              string
	Clients, Pipeline int
	// Duration is 0 for a row that runs until its sources are done.
	Duration time.Duration
	// Rate limits the requests per second of all clients together; 0 is unlimited.
	Rate int
	// OnLatency, if set, is called concurrently with the latency of each pipeline.
	OnLatency func(time.Duration)
	// Source is called once per client.
	Source func(client int, rng *rand.Rand) Source
	// Session replaces Source, Pipeline and Rate for clients that use their connection directly. It
	// is called once per client. Latencies are then those of steps.
	Session func(client int, rng *rand.Rand, conn *wire.Conn) Step
}

// Result has the server's costs per key or element.
type Result struct {
	Units         int     // keys or elements
	Rate          float64 // per second
	CPU           float64 // microseconds
	Read, Written float64 // bytes that reached the block layer
	// Latencies are those of pipelines.
	P50, P99, P999, Longest time.Duration
}

// Sample returns the figures that the report publishes.
func (r Result) Sample() harness.Sample {
	return harness.Sample{Value: r.Rate, CPU: r.CPU, P99: r.P99.Seconds() * 1000}
}

// Medians returns the median of each field, or the zero value if there are no results.
func Medians(results []Result) Result {
	return Result{
		Units:   median(results, func(r Result) int { return r.Units }),
		Rate:    median(results, func(r Result) float64 { return r.Rate }),
		CPU:     median(results, func(r Result) float64 { return r.CPU }),
		Read:    median(results, func(r Result) float64 { return r.Read }),
		Written: median(results, func(r Result) float64 { return r.Written }),
		P50:     median(results, func(r Result) time.Duration { return r.P50 }),
		P99:     median(results, func(r Result) time.Duration { return r.P99 }),
		P999:    median(results, func(r Result) time.Duration { return r.P999 }),
		Longest: median(results, func(r Result) time.Duration { return r.Longest }),
	}
}

func median[T int | float64 | time.Duration](results []Result, field func(Result) T) T {
	var values []float64
	for _, r := range results {
		values = append(values, float64(field(r)))
	}
	return T(harness.Median(values))
}

// Run sends the row's requests, and returns the number of keys or elements and the latencies. One
// wrong reply fails it.
func (r *Row) Run(ctx context.Context, addr string, seed uint64) (units int, latencies *Histogram, err error) {
	clients := make([]client, r.Clients)
	group, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i := range clients {
		clients[i] = client{row: r, number: i, rng: rand.New(rand.NewPCG(seed, uint64(i)))}
		if r.Session == nil {
			clients[i].next = r.Source(i, clients[i].rng)
		}
		group.Go(func() error { return clients[i].run(ctx, addr, start) })
	}
	if err := group.Wait(); err != nil {
		return 0, nil, fmt.Errorf("%s: %w", r.Name, err)
	}
	latencies = new(Histogram)
	for i := range clients {
		units += clients[i].units
		latencies.Merge(&clients[i].latencies)
	}
	if units == 0 {
		return 0, nil, fmt.Errorf("%s: no request was completed", r.Name)
	}
	return units, latencies, nil
}

// Measure runs the row against a server and reads the server's accounting around it.
func (r *Row) Measure(ctx context.Context, n *testnode.Node, seed uint64) (Result, error) {
	before, err := n.Usage()
	if err != nil {
		return Result{}, err
	}
	start := time.Now()
	count, latencies, err := r.Run(ctx, n.Addr(), seed)
	if err != nil {
		return Result{}, err
	}
	units, elapsed := float64(count), time.Since(start)
	after, err := n.Usage()
	if err != nil {
		return Result{}, err
	}
	return Result{
		Units:   count,
		Rate:    units / elapsed.Seconds(),
		CPU:     float64((after.CPU() - before.CPU()).Microseconds()) / units,
		Read:    float64(after.Read-before.Read) / units,
		Written: float64(after.Written-before.Written) / units,
		P50:     latencies.Quantile(0.5),
		P99:     latencies.Quantile(0.99),
		P999:    latencies.Quantile(0.999),
		Longest: latencies.longest,
	}, nil
}

type client struct {
	row       *Row
	number    int
	rng       *rand.Rand
	next      Source
	units     int
	latencies Histogram
}

func (c *client) run(ctx context.Context, addr string, start time.Time) error {
	conn, err := wire.Dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = 5 * time.Minute // a write stall is a result, not a failure
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if c.row.Session != nil {
		return c.runSteps(c.row.Session(c.number, c.rng, conn), start)
	}
	return c.runPipelines(conn, start)
}

// continues reports whether a client starts another round. Each client completes at least one.
func (r *Row) continues(round int, start time.Time) bool {
	return round == 0 || r.Duration == 0 || time.Since(start) < r.Duration
}

func (c *client) record(latency time.Duration) {
	if c.latencies.add(latency); c.row.OnLatency != nil {
		c.row.OnLatency(latency)
	}
}

func (c *client) runSteps(step Step, start time.Time) error {
	for round := 0; c.row.continues(round, start); round++ {
		sent := time.Now()
		units, err := step()
		if units == 0 || err != nil {
			return err
		}
		c.units += units
		c.record(time.Since(sent))
	}
	return nil
}

func (c *client) runPipelines(conn *wire.Conn, start time.Time) error {
	r := c.row
	var batch []Request
	for round := 0; r.continues(round, start); round++ {
		for batch = batch[:0]; len(batch) < r.Pipeline; {
			request, ok := c.next()
			if !ok {
				break
			}
			batch = append(batch, request)
		}
		if len(batch) == 0 {
			break
		}
		sent := time.Now()
		if r.Rate > 0 {
			// A request that a stall has delayed counts from when it was due.
			due := start.Add(time.Duration((round*r.Clients+c.number)*r.Pipeline) * time.Second / time.Duration(r.Rate))
			if wait := time.Until(due); wait > 0 {
				time.Sleep(wait)
				due = time.Now()
			}
			sent = due
		}
		if err := c.exchange(conn, batch); err != nil {
			return err
		}
		c.record(time.Since(sent))
	}
	return nil
}

func (c *client) exchange(conn *wire.Conn, batch []Request) error {
	for _, request := range batch {
		if err := conn.Send(request.Args...); err != nil {
			return err
		}
	}
	if err := conn.Flush(); err != nil {
		return err
	}
	for _, request := range batch {
		reply, err := conn.Receive()
		if err != nil {
			return err
		}
		units, ok := request.Check(reply)
		if !ok || reply.IsError() {
			return fmt.Errorf("wrong reply to %.100q: %.300s", strings.Join(request.Args, " "), reply.String())
		}
		c.units += units
	}
	return nil
}

const (
	// LoadClients is the number of connections of a LoadRow.
	LoadClients = 8
	// LoadPipeline is the usual pipeline depth of a LoadRow.
	LoadPipeline = 64
)

// Sustained is the factor by which rows that must outlast the memtables run longer: 60 s instead of
// 8 s.
const Sustained = 7.5

// LoadRow sends request(0) to request(total-1). Request i always goes through client i%LoadClients,
// so requests with the same remainder stay in order.
func LoadRow(name string, total, pipeline int, request func(i int) Request) Row {
	return Row{Name: name, Clients: LoadClients, Pipeline: pipeline, Source: func(client int, _ *rand.Rand) Source {
		i := client - LoadClients
		return func() (Request, bool) {
			if i += LoadClients; i >= total {
				return Request{}, false
			}
			return request(i), true
		}
	}}
}

// TimedRow sends random requests for a time.
func TimedRow(name string, clients, pipeline int, d time.Duration, request func(*rand.Rand) Request) Row {
	return Row{Name: name, Clients: clients, Pipeline: pipeline, Duration: d, Source: func(_ int, rng *rand.Rand) Source {
		return func() (Request, bool) { return request(rng), true }
	}}
}
