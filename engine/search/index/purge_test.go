package index

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/erasetest"
	"github.com/cairndb/cairn/engine/search/schema"
	"github.com/cairndb/cairn/engine/search/vector"
)

func lowerMarker() string { return strings.ToLower(erasetest.Marker()) }

func (n *node) remove(names ...string) {
	n.t.Helper()
	n.update(func(t *engine.Txn) (err error) {
		for i := 0; i < len(names) && err == nil; i++ {
			_, err = t.Delete(n.key(0, names[i]))
		}
		return err
	})
}

// persist writes the indexes to their files.
func (n *node) persist() {
	n.t.Helper()
	n.verify()
	n.stop()
	n.start()
}

func TestPurgeErasesDeletedDocuments(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{})
	n.define(0, "a", "PREFIX 1 a: SCHEMA t TEXT g TAG s TEXT SORTABLE NOINDEX n NUMERIC")
	n.define(0, "b", "PREFIX 1 b: SCHEMA t TEXT")
	name, term, tag, sorted, invalid, dropped, kept := lowerMarker(), lowerMarker(), lowerMarker(), lowerMarker(), lowerMarker(), lowerMarker(), lowerMarker()
	n.fill(0, 200, "other")
	n.update(func(t *engine.Txn) error {
		return errors.Join(
			setHash(t, n.key(0, "a:"+name), "t", term, "s", sorted), setHash(t, n.key(0, "a:changed"), "g", tag),
			setHash(t, n.key(0, "a:"+invalid), "n", "not a number"), setHash(t, n.key(0, "b:1"), "t", dropped),
			setHash(t, n.key(0, "a:kept"), "t", kept))
	})
	n.persist()
	n.remove("a:"+name, "a:"+invalid)
	n.update(func(t *engine.Txn) error { return setHash(t, n.key(0, "a:changed"), "g", "new") })
	n.persist()
	n.verify()
	n.define(0, "b", "")
	gone := []string{name, term, tag, sorted, invalid, dropped}
	erasetest.Require(t, n.mem, searchDir, gone...)

	v := n.view(0, "a")
	ctx, cancel := context.WithTimeout(n.ctx, 300*time.Millisecond)
	defer cancel()
	if err := n.m.Purge(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v while a query reads the old segment, want a timeout", err)
	}
	v.Release()
	n.must(n.m.Purge(n.ctx))
	erasetest.Forbid(t, n.mem, searchDir, gone...)
	erasetest.Require(t, n.mem, searchDir, kept)
	n.fill(200, 210, "later")
	n.persist()
	n.verify()

	n.define(0, "a", "")
	n.must(n.m.Purge(n.ctx))
	if n.hasFiles() {
		t.Error("got index files after the last index was dropped and purged, want none")
	}
}

// An origin is an exact copy of a vector, and a merge would keep it.
func TestPurgeErasesVectorOrigins(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{})
	n.define(0, "a", "PREFIX 1 a: SCHEMA v VECTOR FLAT 6 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2")
	vectors := make([]string, 300)
	for i := range vectors {
		var b []byte
		for j := range 8 {
			b = binary.LittleEndian.AppendUint32(b, math.Float32bits(float32(1000*float64(j+1)+math.Sin(float64(i*8+j)))))
		}
		vectors[i] = string(b)
		n.update(func(t *engine.Txn) error { return setHash(t, n.key(0, fmt.Sprint("a:", i)), "v", vectors[i]) })
	}
	n.persist()
	found, err := erasetest.Find(n.mem, searchDir, vectors...)
	n.must(err)
	var origins []string
	for i, v := range vectors {
		if len(found[v]) > 0 {
			origins = append(origins, v)
			n.remove(fmt.Sprint("a:", i))
		}
	}
	if len(origins) == 0 || len(origins) > len(vectors)/10 {
		t.Fatalf("got %d origins, want a few", len(origins))
	}
	n.must(n.m.Purge(n.ctx))
	erasetest.Forbid(t, n.mem, searchDir, origins...)
	n.verify()
}

func TestIndexesReleaseTheLogForAPurge(t *testing.T) {
	t.Parallel()
	n := newNode(t, Options{})
	n.define(0, "a", "PREFIX 1 a: SCHEMA t TEXT")
	n.persist()
	marker := erasetest.Marker()
	n.update(func(t *engine.Txn) error { return setHash(t, n.key(0, "unindexed"), "t", marker) })
	n.remove("unindexed")
	_, err := n.s.Purge(n.ctx, nil)
	n.must(err)
	erasetest.Forbid(t, n.mem, dataDir, marker)
}

// A partition of duplicates has their vector as its centroid.
func TestPurgeErasesCentroids(t *testing.T) {
	t.Parallel()
	const dim = 32
	n, rng := newNode(t, Options{}), rand.New(rand.NewPCG(1, 2))
	n.define(0, "a", "PREFIX 1 a: SCHEMA v VECTOR HNSW 6 TYPE FLOAT32 DIM 32 DISTANCE_METRIC COSINE")
	var names []string
	var v []float32
	var blob []byte
	for i := range 2000 {
		name := fmt.Sprint("a:", i)
		if i <= 1400 {
			v, blob = nil, nil
			for j := range dim {
				v = append(v, float32(rng.NormFloat64()))
				blob = binary.LittleEndian.AppendUint32(blob, math.Float32bits(v[j]))
			}
		}
		if i >= 1400 {
			names = append(names, name)
		}
		n.update(func(t *engine.Txn) error { return setHash(t, n.key(0, name), "v", string(blob)) })
	}
	n.persist()
	quantized := vector.NewQuantizer(dim, new(schema.Field).ANN().Seed).AppendCopy(nil, v)
	marker := string(quantized[len(quantized)-vector.Padded(dim):])
	erasetest.Require(t, n.mem, searchDir, marker)
	n.remove(names...)
	n.must(n.m.Purge(n.ctx))
	erasetest.Forbid(t, n.mem, searchDir, marker, string(blob))
	n.verify()
}
