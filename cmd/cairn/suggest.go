package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/cairndb/cairn/server/config"
)

// selectCommand follows the command names in args. It returns the last command that they name, and
// the indexes of the remaining arguments that are neither flags nor their values.
func selectCommand(node *kong.Node, args []string) (_ *kong.Node, rest []int) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch child := childNamed(node, args[i]); {
		case child != nil && len(rest) == 0:
			node = child
		case strings.HasPrefix(args[i], "-") && !negativeNumber.MatchString(args[i]):
			if takesValue(node, args[i]) {
				i++
			}
		default:
			rest = append(rest, i)
		}
	}
	return node, rest
}

func childNamed(node *kong.Node, name string) *kong.Node {
	for _, child := range node.Children {
		if child.Name == name || slices.Contains(child.Aliases, name) {
			return child
		}
	}
	return nil
}

// takesValue reports whether arg is a flag whose value is the next argument. It considers the flags
// of node, its ancestors and its direct subcommands.
func takesValue(node *kong.Node, arg string) bool {
	flags := slices.Concat(node.AllFlags(false)...)
	for _, child := range node.Children {
		flags = append(flags, child.Flags...)
	}
	return slices.ContainsFunc(flags, func(f *kong.Flag) bool { return arg == "--"+f.Name && !f.IsBool() })
}

// looksLikeAddress reports whether a word could be a port, host:port, a socket or a URL.
func looksLikeAddress(word string) bool {
	return strings.ContainsAny(word, ":/@") || word != "" && strings.Trim(word, "0123456789") == ""
}

// explainParseError names the help page for an invalid command line, and suggests a replacement for
// an unknown command.
func explainParseError(root *kong.Node, args []string, err error) error {
	node, rest := selectCommand(root, args)
	if len(node.Children) > 0 && len(rest) > 0 {
		word, names := args[rest[0]], []string{}
		for _, child := range node.Children {
			if !child.Hidden {
				names = append(names, child.Name)
			}
		}
		if word == "help" {
			return usageError("unknown command %q; did you mean %q?", word, node.FullPath()+" --help")
		}
		if near := similarCommand(root, node, word, names); near != nil {
			return usageError("unknown command %q; did you mean %q?", word, commandPath(near))
		}
		switch {
		case node.DefaultCmd != nil:
		// The message omits the word, which may contain a password.
		case looksLikeAddress(word):
			return usageError("%s needs a command before the address: %s", node.FullPath(), strings.Join(names, ", "))
		default:
			return usageError("unknown command %q; %s has: %s", word, node.FullPath(), strings.Join(names, ", "))
		}
	}
	if advice := redisCLIAdvice(err); node.Name == "cli" && advice != "" {
		return usageError("%s", advice)
	}
	// Kong ends a list at the first flag. The word is not added to the list, because it could also be
	// the rest of a flag's unquoted value.
	if slices.ContainsFunc(node.Positional, (*kong.Value).IsSlice) && strings.HasPrefix(err.Error(), "unexpected argument") {
		err = fmt.Errorf("%w; put all arguments before the flags, and quote values that contain spaces", err)
	}
	return usageError("%w (see %s --help)", err, commandPath(node))
}

// commandPath returns the words that select a command. Unlike FullPath, it omits aliases.
func commandPath(node *kong.Node) string {
	if node.Parent == nil {
		return node.Name
	}
	return commandPath(node.Parent) + " " + node.Name
}

// synonyms maps the names that redis-cli --cluster and shells use to those of Cairn's commands.
var synonyms = map[string][]string{
	"add-node": {"add"}, "del-node": {"remove"}, "reshard": {"rebalance"}, "info": {"status"}, "rm": {"remove", "delete"},
}

// similarCommand returns the command below node that word is a synonym or misspelling of, or else
// the command of that name elsewhere, as in "cairn status". It returns nil if there is none.
func similarCommand(root, node *kong.Node, word string, names []string) *kong.Node {
	if looksLikeAddress(word) {
		return nil
	}
	for _, name := range synonyms[word] {
		if slices.Contains(names, name) {
			return childNamed(node, name)
		}
	}
	if near := config.Closest(strings.ToLower(word), names); near != "" {
		return childNamed(node, near)
	}
	for _, group := range append([]*kong.Node{root}, root.Children...) {
		if other := childNamed(group, word); other != nil && !other.Hidden {
			return other
		}
	}
	if i := slices.IndexFunc(names, func(name string) bool { return len(word) > 1 && strings.HasPrefix(name, word) }); i >= 0 {
		return childNamed(node, names[i])
	}
	return nil
}

// didYouMean returns a suggestion to append to an error about word, or "".
func didYouMean(word string, known []string) string {
	if near := config.Closest(word, known); near != "" && near != word {
		return fmt.Sprintf("; did you mean %q?", near)
	}
	return ""
}
