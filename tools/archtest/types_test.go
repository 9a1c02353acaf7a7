package archtest

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"
)

// TestTypesAreLinked checks that the package of the command table, and so every server program,
// links each data type except the example.
func TestTypesAreLinked(t *testing.T) {
	t.Parallel()
	imports := make(map[string][]string)
	for _, p := range packages(t) {
		imports[p.ImportPath] = p.Imports
	}
	for _, root := range []string{"server/handlers", "cmd/cairn"} {
		linked := make(map[string]bool)
		for todo := []string{module + root}; len(todo) > 0; todo = todo[1:] {
			if !linked[todo[0]] {
				linked[todo[0]] = true
				todo = append(todo, imports[todo[0]]...)
			}
		}
		for path := range imports {
			name, isType := strings.CutPrefix(path, module+"engine/types/")
			if want := name != "example" && name != "typetest"; isType && linked[path] != want {
				t.Errorf("%s links %s: %v, want %v; see Families in server/handlers", root, path, linked[path], want)
			}
		}
	}
}

// TestTypesRegisterDuringInit checks that the registry, which has no lock, is constant once a
// program runs.
func TestTypesRegisterDuringInit(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("../../engine/types/*/*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("found no source files: %v", err)
	}
	for _, path := range files {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				return n.Name.Name != "init"
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "types" && n.Sel.Name == "Register" {
					t.Errorf("%s calls types.Register outside an init function", path)
				}
			}
			return true
		})
	}
}
