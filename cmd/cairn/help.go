package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
)

type helpCmd struct {
	Command []string `arg:"" optional:"" help:"The command, such as cluster status. Omit it to list all commands."`
}

func (c helpCmd) Run(out *output) error { return dispatch(append(c.Command, "--help"), out) }

// tasks groups and orders the commands in --help. Kong's group tags cannot, because they keep the
// order of the command tree.
var tasks = []struct {
	title    string
	commands []string
}{
	{"Run and connect:", []string{"cluster up", "server", "cli", "console", "proxy"}},
	{"Import, export and manage data:", []string{"load", "export", "changes", "compare", "keys usage", "keys delete", "keys purge"}},
	{"Monitor:", []string{"cluster status", "ping"}},
	{"Create and scale a cluster:", []string{
		"cluster create", "cluster add", "cluster remove", "cluster replace", "cluster rebalance", "cluster reconcile",
	}},
	{"Configure and maintain:", []string{"cluster config get", "cluster config set", "cluster acl", "cluster failover", "cluster restart"}},
	{"Back up:", []string{"backup now", "backup list", "backup verify", "backup keep", "backup prune", "backup key", "backup resolve"}},
	{"Restore:", []string{"restore", "cluster restore", "keys history", "keys show"}},
	{"Keep a standby cluster:", []string{"standby run", "standby status", "standby switchover", "standby promote", "standby rejoin"}},
	{"Verify and repair:", []string{"cluster scrub", "check", "repair-log", "cluster recover"}},
	{"Get help:", []string{"help", "completion", "version"}},
}

// printHelp implements kong.HelpPrinter. It flattens the model, which is not used afterwards.
func printHelp(options kong.HelpOptions, ctx *kong.Context) error {
	node := ctx.Selected()
	if node == nil {
		node = ctx.Model.Node
	}
	if n := len(node.Positional); n > 0 && node.Positional[n-1].Passthrough { // kong would put the flags last
		fmt.Fprintf(ctx.Stdout, "Usage: %s [flags]%s\n", commandPath(node),
			strings.TrimSuffix(strings.TrimPrefix(node.Summary(), node.Path()), " [flags]"))
		options.NoAppSummary = true
	}
	leaves := node.Leaves(true)
	for _, task := range tasks {
		for _, name := range task.commands {
			if i := slices.IndexFunc(leaves, func(n *kong.Node) bool { return commandPath(n) == "cairn "+name }); i >= 0 {
				leaf := leaves[i]
				leaf.Group = &kong.Group{Key: task.title, Title: task.title}
				leaves = append(slices.Delete(leaves, i, i+1), leaf)
			}
		}
	}
	node.Children, options.FlagsLast = leaves, true
	return kong.DefaultHelpPrinter(options, ctx)
}
