package example

import (
	"strconv"
	"testing"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/types/typetest"
	"github.com/cairndb/cairn/tools/soak"
)

// add returns a function that adds n names to a tally.
func add(n int) typetest.Write {
	return func(t *engine.Txn, k engine.Key) error {
		y, err := Open(t, k)
		for i := 0; i < n && err == nil; i++ {
			_, err = y.Add([]byte(strconv.Itoa(i)), int64(1+i))
		}
		if err != nil {
			return err
		}
		return y.Save()
	}
}

func TestConformance(t *testing.T) {
	t.Parallel()
	typetest.Run(t, Code, map[string]typetest.Write{"one name": add(1), "a few names": add(5), "many names": add(soak.Size(1000, 3000))})
}
