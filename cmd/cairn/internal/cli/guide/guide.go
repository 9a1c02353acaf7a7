// Package guide generates shell completion scripts and the man page from kong's model of a command
// line, so new commands and flags are covered automatically.
package guide

import (
	"strings"

	"github.com/alecthomas/kong"
)

// Program is a kong model plus the flags that the model lacks.
type Program struct {
	Model *kong.Node
	// Own holds the flags of commands that parse their own arguments, by command name.
	Own map[string][]Flag
}

// Flag is a flag as typed, including its dashes.
type Flag struct {
	Word, Help string
	Value      bool     // the flag takes a value
	Choices    []string // the allowed values; nil for any
}

// command lists the words that may follow a command's name.
type command struct {
	path        string // including the program name, as in "cairn backup list"
	subcommands []Flag
	flags       []Flag
}

func (c *command) words() []Flag { return append(append([]Flag{}, c.subcommands...), c.flags...) }

// commands returns the program itself and all commands that are not hidden.
func (p *Program) commands() []command { return p.commandsUnder(p.Model, p.Model.Name) }

func (p *Program) commandsUnder(n *kong.Node, path string) []command {
	c := command{path: path, flags: p.Own[n.Name]}
	if c.flags == nil {
		for _, group := range n.AllFlags(true) {
			for _, f := range group {
				c.flags = append(c.flags, flagOf(f))
			}
		}
	}
	all := []command{c}
	for _, child := range n.Children {
		if !child.Hidden {
			all[0].subcommands = append(all[0].subcommands, Flag{Word: child.Name, Help: child.Help})
			all = append(all, p.commandsUnder(child, path+" "+child.Name)...)
		}
	}
	return all
}

func flagOf(f *kong.Flag) Flag {
	flag := Flag{Word: "--" + f.Name, Help: f.Help, Value: !f.IsBool()}
	if f.Enum != "" {
		flag.Choices = f.EnumSlice()
	}
	return flag
}

// brief returns the first sentence of a help text, for display next to a completion.
func brief(help string) string {
	first, _, _ := strings.Cut(strings.Join(strings.Fields(help), " "), ". ")
	return strings.TrimSuffix(first, ".")
}
