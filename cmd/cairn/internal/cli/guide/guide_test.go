package guide

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/tools/testnode"
)

// example is a command line with every feature that the scripts distinguish.
type example struct {
	Server struct{} `cmd:"" help:"Runs. It's first."`
	Fleet  struct {
		Up struct {
			Color string `enum:"red,green" default:"red" help:"Which one."`
			Dir   string `type:"path"`
			Fast  bool
		} `cmd:""`
		Down struct{} `cmd:""`
	} `cmd:"" help:"Many: of them."`
	Secret struct{} `cmd:"" hidden:""`
	Loud   bool     `help:"Print more."`
}

func program(t *testing.T) *Program {
	t.Helper()
	parser, err := kong.New(&example{}, kong.Name("prog"), kong.Description("Does it.\n\n  prog server\n\n.5 is a half."))
	if err != nil {
		t.Fatal(err)
	}
	own := []Flag{{Word: "--port", Value: true}, {Word: "--sync", Value: true, Choices: []string{"yes", "no"}}}
	return &Program{Model: parser.Model.Node, Own: map[string][]Flag{"server": own}}
}

// completionProbes holds, for each shell, code that prints the completions for the last word of
// "$@" ("$argv" in fish). For zsh, it stubs the completion functions that the script calls.
var completionProbes = map[string]string{
	"bash": `source ./script; COMP_WORDS=("$@"); COMP_CWORD=$(($# - 1)); _prog; printf '%s\n' "${COMPREPLY[@]}"`,
	"zsh": `compdef() { }; _files() { }; _describe() { print -l -- ${choices%%:*}; (( $#choices )) }
		source ./script; words=("$@"); CURRENT=$#; _prog | grep -- "^$words[CURRENT]"; true`,
	"fish": `source ./script; complete -C "$argv" | string replace -r '\t.*' ''; true`,
}

// TestCompletion runs each script in its shell.
func TestCompletion(t *testing.T) {
	t.Parallel()
	for shell, ask := range completionProbes {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			path, dir := testnode.Peer(t, shell), t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "script"), []byte(program(t).Completion(shell)), 0o600); err != nil {
				t.Fatal(err)
			}
			for line, want := range map[string]string{
				"prog ":                  "fleet server",
				"prog fl":                "fleet",
				"prog --l":               "--loud",
				"prog fleet ":            "down up",
				"prog fleet up --":       "--color --dir --fast --help --loud",
				"prog fleet up --color ": "green red",
				"prog server --":         "--port --sync",
				"prog server --sync y":   "yes",
			} {
				args := []string{"-c", ask, shell}
				if shell == "fish" {
					args = []string{"--no-config", "-c", ask, line}
				} else {
					args = append(args, strings.Split(line, " ")...)
				}
				cmd := exec.Command(path, args...)
				cmd.Dir = dir
				out, err := cmd.CombinedOutput()
				got := strings.Fields(string(out))
				slices.Sort(got)
				if err != nil || strings.Join(got, " ") != want {
					t.Errorf("%q: %v, %v, want %s", line, got, err, want)
				}
			}
		})
	}
}

func TestManual(t *testing.T) {
	t.Parallel()
	page := program(t).Manual("prog v1", "does it")
	for _, want := range []string{".TH PROG 1 ", "\nprog \\- does it\n", "\n.nf\n  prog server\n", "\n\\&.5 is a half.\n", ".SS prog fleet up\n", "\\-\\-color"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q:\n%s", want, page)
		}
	}
	if strings.Contains(page, "secret") {
		t.Error("the page documents a hidden command")
	}
}
