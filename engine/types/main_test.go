package types

import (
	"flag"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

func TestMain(m *testing.M) {
	seeds.FixRapid()
	// This runs before the flags are parsed, so -rapid.checks on the command line takes precedence.
	if err := flag.Set("rapid.checks", soak.Size("30", "100")); err != nil {
		panic(err)
	}
	m.Run()
}
