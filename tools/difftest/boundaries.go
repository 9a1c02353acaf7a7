package main

import (
	"errors"
	"slices"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/workload"
)

// errCaseEnded stops the generator of a boundary case after a difference or a reset.
var errCaseEnded = errors.New("the case has ended")

// shapeOf returns the shape for the boundary case with the given seed. Consecutive seeds take the
// shapes in turn.
func shapeOf(seed uint64, shapes []string) string { return shapes[seed%uint64(len(shapes))] }

// shapes returns the shapes of a campaign: those among names that can be compared with the oracle.
func (c *comparison) shapes(names []string) []string {
	return slices.DeleteFunc(workload.Shapes(c.oracle), func(name string) bool { return !slices.Contains(names, name) })
}

// runBoundaries is runCase for a boundary case, whose steps depend on earlier replies. It returns
// them, so that runCase can repeat the case.
func (c *comparison) runBoundaries(g *workload.Generator, shape string, n int, restart string) (all []step, d *difference, err error) {
	if err := c.prepare(); err != nil {
		return nil, nil, err
	}
	resets := c.resets
	err = g.Boundaries(shape, n, restart, func(steps []step) (last wire.Value, err error) {
		d, err = c.run(steps, len(all))
		all = append(all, steps...)
		if err == nil && (d != nil || c.resets > resets) {
			err = errCaseEnded
		}
		if len(c.recent) > 0 {
			last = c.recent[len(c.recent)-1].Oracle
		}
		return last, err
	})
	switch {
	case errors.Is(err, errCaseEnded):
		return all, d, nil
	case err != nil:
		return all, nil, err
	}
	d, err = c.endCase(len(all))
	return all, d, err
}
