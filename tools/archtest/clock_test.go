package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A test cannot step its own wall clock, so this one looks for the expressions that would follow
// such a step.
func TestTimeoutsUseTheMonotonicClock(t *testing.T) {
	t.Parallel()
	wallClock := regexp.MustCompile(`time\.Now\(\)(\.Add\(.*\))?\.UnixNano\(\)|time\.(Since|Until)\(time\.Unix\(|time\.Now\(\)\.UnixMilli\(\) ?- ?[\w.]+\.Load\(\)`)
	for _, p := range packages(t) {
		layer, _, _ := strings.Cut(strings.TrimPrefix(p.ImportPath, module), "/")
		if layer == "tools" || layer == "bench" || layer == "cmd" {
			continue
		}
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if found := wallClock.Find(source); found != nil {
				t.Errorf("%s/%s: %s follows steps of the clock; use wake.Nanos", p.ImportPath, name, found)
			}
		}
	}
}
