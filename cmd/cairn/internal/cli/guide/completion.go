package guide

import (
	"fmt"
	"strings"
)

// Completion returns the completion script for shell, which is bash, zsh or fish. Each script finds
// the command named by the words typed so far, and offers its flags after a dash and its
// subcommands otherwise. If there are none, it offers file names.
func (p *Program) Completion(shell string) string {
	var b strings.Builder
	name, commands := p.Model.Name, p.commands()
	switch shell {
	case "bash":
		bash(&b, name, commands)
	case "zsh":
		zsh(&b, name, commands)
	case "fish":
		fish(&b, name, commands)
	}
	return b.String()
}

// patterns returns the paths of all subcommands, as patterns for a shell case statement.
func patterns(commands []command, separator string) string {
	var all []string
	for _, c := range commands[1:] {
		all = append(all, "'"+c.path+"'")
	}
	return strings.Join(all, separator)
}

// flagValues writes a case for each flag that takes a value, then opens the default case. assign is
// the shell's format for offering the choices.
func flagValues(b *strings.Builder, commands []command, assign string) {
	for _, c := range commands {
		for _, f := range c.flags {
			if f.Value {
				fmt.Fprintf(b, "\t'%s %s') "+assign+" ;;\n", c.path, f.Word, strings.Join(f.Choices, " "))
			}
		}
	}
	b.WriteString("\t*)\n\t\tcase \"$at\" in\n")
}

func bash(b *strings.Builder, name string, commands []command) {
	fmt.Fprintf(b, `# Completion of %[1]s for bash.
_%[1]s() {
	local word=${COMP_WORDS[COMP_CWORD]} at=%[1]s words= others= i
	for ((i = 1; i < COMP_CWORD; i++)); do
		case "$at ${COMP_WORDS[i]}" in
		%[2]s) at+=" ${COMP_WORDS[i]}" ;;
		esac
	done
	case "$at ${COMP_WORDS[COMP_CWORD-1]}" in
`, name, patterns(commands, "|"))
	flagValues(b, commands, "words='%s'")
	for _, c := range commands {
		var words []string
		for _, w := range c.words() {
			words = append(words, w.Word)
		}
		fmt.Fprintf(b, "\t\t'%s') words='%s' ;;\n", c.path, strings.Join(words, " "))
	}
	fmt.Fprintf(b, `		esac
		;;
	esac
	[[ $word == -* ]] || others='-*'
	COMPREPLY=($(compgen -W "$words" -X "$others" -- "$word"))
}
complete -o bashdefault -o default -F _%[1]s %[1]s
`, name)
}

func zsh(b *strings.Builder, name string, commands []command) {
	fmt.Fprintf(b, `#compdef %[1]s
# Completion of %[1]s for zsh.
_%[1]s() {
	local at=%[1]s i
	local -a choices
	for ((i = 2; i < CURRENT; i++)); do
		case "$at $words[i]" in
		%[2]s) at+=" $words[i]" ;;
		esac
	done
	case "$at $words[CURRENT-1]" in
`, name, patterns(commands, "|"))
	flagValues(b, commands, "choices=(%s)")
	for _, c := range commands {
		fmt.Fprintf(b, "\t\t'%s') choices=(\n", c.path)
		for _, w := range c.words() {
			fmt.Fprintf(b, "\t\t\t%s\n", quote(strings.TrimSuffix(w.Word+":"+brief(w.Help), ":"), `'\''`))
		}
		b.WriteString("\t\t) ;;\n")
	}
	// The script is either sourced at shell startup, or autoloaded from fpath as the function
	// itself.
	fmt.Fprintf(b, `		esac
		;;
	esac
	[[ $words[CURRENT] == -* ]] || choices=(${choices:#-*})
	_describe 'command or flag' choices || _files
}
if [[ $funcstack[1] == _%[1]s ]]; then
	_%[1]s "$@"
else
	compdef _%[1]s %[1]s
fi
`, name)
}

func fish(b *strings.Builder, name string, commands []command) {
	fmt.Fprintf(b, `# Completion of %[1]s for fish.
function __%[1]s_at
	set -l at %[1]s
	for word in (commandline -opc)[2..]
		switch "$at $word"
			case %[2]s
				set at "$at $word"
		end
	end
	test "$at" = "$argv"
end
`, name, patterns(commands, " "))
	for _, c := range commands {
		for _, w := range c.subcommands {
			fmt.Fprintf(b, "complete -c %s -n '__%s_at %s' -f -a %s -d %s\n", name, name, c.path, w.Word, quote(brief(w.Help), `\'`))
		}
		for _, f := range c.flags {
			fmt.Fprintf(b, "complete -c %s -n '__%s_at %s' -l %s", name, name, c.path, strings.TrimPrefix(f.Word, "--"))
			if len(f.Choices) > 0 {
				fmt.Fprintf(b, " -x -a '%s'", strings.Join(f.Choices, " "))
			} else if f.Value {
				b.WriteString(" -r")
			}
			if f.Help != "" {
				fmt.Fprintf(b, " -d %s", quote(brief(f.Help), `\'`))
			}
			b.WriteString("\n")
		}
	}
}

// quote encloses text in single quotes, and replaces each embedded quote with the escape sequence
// passed in single.
func quote(text, single string) string { return "'" + strings.ReplaceAll(text, "'", single) + "'" }
