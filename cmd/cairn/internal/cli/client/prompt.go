package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/peterh/liner"
)

// Prompt reads commands from the process's terminal until the user leaves. Ctrl-C discards the line
// or interrupts the command. An empty historyFile means the default in the home directory.
func (c *Client) Prompt(ctx context.Context, historyFile string) error {
	if _, err := c.connect(ctx, c.addr); err != nil {
		return err
	}
	c.interactive = true
	// No signal may end the process before the editor has restored the terminal's mode.
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	ignored := make(chan os.Signal, 1)
	signal.Notify(ignored, os.Interrupt)
	defer signal.Stop(ignored)

	editor := liner.NewLiner()
	defer editor.Close()
	editor.SetCtrlCAborts(true)
	editor.SetMultiLineMode(true)
	editor.SetTabCompletionStyle(liner.TabPrints)
	editor.SetWordCompleter(complete)
	h := history{path: historyFile, recall: editor.AppendHistory, warn: c.notify}
	h.open()
	defer h.close()

	c.notify(`Type "help" for help. Tab completes a command, and Ctrl-D exits.`)
	for ctx.Err() == nil {
		line, err := readLine(ctx, editor, c.promptText())
		switch {
		case errors.Is(err, liner.ErrPromptAborted):
			continue
		case errors.Is(err, io.EOF):
			fmt.Fprintln(c.opts.Stdout)
			return nil
		case err != nil:
			return err
		}
		h.add(line)
		commandCtx, stop := signal.NotifyContext(ctx, os.Interrupt)
		err = c.runLine(commandCtx, line)
		stop()
		if errors.Is(err, errQuit) {
			return nil
		} else if err != nil && !errors.Is(err, ErrReply) {
			c.notify("cairn: %v", err)
		}
	}
	return context.Cause(ctx)
}

// readLine returns early if ctx ends. The editor cannot be interrupted, so its goroutine then stays
// blocked until the process exits.
func readLine(ctx context.Context, editor *liner.State, prompt string) (string, error) {
	var line string
	done := make(chan error, 1)
	go func() {
		var err error
		line, err = editor.Prompt(prompt)
		done <- err
	}()
	select {
	case err := <-done:
		return line, err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}

func (c *Client) promptText() string {
	text := c.addr
	if c.settings.db != "" {
		text += "[" + c.settings.db + "]"
	}
	if c.tx.open {
		text += "(TX)"
	}
	return text + "> "
}
