package main

import (
	"slices"
	"strings"
	"time"
)

// shrink searches for a shorter sequence of steps that ends in a difference at the same command. It
// removes progressively smaller ranges (delta debugging) until the time budget is spent.
func (c *comparison) shrink(steps []step, d *difference, budget time.Duration) ([]step, *difference) {
	deadline := time.Now().Add(budget)
	if auditor := c.auditor; d.index < len(steps) { // a reply differs, and audits are slow
		c.auditor = nil
		defer func() { c.auditor = auditor }()
	}
	steps = steps[:min(d.index+1, len(steps))]
	for size := max(len(steps)/2, 1); ; size /= 2 {
		for from := 0; from < len(steps); {
			if time.Now().After(deadline) {
				return steps, d
			}
			shorter := slices.Concat(steps[:from], steps[min(from+size, len(steps)):])
			again, err := c.runCase(shorter)
			if err != nil || again == nil || !sameCommand(again.step, d.step) {
				from += size
				continue
			}
			steps, d = shorter[:min(again.index+1, len(shorter))], again
		}
		if size <= 1 {
			return steps, d
		}
	}
}

func sameCommand(a, b step) bool {
	return a.Kind == b.Kind && len(a.Args) > 0 && len(b.Args) > 0 && strings.EqualFold(a.Args[0], b.Args[0])
}
