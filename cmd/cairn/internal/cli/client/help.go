package client

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/cairndb/cairn/internal/syntax"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/config"
)

const overview = `Type a command, such as SET greeting "hello, world".

  help COMMAND   show a command's syntax, as in "help set"
  help @GROUP    show the commands of a group
  Tab            complete a command or an option; press it twice for a list
  Up, Ctrl-R     recall or search earlier commands
  Ctrl-C         discard the line, or stop waiting for replies
  clear          clear the screen
  quit, Ctrl-D   exit

Groups:
`

// promptCommands are handled by the client, and described in the overview.
var promptCommands = []string{"help", "clear", "exit"}

// userCommands are the CAIRN.* commands for people. The others serve Cairn's tools and nodes.
var userCommands = []string{"cairn.acl", "cairn.backup", "cairn.scrub"}

// isListed reports whether completion and the help for a group offer a command.
func isListed(c *command.Command) bool {
	name, _, _ := strings.Cut(c.Name, "|")
	if strings.HasPrefix(name, "cairn.") {
		return slices.Contains(userCommands, name)
	}
	r := request{name: c.Name}
	return !c.SysCmd && !r.unsupported() && !r.is("restore-asking", "xidmprecord", "xsetid")
}

// help prints the overview, or describes a group or a command with its subcommands.
func help(w io.Writer, words []string) error {
	var text strings.Builder
	topic := strings.ToLower(strings.Join(words, "|"))
	if len(words) == 0 || slices.Contains(promptCommands, topic) {
		text.WriteString(overview)
		for row := range slices.Chunk(groups(), 6) {
			fmt.Fprintln(&text, " ", strings.Join(row, " "))
		}
	}
	commands().EachRow(func(c *command.Command) {
		if len(c.Sub) == 0 && (c.Name == topic || strings.HasPrefix(c.Name, topic+"|") || "@"+c.Group == topic && isListed(c)) {
			fmt.Fprintf(&text, "%s\n  %s\n", syntax.Usage(c.Name, c.Args), c.Summary)
		}
	})
	if text.Len() == 0 {
		if near := config.Closest(topic, candidates([]string{"help"})); near != "" {
			return fmt.Errorf("no help for %q; did you mean %q?", strings.Join(words, " "), near)
		}
		return fmt.Errorf(`no help for %q; "help" lists the groups of commands`, strings.Join(words, " "))
	}
	_, err := io.WriteString(w, text.String())
	return err
}

func groups() (names []string) {
	commands().Each(func(c *command.Command) { names = append(names, "@"+c.Group) })
	slices.Sort(names)
	return slices.Compact(names)
}

// complete implements liner.WordCompleter. It keeps the case in which the user types.
func complete(line string, pos int) (head string, matches []string, tail string) {
	before := string([]rune(line)[:pos])
	head, tail = before[:strings.LastIndexByte(before, ' ')+1], line[len(before):]
	word := before[len(head):]
	// Inside quotes, a tab is data, which a paste must not lose. The escape keeps the cursor aligned.
	if !parses(before) {
		if parses(before + `"`) {
			return before, []string{`\t`}, tail
		}
		return before, []string{"\t"}, tail
	}
	r, err := parseLine(head)
	if err != nil { // the word ends a quoted string
		return head, nil, tail
	}
	lower := strings.ToLower(word)
	for _, name := range candidates(r.args) {
		if strings.HasPrefix(name, lower) {
			if word == "" || word != lower {
				name = strings.ToUpper(name)
			}
			matches = append(matches, name+" ")
		}
	}
	slices.Sort(matches)
	return head, slices.Compact(matches), tail
}

func parses(line string) bool {
	_, err := parseLine(line)
	return err == nil
}

// candidates returns, in lower case, the names and options that may follow the given words.
func candidates(words []string) (names []string) {
	switch {
	case len(words) == 0:
		commands().Each(func(c *command.Command) {
			if isListed(c) {
				names = append(names, c.Name)
			}
		})
		return append(names, promptCommands...)
	case strings.EqualFold(words[0], "help"):
		if len(words) == 1 {
			names = groups()
		}
		return append(names, candidates(words[1:])...)
	}
	row := commands().Find([]byte(words[0]))
	if row != nil && len(row.Sub) > 0 && len(words) > 1 {
		row = row.Subcommand([]byte(words[1]))
	}
	if row == nil {
		return nil
	}
	for _, sub := range row.Sub {
		if isListed(sub) {
			names = append(names, strings.TrimPrefix(sub.Name, row.Name+"|"))
		}
	}
	return appendTokens(names, row.Args)
}

func appendTokens(names []string, args []arg.Doc) []string {
	for _, a := range args {
		if a.Token != "" {
			names = append(names, strings.ToLower(a.Token))
		}
		names = appendTokens(names, a.Args)
	}
	return names
}
