package types

import (
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
)

func TestMain(m *testing.M) {
	seeds.FixRapid()
	m.Run()
}
