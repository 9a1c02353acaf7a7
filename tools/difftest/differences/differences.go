// Package differences lists where Cairn intentionally behaves differently from Redis and Valkey.
// The differential tester accepts only these differences, and docs/reference/differences.md is
// generated from them.
package differences

import (
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// Section is a group of differences from the same oracles.
type Section struct {
	Title, Intro string
	From         oracle.Oracle
	Entries      []Difference
}

// Sections is the complete list, in the order of the page.
var Sections = slices.Concat(byDesign, byVersion)

// Difference is one intended difference.
type Difference struct {
	Name string
	// Cairn describes Cairn's behaviour. Note gives the reason in a section about all oracles, and
	// the oracle's behaviour in the others.
	Cairn, Note string
	// Commands are the commands whose rows in docs/reference/commands.md refer to this entry.
	// "config|*" means every subcommand, and "*|help" every subcommand of that name.
	Commands string
	// match reports whether two replies differ in this way. It is nil if the tester does not
	// generate such a case, or compares it with a dedicated rule.
	match func(Exchange) bool
	// diverges is set if the servers can be in different states afterwards.
	diverges bool
}

// Exchange is a command with the replies of an oracle and of Cairn.
type Exchange struct {
	Args          []string
	Oracle, Cairn wire.Value
}

// RawRequest is the name of a command whose argument was sent verbatim. The texts of its replies
// are all the bytes that the servers returned.
const RawRequest = "(raw)"

// Verdict classifies two replies that are not equal.
type Verdict uint8

// The verdicts.
const (
	Unlisted Verdict = iota // the difference is a bug
	Intended
	Diverged // intended, and later replies can differ as a consequence
)

// Judge looks up the difference between the replies of an oracle and of Cairn.
func Judge(o oracle.Oracle, x Exchange) Verdict {
	for _, s := range Sections {
		if !o.In(s.From) {
			continue
		}
		for _, d := range s.Entries {
			switch {
			case d.match == nil || !d.match(x):
			case d.diverges:
				return Diverged
			default:
				return Intended
			}
		}
	}
	return Unlisted
}

// is reports whether the command has one of the names.
func (x Exchange) is(names ...string) bool {
	return slices.Contains(names, strings.ToLower(x.Args[0]))
}

// bothFail reports whether both servers rejected the command.
func (x Exchange) bothFail() bool { return x.Oracle.IsError() && x.Cairn.IsError() }

// encodings reports whether the command is OBJECT ENCODING, and each reply is one of the given
// space-separated names.
func (x Exchange) encodings(ofOracle, ofCairn string) bool {
	return Is(x.Args, "object", "encoding") &&
		slices.Contains(strings.Fields(ofOracle), x.Oracle.Text) && slices.Contains(strings.Fields(ofCairn), x.Cairn.Text)
}

// fails reports whether a reply is an error that contains one of the texts.
func fails(v wire.Value, texts ...string) bool {
	return v.IsError() && slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(v.Text, text) })
}

// Is reports whether args call the command, with one of the subcommands if any are given.
func Is(args []string, name string, subcommands ...string) bool {
	if !strings.EqualFold(args[0], name) {
		return false
	}
	return len(subcommands) == 0 || len(args) > 1 && Has(args[:2], subcommands...)
}

// Has reports whether one of the arguments of a command is one of the options, ignoring case.
func Has(args []string, options ...string) bool {
	return slices.ContainsFunc(args[1:], func(a string) bool {
		return slices.ContainsFunc(options, func(option string) bool { return strings.EqualFold(a, option) })
	})
}
