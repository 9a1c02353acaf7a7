package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/testnode"
)

// The last release stores no attributes with its separated values. Each version must give the same
// replies for the files of the other, and for a mixture, directly and through this build's proxy.
func TestSeparatedValuesOfTheLastRelease(t *testing.T) {
	testnode.Parallel(t)
	released, current := testnode.ReleasedBinary(t), testnode.Binary(t)
	n := testnode.Start(t, testnode.CairnOptions(released, filepath.Join(t.TempDir(), "node")))
	value := strings.Repeat("v", 3000)
	const never = "4000000000"
	for round, next := range []string{current, released, current} {
		request := func(line string, i int) []string {
			return strings.Fields(strings.NewReplacer("#", fmt.Sprint(i), "$", value).Replace(line))
		}
		for _, line := range []string{"SET s# $", "SET e# $ EXAT " + never, "HSET h# a $ b $", "HEXPIREAT h# " + never + " FIELDS 1 a"} {
			do(t, n, request(line, round)...)
		}
		do(t, n, "SAVE")
		n.SetProgram(next)
		if err := n.Restart(false); err != nil {
			t.Fatal(err)
		}
		for i := range round + 1 {
			for _, check := range [][2]string{
				{"EXISTS s# e#", "2"}, {"TYPE s#", "string"}, {"STRLEN s#", "3000"}, {"STRLEN e#", "3000"}, {"TTL s#", "-1"},
				{"EXPIRETIME e#", never}, {"HEXISTS h# a", "1"}, {"HSTRLEN h# a", "3000"}, {"HSTRLEN h# b", "3000"},
				{"GET s#", value}, {"HGET h# a", value},
			} {
				if got := do(t, n, request(check[0], i)...); got != check[1] {
					t.Errorf("round %d: %s of round %d: got %.20s, want %.20s", round, check[0], i, got, check[1])
				}
			}
		}
		proxy := testnode.StartProxy(t, n)
		for options, each := range map[string]int{"": 3, "TYPE string": 2, "MATCH h*": 1} {
			v, err := proxy.Do(strings.Fields("SCAN 0 COUNT 100 " + options)...)
			if err != nil || len(v.Elems) != 2 || len(v.Elems[1].Elems) != each*(round+1) {
				t.Errorf("round %d: SCAN %s through the proxy: %v, %v", round, options, v, err)
			}
		}
		proxy.Kill()
	}
}
