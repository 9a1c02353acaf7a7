package acl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/glob"
)

// message is an error with Redis's exact text, including capitalization.
type message string

func (m message) Error() string { return string(m) }

// Errors for invalid rules.
var (
	errSyntax      error = message("Syntax error")
	errUnknown     error = message("Unknown command or category name in ACL")
	errAfterKeys   error = message(afterAll("allkeys", "resetkeys", "patterns"))
	errAfterChans  error = message(afterAll("allchannels", "resetchannels", "channels"))
	errHash        error = message("The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters")
	errNoPassword  error = message("The password you are trying to remove from the user does not exist")
	errFirstArgSub error = message("Allowing first-arg of a subcommand is not supported")
)

func afterAll(flag, reset, of string) string {
	return fmt.Sprintf("Adding a pattern after the * pattern (or the '%s' flag) is not valid and does not have any effect. Try '%s' to start with an empty list of %s", flag, reset, of)
}

// RuleError reports a rule that cannot be applied. Unlike Redis's, its text omits passwords.
type RuleError struct {
	Rule   string
	Number int // the rule's position, from 1; a selector is one rule
	Err    error
}

func (e *RuleError) Error() string {
	return "'" + Redact(e.Rule, fmt.Sprintf("(redacted rule %d)", e.Number)) + "': " + e.Err.Error()
}

func (e *RuleError) Unwrap() error { return e.Err }

// UnmatchedError reports a selector without a closing parenthesis.
type UnmatchedError struct{ Rule string }

func (e *UnmatchedError) Error() string {
	return "Unmatched parenthesis in acl selector starting at '" + Redact(e.Rule, "(redacted)") + "'."
}

// isSpace reports whether r separates words. Other Unicode spaces are allowed in names.
func isSpace(r rune) bool { return r == 0 || r == ' ' || r >= '\t' && r <= '\r' }

func hasSpaces(s string) bool { return strings.ContainsFunc(s, isSpace) }

// mergeSelectors joins a selector that spans several arguments, such as "(~a" and "+get)", into one
// rule.
func mergeSelectors(rules []string) (merged []string, err error) {
	open := -1
	for i, rule := range rules {
		switch {
		case open >= 0:
			merged[len(merged)-1] += " " + rule
		default:
			merged = append(merged, rule)
			if strings.HasPrefix(rule, "(") {
				open = i
			}
		}
		if open >= 0 && strings.HasSuffix(rule, ")") {
			open = -1
		}
	}
	if open >= 0 {
		return nil, &UnmatchedError{rules[open]}
	}
	return merged, nil
}

// apply applies rules in order. If one is invalid, it returns a *RuleError and r must be discarded.
func (r *Permissions) apply(rules []string, table Table, allChannels bool) error {
	for i, rule := range rules {
		if err := r.rule(rule, table, allChannels); err != nil {
			return &RuleError{rule, i + 1, err}
		}
	}
	root := r.selectors[0]
	r.all = root.allCommands && root.allKeys && root.allChannels && !root.databases.restricted
	r.restrictsDatabases = slices.ContainsFunc(r.selectors, func(s *selector) bool { return s.databases.restricted })
	return nil
}

// rule applies one rule, which changes either the user's attributes or its selectors.
func (r *Permissions) rule(rule string, table Table, allChannels bool) error {
	switch strings.ToLower(rule) {
	case "":
	case "on":
		r.On = true
	case "off":
		r.On = false
	case "sanitize-payload":
		r.Sanitize, r.SkipSanitize = true, false
	case "skip-sanitize-payload":
		r.Sanitize, r.SkipSanitize = false, true
	case "nopass":
		r.NoPass, r.passwords, r.earlier = true, nil, nil
	case "resetpass":
		r.NoPass, r.passwords, r.earlier = false, nil, nil
	case "clearselectors":
		r.selectors = r.selectors[:1]
	case "reset":
		*r = *newPermissions(table)
		r.selectors[0].allChannels = allChannels
	default:
		return r.prefixRule(rule, table)
	}
	return nil
}

// prefixRule applies a rule that is identified by its first character.
func (r *Permissions) prefixRule(rule string, table Table) error {
	switch rest := rule[1:]; rule[0] {
	case '>':
		r.addPassword(hash([]byte(rest)))
	case '#':
		if !isHash(rest) {
			return errHash
		}
		r.addPassword(rest)
	case '<':
		return r.removePassword(hash([]byte(rest)))
	case '!':
		if !isHash(rest) {
			return errHash
		}
		return r.removePassword(rest)
	case '(':
		s := newSelector(table)
		for _, inner := range strings.FieldsFunc(strings.TrimSuffix(rest, ")"), isSpace) {
			if err := s.rule(inner, table); err != nil {
				return err
			}
		}
		r.selectors = append(r.selectors, s)
	default:
		return r.selectors[0].rule(rule, table)
	}
	return nil
}

func isHash(s string) bool {
	return len(s) == 64 && !strings.ContainsFunc(s, func(r rune) bool { return !strings.ContainsRune("0123456789abcdef", r) })
}

