package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/cairndb/cairn/tools/soak"
	"github.com/cairndb/cairn/tools/testnode"
)

// TestManualLibrary follows the section "Go library" of docs/guides/install.md in a new module.
func TestManualLibrary(t *testing.T) {
	testnode.Parallel(t)
	root, err := testnode.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`(?m)^go mod .*`).FindAllString(manualPage(t, "guides/install.md"), -1)
	if len(commands) == 0 {
		t.Fatal("the page has no go mod commands")
	}
	example, err := os.ReadFile(filepath.Join(root, "engine", "types", "example_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	program := strings.NewReplacer("package types_test", "package main", "func Example()", "func main()").Replace(string(example))
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o644); err != nil {
		t.Fatal(err)
	}
	runGo(t, dir, nil, "mod", "init", "example.com/embed")
	for _, command := range commands {
		args := strings.Fields(command)[1:]
		for i := range args {
			args[i] = strings.ReplaceAll(args[i], "CHECKOUT", root)
		}
		runGo(t, dir, nil, args...)
	}
	offline := []string{"GOPROXY=off", "GOSUMDB=off"}
	// This fails if a dependency is missing or an import is not allowed.
	runGo(t, dir, offline, "list", "-deps", ".")
	// The build cache holds the engine only as compiled for this module, so only a soak run builds
	// the example in the new module.
	if got := runGo(t, soak.Size(root, dir), offline, "run", filepath.Join(dir, "main.go")); got != "Ada\n2 keys\n" {
		t.Errorf("the example printed %q", got)
	}
}

// runGo runs the go command in dir with additional environment variables, and returns its output.
func runGo(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	return string(out)
}
