package acl

import (
	"cmp"
	"strings"
)

// Flags are a user's, as ACL GETUSER and ACL LIST name them.
func (r *Rights) Flags() []string {
	flags := []string{"off"}
	if r.On {
		flags[0] = "on"
	}
	if r.NoPass {
		flags = append(flags, "nopass")
	}
	if r.SkipSanitize {
		flags = append(flags, "skip-sanitize-payload")
	}
	if r.Sanitize {
		flags = append(flags, "sanitize-payload")
	}
	return flags
}

// Passwords are the SHA-256 sums of a user's passwords in hexadecimal digits.
func (r *Rights) Passwords() []string { return r.passwords }

// Permissions are the rules that make up one selector.
type Permissions struct{ Commands, Keys, Channels, Databases string }

// Selectors tells what the user's own selector allows, and behind it the others.
func (r *Rights) Selectors() []Permissions {
	all := make([]Permissions, len(r.selectors))
	for i, s := range r.selectors {
		all[i] = Permissions{s.commandRules(), s.keyRules(), s.channelRules(), s.databases.String()}
	}
	return all
}

func (s *selector) commandRules() string {
	first := "-@all"
	if s.future {
		first = "+@all"
	}
	return strings.Join(append([]string{first}, s.rules...), " ")
}

func (s *selector) keyRules() string {
	if s.allKeys {
		return "~*"
	}
	rules := make([]string, len(s.keys))
	for i, p := range s.keys {
		switch {
		case p.read && p.write:
			rules[i] = "~" + p.glob
		case p.read:
			rules[i] = "%R~" + p.glob
		default:
			rules[i] = "%W~" + p.glob
		}
	}
	return strings.Join(rules, " ")
}

func (s *selector) channelRules() string {
	if s.allChannels {
		return "&*"
	}
	rules := make([]string, len(s.channels))
	for i, c := range s.channels {
		rules[i] = "&" + c
	}
	return strings.Join(rules, " ")
}

// String is the user's line in ACL LIST and in files.
func (u *User) String() string { return "user " + u.Name + " " + u.Rights().String() }

// String is the rules that make these rights out of a new user's.
func (r *Rights) String() string {
	words := r.Flags()
	for _, p := range r.passwords {
		words = append(words, "#"+p)
	}
	for i, p := range r.Selectors() {
		rules := []string{}
		if p.Keys != "" {
			rules = append(rules, p.Keys)
		}
		if p.Channels != "&*" {
			rules = append(rules, "resetchannels")
		}
		if p.Channels != "" {
			rules = append(rules, p.Channels)
		}
		// The default is omitted, because Redis and earlier releases reject database rules.
		// Such a release disables a shared user that has one, so the restriction is never lost.
		if p.Databases != AllDatabases {
			rules = append(rules, cmp.Or(p.Databases, "resetdbs"))
		}
		text := strings.Join(append(rules, p.Commands), " ")
		if i > 0 {
			text = "(" + text + ")"
		}
		words = append(words, text)
	}
	return strings.Join(words, " ")
}
