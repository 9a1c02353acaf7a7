package acl

import (
	"cmp"
	"strings"
)

// Flags returns the user's flags, as named by ACL GETUSER and ACL LIST.
func (r *Permissions) Flags() []string {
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

// Passwords returns the hex-encoded SHA-256 hashes of the user's passwords.
func (r *Permissions) Passwords() []string { return r.passwords }

// SelectorRules holds the rules of one selector, as text.
type SelectorRules struct{ Commands, Keys, Channels, Databases string }

// Selectors returns the rules of the root selector, followed by those of the other selectors.
func (r *Permissions) Selectors() []SelectorRules {
	all := make([]SelectorRules, len(r.selectors))
	for i, s := range r.selectors {
		all[i] = SelectorRules{s.commandRules(), s.keyRules(), s.channelRules(), s.databases.String()}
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

// String returns the user's line in ACL LIST and in files.
func (u *User) String() string { return "user " + u.Name + " " + u.Permissions().String() }

// String returns the rules that produce these permissions when applied to a new user.
func (r *Permissions) String() string {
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
		// The default is omitted, because Redis rejects database rules.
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
