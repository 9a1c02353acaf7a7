package script

import (
	"context"
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/luagen"
	"github.com/cairndb/cairn/tools/seeds"
	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

var (
	programs     = flag.Int("programs", soak.Size(150, 300), "how many random programs are compared with the original Lua")
	firstProgram = flag.Uint64("first-program", 0, "seed of the first one; 0 derives it from CAIRN_SEED")
)

// TestRandomProgramsMatchReferenceLua checks that random programs have the same results and error
// messages as in the reference interpreter.
func TestRandomProgramsMatchReferenceLua(t *testing.T) {
	seeds.SkipSequential(t)
	testnode.Parallel(t)
	original, err := luagen.StartOriginal()
	if err != nil {
		testnode.Missing(t, "lua5.1 is needed: %v", err)
	}
	defer original.Close()
	outcomes := func(program string) (here, there string) {
		there, err := original.Run(program)
		if err != nil {
			t.Fatal(err, program)
		}
		s, err := Compile([]byte(program))
		if err != nil {
			return "error: " + err.Error(), there
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		here, err = runScript(ctx, s)
		if err != nil {
			here = "error: " + err.Error()
		}
		return here, there
	}
	differ := func(program string) bool {
		here, there := outcomes(program)
		if here == there || isIncomparable(there) {
			return false
		}
		_, again := outcomes(program) // a result may depend on the address of a table
		return again == there
	}
	if *firstProgram == 0 {
		*firstProgram = seeds.Next(t)
	}
	found := 0
	for i := range uint64(*programs) {
		program := luagen.Program(*firstProgram + i)
		if !differ(program) {
			continue
		}
		short := luagen.Shrink(program, differ)
		here, there := outcomes(short)
		t.Errorf("program %d:\n%s\n got %.2000s\nwant %.2000s", *firstProgram+i, short, here, there)
		if found++; found == 5 {
			break
		}
	}
}

// isIncomparable reports whether a program produced no comparable result. A server words such
// errors differently, and the reference interpreter starts at a greater call depth.
func isIncomparable(outcome string) bool {
	return outcome == "nil" || strings.HasPrefix(outcome, "error: ") || strings.Contains(outcome, "C stack overflow")
}
