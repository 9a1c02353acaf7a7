package doctest

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

type kind int

const (
	shellCommand kind = iota
	clientSession
	pythonProgram
	notRun // the input is the reason
)

// example is an input, and the output that a page shows for it.
type example struct {
	line          int
	kind          kind
	input, output string
}

var (
	fence     = regexp.MustCompile("```|~~~")
	codeBlock = regexp.MustCompile("(?m)^(?:<!-- not run: (.+) -->\n)?```(\\w*)\n((?s:.*?))^```$")
	// A shell command includes its here-document.
	shellLine = regexp.MustCompile(`(?m)^\$ (.*<<EOF\n(?s:.*?)^EOF|.*)\n`)
)

// parse returns the examples of a page. It rejects any block that it would otherwise ignore.
func parse(page string) ([]example, error) {
	blocks := codeBlock.FindAllStringSubmatchIndex(page, -1)
	if len(blocks) == 0 || 2*len(blocks) != len(fence.FindAllString(page, -1)) {
		return nil, errors.New("the page has no code blocks, or one is indented or malformed")
	}
	var examples []example
	for _, b := range blocks {
		language, text, line := page[b[4]:b[5]], page[b[6]:b[7]], 1+strings.Count(page[:b[6]], "\n")
		switch last := len(examples) - 1; {
		case b[2] >= 0:
			examples = append(examples, example{line: line, kind: notRun, input: page[b[2]:b[3]]})
		case strings.HasPrefix(text, "$ "):
			examples = append(examples, parseShell(text, line)...)
		case strings.HasPrefix(text, "> "):
			examples = append(examples, parseSession(text, line))
		case language == "python":
			examples = append(examples, example{line: line, kind: pythonProgram, input: text})
		case language == "text" && last >= 0 && examples[last].kind == pythonProgram:
			examples[last].output += text
		default:
			return nil, fmt.Errorf("line %d: the block needs a prompt, or <!-- not run: REASON -->", line)
		}
	}
	return examples, nil
}

func parseShell(text string, line int) (examples []example) {
	outputs := shellLine.Split(text, -1)[1:]
	for i, m := range shellLine.FindAllStringSubmatchIndex(text, -1) {
		examples = append(examples, example{line + strings.Count(text[:m[0]], "\n"), shellCommand, text[m[2]:m[3]], outputs[i]})
	}
	return examples
}

func parseSession(text string, line int) example {
	e := example{line: line, kind: clientSession}
	for l := range strings.Lines(text) {
		if command, ok := strings.CutPrefix(l, "> "); ok {
			e.input += command
		} else {
			e.output += l
		}
	}
	return e
}

func TestParse(t *testing.T) {
	const valid = "```\n$ cat <<EOF\na\nEOF\na\n$ true\n```\n" +
		"```\n> PING\nPONG\n> GET a\n(nil)\n```\n" +
		"```python\nprint(1)\n```\n```text\n1\n```\n" +
		"<!-- not run: slow -->\n```\n$ make test\n```\n"
	want := []example{
		{2, shellCommand, "cat <<EOF\na\nEOF", "a\n"},
		{6, shellCommand, "true", ""},
		{9, clientSession, "PING\nGET a\n", "PONG\n(nil)\n"},
		{15, pythonProgram, "print(1)\n", "1\n"},
		{22, notRun, "slow", ""},
	}
	if got, err := parse(valid); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
	for _, page := range []string{
		"No examples.\n",
		valid + "```\nGET a\n```\n",
		valid + "```text\n1\n```\n",
		valid + "<!-- not run: -->\n```\nGET a\n```\n",
		valid + "  ```\n  > GET a\n  ```\n",
		valid + "~~~\n> GET a\n~~~\n",
		valid + "```\n> GET a\n",
	} {
		if _, err := parse(page); err == nil {
			t.Errorf("got no error for %q, want one", strings.TrimPrefix(page, valid))
		}
	}
}
