//go:build soak

package main

import (
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestDurability runs a short campaign of -mode durability.
func TestDurability(t *testing.T) {
	c := &campaign{
		seed: seeds.Next(t), duration: 3 * time.Minute, out: t.Output(),
		fleet: fleetOptions{binary: testnode.Binary(t), dir: dirKeptOnFailure(t), timeout: time.Second, networked: true, limits: true},
	}
	if err := c.checkDurability(t.Context()); err != nil {
		t.Error(err)
	}
}