func (r *Permissions) addPassword(hash string) {
	r.NoPass = false
	if !slices.Contains(r.passwords, hash) {
		r.passwords = append(r.passwords, hash)
	}
}

func (r *Permissions) hasPassword(hash string) bool {
	return slices.Contains(r.passwords, hash) || slices.Contains(r.earlier, hash)
}

func (r *Permissions) removePassword(hash string) error {
	if !r.hasPassword(hash) {
		return errNoPassword
	}
	same := func(h string) bool { return h == hash }
	r.passwords, r.earlier = slices.DeleteFunc(r.passwords, same), slices.DeleteFunc(r.earlier, same)
	return nil
}

// rule applies a rule on commands, keys, channels or databases.
func (s *selector) rule(rule string, table Table) (err error) {
	lower := strings.ToLower(rule)
	if list, ok := strings.CutPrefix(lower, "db="); ok {
		s.databases, err = parseDatabases(list)
		return err
	}
	switch lower {
	case AllDatabases:
		s.databases = databases{}
	case "resetdbs":
		s.databases = databases{restricted: true}
	case "allkeys", "~*":
		s.allKeys, s.keys = true, nil
	case "resetkeys":
		s.allKeys, s.keys = false, nil
	case "allchannels", "&*":
		s.allChannels, s.channels = true, nil
	case "resetchannels":
		s.allChannels, s.channels = false, nil
	case "allcommands", "+@all":
		s.setAll(true)
	case "nocommands", "-@all":
		s.setAll(false)
	default:
		switch rule[0] {
		case '~', '%':
			return s.addKeys(rule)
		case '&':
			return s.addChannels(rule[1:])
		case '+', '-':
			return s.command(rule, table)
		}
		return errSyntax
	}
	return nil
}

// addKeys applies ~glob, %R~glob, %W~glob and %RW~glob.
func (s *selector) addKeys(rule string) error {
	if s.allKeys {
		return errAfterKeys
	}
	kinds, pattern, ok := strings.Cut(rule, "~")
	p := keyPattern{glob: pattern, prepared: glob.Compile(pattern), read: kinds == "", write: kinds == ""}
	for _, kind := range strings.ToUpper(strings.TrimPrefix(kinds, "%")) {
		switch {
		case kind == 'R' && !p.read:
			p.read = true
		case kind == 'W' && !p.write:
			p.write = true
		default:
			return errSyntax
		}
	}
	if !ok || !p.read && !p.write || hasSpaces(pattern) {
		return errSyntax
	}
	if i := slices.IndexFunc(s.keys, func(old keyPattern) bool { return old.glob == pattern }); i >= 0 {
		s.keys[i].read = s.keys[i].read || p.read
		s.keys[i].write = s.keys[i].write || p.write
		return nil
	}
	s.keys = append(s.keys, p)
	return nil
}

func (s *selector) addChannels(glob string) error {
	switch {
	case s.allChannels:
		return errAfterChans
	case hasSpaces(glob):
		return errSyntax
	case !slices.Contains(s.channels, glob):
		s.channels = append(s.channels, glob)
	}
	return nil
}

// command applies +name, -name, +@category, -@category and +name|argument.
func (s *selector) command(rule string, table Table) error {
	on, name := rule[0] == '+', strings.ToLower(rule[1:])
	if category, ok := strings.CutPrefix(name, "@"); ok {
		numbers, ok := table.Category(category)
		if !ok {
			return errUnknown
		}
		for _, n := range numbers {
			s.set(n, on)
			delete(s.firstArgs, n)
		}
		s.recordRule(rule)
		return nil
	}
	cmd, ok := table.Find(name)
	switch {
	case ok && cmd.Number >= 0:
		s.set(cmd.Number, on)
		delete(s.firstArgs, cmd.Number)
		for _, n := range cmd.Subcommands {
			s.set(n, on)
		}
	case !ok:
		if err := s.firstArg(on, name, table); err != nil {
			return err
		}
	}
	s.recordRule(rule)
	return nil
}

// firstArg applies +name|argument for a command without subcommands.
func (s *selector) firstArg(on bool, name string, table Table) error {
	name, arg, isSub := cutLast(name)
	cmd, ok := table.Find(name)
	switch {
	case !isSub || !ok || !on:
		return errUnknown
	case cmd.IsSub:
		return errFirstArgSub
	case arg == "":
		return errSyntax
	case cmd.Container:
		return errUnknown
	case cmd.Number >= 0 && !slices.Contains(s.firstArgs[cmd.Number], arg):
		if s.firstArgs == nil {
			s.firstArgs = map[int][]string{}
		}
		s.firstArgs[cmd.Number] = append(s.firstArgs[cmd.Number], arg)
	}
	return nil
}

func cutLast(name string) (before, after string, found bool) {
	before, after, ok := strings.CutLast(name, "|")
	if !ok {
		return name, "", false
	}
	return before, after, true
}
