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

// help prints the overview, or describes a group or a command with its subcommands.
func help(w io.Writer, words []string) error {
	var text strings.Builder
	if len(words) == 0 {
		text.WriteString(overview)
		for row := range slices.Chunk(groups(), 6) {
			fmt.Fprintln(&text, " ", strings.Join(row, " "))
		}
	}
	topic := strings.ToLower(strings.Join(words, "|"))
	commands().EachRow(func(c *command.Command) {
		if len(c.Sub) == 0 && (c.Name == topic || strings.HasPrefix(c.Name, topic+"|") || "@"+c.Group == topic) {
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
	r, err := parseLine(head)
	if err != nil { // inside quotes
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

// candidates returns, in lower case, the names and options that may follow the given words.
func candidates(words []string) (names []string) {
	switch {
	case len(words) == 0:
		commands().Each(func(c *command.Command) { names = append(names, c.Name) })
		return append(names, "help", "clear", "exit")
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
		names = append(names, strings.TrimPrefix(sub.Name, row.Name+"|"))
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
