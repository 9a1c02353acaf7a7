package main

import (
	"fmt"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/guide"
	"github.com/cairndb/cairn/server/config"
)

type completionCmd struct {
	Shell string `arg:"" enum:"bash,zsh,fish" help:"bash, zsh or fish."`
}

// Help is shown by "cairn completion --help".
func (completionCmd) Help() string {
	return `Packages install these scripts. To enable completion in the current shell:

  source <(cairn completion bash)    # likewise for zsh
  cairn completion fish | source`
}

func (c completionCmd) Run(ctx *kong.Context, out *output) error {
	_, err := fmt.Fprint(out.stdout, program(ctx.Model.Node).Completion(c.Shell))
	return err
}

// manualCmd prints the man page that the packages install.
type manualCmd struct{}

func (manualCmd) Run(ctx *kong.Context, out *output) error {
	_, err := fmt.Fprint(out.stdout, program(ctx.Model.Node).Manual("cairn "+programVersion(), "a durable, disk-backed cluster database that speaks the Redis protocol"))
	return err
}

// program extends kong's model with the flags of "cairn server", which are the directives.
func program(model *kong.Node) *guide.Program {
	server := []guide.Flag{{Word: "--help", Help: "Show help."}, {Word: "--version", Help: "Print the version."}}
	for _, d := range config.Directives() {
		if d.Flags&config.Ignored != 0 {
			continue
		}
		server = append(server, guide.Flag{Word: "--" + d.Name, Value: true, Choices: d.Choices()})
	}
	return &guide.Program{Model: model, Own: map[string][]guide.Flag{"server": server}}
}
