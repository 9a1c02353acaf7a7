package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A tool whose result would be incomplete or wrong must fail, through package loss. Only the plans
// of cluster changes have other warnings, which describe the state that the operator has asked for.
func TestToolsDoNotWarn(t *testing.T) {
	t.Parallel()
	allowed := []string{"cmd/cairn/internal/cli/loss", "cmd/cairn/internal/operate/admin", "cmd/cairn/internal/operate/lifecycle"}
	warning := regexp.MustCompile(`(?i)"(\w+: )?warning:[^"]*"`)
	for _, p := range packages(t) {
		path := strings.TrimPrefix(p.ImportPath, module)
		if !strings.HasPrefix(path, "cmd/") || slices.Contains(allowed, path) {
			continue
		}
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if found := warning.Find(source); found != nil {
				t.Errorf("%s/%s: %s: return the right result, or call loss.Policy.Check", path, name, found)
			}
		}
	}
}
