package migrate

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// The scripts feed arbitrary event sequences to one state machine and show its actions.
func TestDataDriven(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "export":
				return runExportScript(t, d)
			case "import":
				return runImportScript(t, d)
			}
			t.Fatalf("%s: unknown command %s", d.Pos, d.Cmd)
			return ""
		})
	})
}

func runExportScript(t *testing.T, d *datadriven.TestData) string {
	var x export
	var b strings.Builder
	for word := range strings.FieldsSeq(d.Input) {
		e := slices.Index(eventNames[:], word)
		if e < 0 {
			t.Fatalf("%s: unknown event %s", d.Pos, word)
		}
		act := x.next(event(e))
		fmt.Fprintf(&b, "%s: %v, %v", word, act, x.state)
		if x.tries > 0 {
			fmt.Fprintf(&b, ", tries %d", x.tries)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func runImportScript(t *testing.T, d *datadriven.TestData) string {
	var x importState
	var b strings.Builder
	for word := range strings.FieldsSeq(d.Input) {
		h := slices.Index(importEventNames[:], word)
		if h < 0 {
			t.Fatalf("%s: unknown event %s", d.Pos, word)
		}
		fmt.Fprintf(&b, "%s: %v, %v\n", word, x.next(importEvent(h)), x.state)
	}
	return b.String()
}

// For any event sequence, an export resumes commands or rolls back only while no proposal is
// outstanding, and its outcome matches the Raft group's decision.
func FuzzExport(f *testing.F) {
	f.Add([]byte{0, 1, 1, 1, 1, 1, 1, 1, 8, 6, 1, 1})
	f.Add([]byte{0, 1, 3, 1, 1, 1, 1, 1, 1, 1, 1, 7, 1, 1})
	f.Fuzz(func(t *testing.T, events []byte) {
		var x export
		proposed, granted := false, false
		for _, e := range events {
			e := event(e) % event(len(eventNames))
			was := x.current
			act := x.next(e)
			if was == actPropose {
				granted = granted || e == evGranted
				proposed = e != evGranted && e != evDenied
			}
			switch {
			case proposed && act != actPropose && act != actNone:
				t.Fatalf("got action %v although a proposal may still be granted", act)
			case act == actPropose:
				proposed = true
			case act == actDrop && !granted:
				t.Fatal("slots were dropped without a grant")
			case granted && (x.state == Failed || x.state == Cancelled || act == actUndo || act == actResume):
				t.Fatalf("got action %v and state %v after the grant", act, x.state)
			}
		}
	})
}

// For any event sequence, an import that has acknowledged the final mark drops its data only if the
// source or the Raft group allows it.
func FuzzImport(f *testing.F) {
	f.Add([]byte{0, 1, 2, 3, 4})
	f.Add([]byte{0, 1, 3, 6, 8})
	f.Fuzz(func(t *testing.T, events []byte) {
		var x importState
		ready := false
		for _, e := range events {
			h := importEvent(e) % importEvent(len(importEventNames))
			switch task := x.next(h); {
			case task == taskReady:
				ready = true
			case task == taskDrop && ready && h != onAbort && h != onNotOwned:
				t.Fatalf("a ready import was dropped after %v", h)
			case task == taskEnd && !ready:
				t.Fatal("served an incomplete import")
			}
		}
	})
}
