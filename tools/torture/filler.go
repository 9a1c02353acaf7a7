package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/cairndb/cairn/engine/wake"
	"github.com/cairndb/cairn/tools/lincheck"
)

// filler writes larger, unchecked values so that logs grow and are truncated, stores flush and
// compact, and migrated slots contain data. Its small changes of them are logged as deltas.
type filler struct {
	client *lincheck.Client
	rng    *rand.Rand
}

const (
	fillerKeys       = 3000
	fillerValue      = 4 << 10
	fillerEdited     = 50
	fillerEditedSize = 20 << 10 // more than one chunk
	fillerInterval   = 4 * time.Millisecond
)

func newFiller(r *lincheck.Router, seed uint64) *filler {
	return &filler{lincheck.NewClient(r, seed), rand.New(rand.NewPCG(seed, 8))}
}

func (f *filler) run(ctx context.Context) {
	defer f.client.Close()
	for i := 0; ctx.Err() == nil; i++ {
		n := f.rng.IntN(fillerKeys)
		value := strings.Repeat(fmt.Sprintf("%08d", i), f.rng.IntN(fillerValue)/8)
		f.client.Do(ctx, []string{"SET", fmt.Sprint("fill:", n), value})
		f.client.Do(ctx, []string{"SETRANGE", fmt.Sprint("fill:", n%fillerEdited), fmt.Sprint(f.rng.IntN(fillerEditedSize)), fmt.Sprint(i)})
		_ = wake.Sleep(ctx, fillerInterval)
	}
}
