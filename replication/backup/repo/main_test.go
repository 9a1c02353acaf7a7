package repo

import (
	"flag"
	"testing"

	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
)

func TestMain(m *testing.M) {
	seeds.FixRapid()
	// This precedes the parsing of the flags, so -rapid.checks takes precedence.
	if err := flag.Set("rapid.checks", soak.Size("20", "100")); err != nil {
		panic(err)
	}
	m.Run()
}
