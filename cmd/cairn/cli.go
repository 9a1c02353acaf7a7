package main

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"
	"golang.org/x/term"

	"github.com/cairndb/cairn/cmd/cairn/internal/cli/client"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/replyfmt"
)

type cliCmd struct {
	target  `embed:""`
	Request []string `arg:"" optional:"" passthrough:"partial" allowempty:"" help:"A command and its arguments. Omit it for a prompt, or to read commands from standard input."`

	DB      int           `name:"db" short:"n" placeholder:"N" help:"Select this database (default: 0)."`
	Raw     bool          `xor:"format" help:"Print values unchanged, one per line. This is the default unless the output is a terminal."`
	NoRaw   bool          `xor:"format" help:"Print types and quotes, as at a terminal."`
	JSON    bool          `name:"json" xor:"format" help:"Use RESP3, and print each reply as one line of JSON."`
	Timeout time.Duration `help:"The timeout for connecting and for each reply (default: 5s to connect, and no limit for replies)."`
	History string        `env:"CAIRN_HISTORY" type:"path" placeholder:"FILE" help:"Save the prompt's history here instead of in ~/.cairn_history; /dev/null saves none."`

	Scan      bool   `help:"List the keys of the whole cluster, one per line, instead of running a command."`
	Pattern   string `placeholder:"GLOB" help:"With --scan, list only the keys that match."`
	AllShards bool   `xor:"scope" help:"Run FLUSHALL, FLUSHDB and SWAPDB on all shards."`
	ThisNode  bool   `xor:"scope" help:"Run commands without keys, such as DBSIZE or FLUSHALL, on one node only."`

	passwordFlag `embed:""`
}

// Help is shown by "cairn cli --help".
func (cliCmd) Help() string {
	return `Follows cluster redirections, and prints replies as redis-cli does. KEYS, SCAN and DBSIZE cover all shards.
Put flags before the command, and -- there to send an argument that looks like a flag. Except at the prompt, the exit
code is 1 if any reply is an error.

  cairn cli 7000                         open a prompt
  cairn cli 7000 INCRBY n -5             run one command
  cairn cli 7000 --json HGETALL user:1
  cairn cli 7000 --scan --pattern 'user:*'
  cairn cli 7000 < commands.txt          run one command per line
  cairn cli 7000 help set                show a command's syntax`
}

func (c *cliCmd) Run(parsed *kong.Context, out *output, access *accessFlags) error {
	switch {
	case c.DB < 0:
		return usageError("--db %d: must be 0 or more", c.DB)
	case c.Timeout < 0:
		return usageError("--timeout %v: must not be negative", c.Timeout)
	case c.Pattern != "" && !c.Scan:
		return usageError("--pattern needs --scan")
	case c.Scan && len(c.Request) > 0:
		return usageError("--scan takes no command; select keys with --pattern")
	}
	addr, settings, err := access.resolveWithDBFlag(c.Addr, c.Password)
	if err != nil {
		return err
	}
	if len(c.Request) > 0 && c.Request[0] == "--" { // kong passes it through
		c.Request = c.Request[1:]
	} else if err := c.checkLateFlags(parsed.Flags()); err != nil {
		return err
	}
	if len(c.Request) > 0 && !settings.HasPassword() {
		settings.Pin = nil // a single command never reconnects, and a redirection discloses nothing
	}
	file, ok := out.stdout.(*os.File)
	toTerminal := ok && term.IsTerminal(int(file.Fd()))
	session := client.New(client.Options{
		Endpoint: settings.Endpoint(addr), DB: c.DB, RESP3: c.JSON, Timeout: c.Timeout, Scope: c.scope(),
		Format: c.format(toTerminal), Stdout: out.stdout, Stderr: out.stderr, FromTerminal: out.terminal != nil,
	})
	defer session.Close()
	// No output is buffered, so signals can end the process, except at the prompt.
	switch ctx := context.Background(); {
	case c.Scan:
		err = session.Scan(ctx, cmp.Or(c.Pattern, "*"))
	case len(c.Request) > 0:
		err = session.Run(ctx, c.Request)
	case out.terminal != nil && toTerminal:
		err = session.Prompt(ctx, c.History)
	default:
		err = session.RunScript(ctx, os.Stdin)
	}
	if errors.Is(err, client.ErrReply) {
		return errReported
	}
	return err
}

// checkLateFlags rejects an argument that may be meant as a flag, because all other commands accept
// flags after their arguments. "DEL key --db 1" would otherwise delete keys of another database.
func (c *cliCmd) checkLateFlags(flags []*kong.Flag) error {
	for i, word := range c.Request {
		name, _, _ := strings.Cut(word, "=")
		isFlag := slices.ContainsFunc(flags, func(f *kong.Flag) bool { return name == "--"+f.Name })
		if word == "-n" && i+1 < len(c.Request) {
			_, err := strconv.Atoi(c.Request[i+1])
			isFlag = err == nil
		}
		if isFlag {
			return usageError("%s follows the command; move it before the command, or put -- there to send it as an argument", name)
		}
	}
	return nil
}

func (c *cliCmd) scope() client.Scope {
	switch {
	case c.AllShards:
		return client.AllShards
	case c.ThisNode:
		return client.ThisNode
	}
	return client.Automatic
}

func (c *cliCmd) format(toTerminal bool) replyfmt.Format {
	switch {
	case c.JSON:
		return replyfmt.JSON
	case c.NoRaw, toTerminal && !c.Raw:
		return replyfmt.Text
	}
	return replyfmt.Raw
}

// redisCLIFlags maps flags of redis-cli to their replacements.
var redisCLIFlags = map[string]string{
	"-c":        "cairn cli always follows redirections, as in cairn cli 7000 GET key",
	"-p":        "give the address as an argument, as in cairn cli 7000 or cairn cli HOST:7000",
	"-u":        "give the URL as an argument, as in cairn cli redis://HOST:7000",
	"-a":        "use --password-file or CAIRN_PASSWORD",
	"--pipe":    "use cairn load",
	"--bigkeys": "use cairn keys usage",
	"--cluster": "use cairn cluster",
}

// redisCLIAdvice explains a parse error that a flag of redis-cli has caused, or returns "".
func redisCLIAdvice(err error) string {
	problem, _, _ := strings.Cut(err.Error(), ",") // kong's own suggestions follow
	if advice, ok := redisCLIFlags[strings.TrimPrefix(problem, "unknown flag ")]; ok {
		return problem + "; " + advice
	}
	return ""
}
