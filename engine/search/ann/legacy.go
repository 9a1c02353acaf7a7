package ann

import (
	"encoding/binary"
	"slices"

	"github.com/cairndb/cairn/engine/search/vector"
)

// Segments of layout version 1 are read until a merge replaces them. They have no frames and no
// radii, and a partition can have any number of chunks:
//
//	'q' block(4)  records of the form document(4) ordinal(4) copy
//	'w'           dimension(4) vectors(4) partitions(4)
//	'z' chunk(4)  for consecutive partitions: vectors(4) excess(8) centroid
//
// The excess is the amount by which the partition's longest vector exceeds its median length.
const (
	legacyRecordHeader = 8
	legacySummarySize  = 12
	legacyRowHeader    = 12
	// legacyUnclustered is the number of vectors up to which partitions are arbitrary groups.
	legacyUnclustered = 16384
)

func upgradeRecord(dst []byte, old record) record {
	return append(appendRecordHeader(dst, old.doc(), old.ordinal()), old[legacyRecordHeader:]...)
}

// clustered reports whether a partition's vectors are those near its centroid.
func (r *Reader) clustered() bool { return !r.legacy || r.n > legacyUnclustered }

// parseLegacyPartition estimates the radii.
func (r *Reader) parseLegacyPartition(row []byte) partition {
	p := partition{vectors: int(binary.LittleEndian.Uint32(row)), centroid: row[legacyRowHeader:]}
	if r.config.Metric == vector.Cosine {
		p.radii = vector.UnitRadii(p.centroid)
	} else {
		p.radii = vector.Radii{Median: r.legacyRadius, Outer: 4*r.legacyRadius + float64At(row[4:])}
	}
	return p
}

// openLegacy estimates the typical radius from the codes of a few partitions.
func (r *Reader) openLegacy() error {
	r.centroids.rowSize = legacyRowHeader + vector.CopySize(r.config.Dim)
	if r.centroids.count == 0 || !r.clustered() || r.config.Metric == vector.Cosine {
		return nil
	}
	cursor := r.kv.Cursor()
	defer cursor.Close()
	const samples = 9
	radii := make([]float64, samples)
	for i := range radii {
		index := i * r.centroids.count / samples
		p, err := r.partition(index)
		if err == nil {
			err = r.readChunks(cursor, index, p.vectors, func(codes []byte, n int) { radii[i] = vector.CodeRadius(p.centroid, codes, n) })
		}
		if err != nil {
			return err
		}
		cursor.Close() // the next centroid is read through KV
	}
	slices.Sort(radii)
	r.legacyRadius = radii[samples/2]
	return nil
}
