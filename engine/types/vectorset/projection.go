package vectorset

import (
	"cmp"
	"math"
	"math/bits"
)

// The standard projection is that of Redis 8.8: the first rows of a Hadamard matrix, divided by the
// square root of the input dimension. It is computed, not stored. A set that comes from an older
// Redis has a random matrix, which is stored.

// standardEntry returns an entry of the standard matrix. scale is the value of the entries in its
// first row.
func standardEntry(scale float32, row, column int) float32 {
	return math.Float32frombits(math.Float32bits(scale) | uint32(bits.OnesCount32(uint32(row&column)))<<31)
}

func (c *Config) standardScale() float32 { return 1 / float32(math.Sqrt(float64(c.InputDim))) }

func (c *Config) matrixLen() int { return 4 * c.Dim * c.InputDim }

func (c *Config) isStandard(matrix []byte) bool {
	scale := c.standardScale()
	for i := range len(matrix) / 4 {
		if floatAt(matrix, i) != standardEntry(scale, i/c.InputDim, i%c.InputDim) {
			return false
		}
	}
	return true
}

// matrix returns the stored projection matrix, or nil if there is none.
func (s *Set) matrix() ([]byte, error) {
	if !s.storesMatrix {
		return nil, nil
	}
	matrix, _, err := s.txn.GetSub(s.key.Slot, s.header.ID, []byte{matrixPrefix})
	if len(matrix) != s.matrixLen() {
		return nil, cmp.Or(err, errCorrupt)
	}
	return matrix, nil
}

// Project reduces a vector of dimension InputDim to dimension Dim.
func (s *Set) Project(v []float32) ([]float32, error) {
	matrix, err := s.matrix()
	if err != nil {
		return nil, err
	}
	reduced, scale := make([]float32, s.Dim), s.standardScale()
	for row := range reduced {
		var sum float32
		if matrix == nil {
			for column, x := range v {
				sum += float32(x * standardEntry(scale, row, column))
			}
		} else {
			for column, x := range v {
				sum += float32(x * floatAt(matrix, row*len(v)+column))
			}
		}
		reduced[row] = sum
	}
	return reduced, nil
}
