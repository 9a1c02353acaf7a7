package guide

import (
	"fmt"
	"strings"

	"github.com/alecthomas/kong"
)

// Manual returns the program's man page. summary is the short description for the NAME section.
func (p *Program) Manual(version, summary string) string {
	var b strings.Builder
	name := p.Model.Name
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"%s\"\n.SH NAME\n%s \\- %s\n", strings.ToUpper(name), Roff(version), name, Roff(summary))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B %s\n.I command\n[\n.I flags\n]\n.SH DESCRIPTION\n", name)
	paragraphs(&b, p.Model.Help)
	b.WriteString(".SH COMMANDS\n")
	for _, n := range p.Model.Leaves(true) {
		describe(&b, n, name)
	}
	b.WriteString(".SH FLAGS OF ALL COMMANDS\n")
	flags(&b, p.Model.Flags)
	fmt.Fprintf(&b, ".SH SEE ALSO\n.BR %s.conf (5)\n", name)
	return b.String()
}

func describe(b *strings.Builder, n *kong.Node, program string) {
	fmt.Fprintf(b, ".SS %s %s", program, Roff(n.Path()))
	for _, arg := range n.Positional {
		b.WriteString(" " + Roff(arg.Summary()))
	}
	b.WriteString("\n")
	paragraphs(b, n.Help)
	if n.Detail != "" {
		b.WriteString(".PP\n")
		paragraphs(b, n.Detail)
	}
	for _, arg := range n.Positional {
		fmt.Fprintf(b, ".TP\n.I %s\n%s\n", Roff(arg.Name), Roff(arg.Help))
	}
	for at := n; at.Type != kong.ApplicationNode; at = at.Parent {
		flags(b, at.Flags)
	}
}

func flags(b *strings.Builder, all []*kong.Flag) {
	for _, f := range all {
		if !f.Hidden {
			fmt.Fprintf(b, ".TP\n.B %s\n%s\n", Roff(f.String()), Roff(f.Help))
		}
	}
}

// paragraphs writes text the way kong displays it: an empty line separates paragraphs, and indented
// lines are preformatted.
func paragraphs(b *strings.Builder, text string) {
	asIs := false
	for line := range strings.Lines(strings.TrimSpace(text)) {
		line = strings.TrimRight(line, "\n")
		if indented := strings.HasPrefix(line, "  "); indented != asIs && line != "" {
			asIs = indented
			b.WriteString(map[bool]string{true: ".nf\n", false: ".fi\n"}[asIs])
		}
		if line == "" {
			b.WriteString(".PP\n")
		} else {
			b.WriteString(Roff(line) + "\n")
		}
	}
	if asIs {
		b.WriteString(".fi\n")
	}
}

// Roff escapes one line of text so that man(1) displays it literally, with ASCII hyphens that can
// be copied.
func Roff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n", " ").Replace(line)
	if strings.HasPrefix(line, ".") || strings.HasPrefix(line, "'") {
		return `\&` + line
	}
	return line
}
