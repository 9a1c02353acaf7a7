package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/testnode"
)

// checkedRequest is a command with the check of its reply.
type checkedRequest struct {
	args []string
	// check returns how many keys or elements the reply accounts for, or false if it is wrong.
	check func(wire.Value) (units int, ok bool)
}

// requestSource returns a client's next request. It returns false when the client is done.
type requestSource func() (checkedRequest, bool)

// coldRow is one row of the table.
type coldRow struct {
	name              string
	clients, pipeline int
	// duration is 0 for a row that runs until its sources are done.
	duration time.Duration
	// rate limits the requests per second of all clients together; 0 is unlimited.
	rate int
	// source is called once per client.
	source func(client int, rng *rand.Rand) requestSource
}

// coldResult has the server's costs per key or element.
type coldResult struct {
	units         int     // keys or elements
	rate          float64 // per second
	cpu           float64 // microseconds
	read, written float64 // bytes that reached the block layer
	// Latencies are those of pipelines.
	p99, p999, longest time.Duration
}

// run sends the row's requests, and returns the number of keys or elements and the latencies. One
// wrong reply fails it.
func (r *coldRow) run(ctx context.Context, addr string, seed uint64) (units int, latencies *histogram, err error) {
	clients := make([]coldClient, r.clients)
	group, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for i := range clients {
		clients[i] = coldClient{row: r, number: i, next: r.source(i, rand.New(rand.NewPCG(seed, uint64(i))))}
		group.Go(func() error { return clients[i].run(ctx, addr, start) })
	}
	if err := group.Wait(); err != nil {
		return 0, nil, fmt.Errorf("%s: %w", r.name, err)
	}
	latencies = new(histogram)
	for i := range clients {
		units += clients[i].units
		latencies.merge(&clients[i].latencies)
	}
	if units == 0 {
		return 0, nil, fmt.Errorf("%s: no request was completed", r.name)
	}
	return units, latencies, nil
}

// measure runs the row against a server and reads the server's accounting around it.
func (r *coldRow) measure(ctx context.Context, n *testnode.Node, seed uint64) (coldResult, error) {
	before, err := n.Usage()
	if err != nil {
		return coldResult{}, err
	}
	start := time.Now()
	count, latencies, err := r.run(ctx, n.Addr(), seed)
	if err != nil {
		return coldResult{}, err
	}
	units, elapsed := float64(count), time.Since(start)
	after, err := n.Usage()
	if err != nil {
		return coldResult{}, err
	}
	return coldResult{
		units:   count,
		rate:    units / elapsed.Seconds(),
		cpu:     float64((after.CPU() - before.CPU()).Microseconds()) / units,
		read:    float64(after.Read-before.Read) / units,
		written: float64(after.Written-before.Written) / units,
		p99:     latencies.quantile(0.99),
		p999:    latencies.quantile(0.999),
		longest: latencies.longest,
	}, nil
}

type coldClient struct {
	row       *coldRow
	number    int
	next      requestSource
	units     int
	latencies histogram
}

func (c *coldClient) run(ctx context.Context, addr string, start time.Time) error {
	conn, err := wire.Dial(addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	conn.Timeout = 5 * time.Minute // a write stall is a result, not a failure
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	r := c.row
	var batch []checkedRequest
	for round := 0; round == 0 || r.duration == 0 || time.Since(start) < r.duration; round++ {
		for batch = batch[:0]; len(batch) < r.pipeline; {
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
		if r.rate > 0 {
			// A request that a stall has delayed counts from when it was due.
			due := start.Add(time.Duration((round*r.clients+c.number)*r.pipeline) * time.Second / time.Duration(r.rate))
			if wait := time.Until(due); wait > 0 {
				time.Sleep(wait)
				due = time.Now()
			}
			sent = due
		}
		if err := c.exchange(conn, batch); err != nil {
			return err
		}
		c.latencies.add(time.Since(sent))
	}
	return nil
}

func (c *coldClient) exchange(conn *wire.Conn, batch []checkedRequest) error {
	for _, request := range batch {
		if err := conn.Send(request.args...); err != nil {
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
		units, ok := request.check(reply)
		if !ok || reply.IsError() {
			return fmt.Errorf("wrong reply to %.100q: %.300s", strings.Join(request.args, " "), reply.String())
		}
		c.units += units
	}
	return nil
}
