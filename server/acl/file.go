package acl

import (
	"errors"
	"fmt"
	"strings"
)

// Line is a "user name rules…" line of a file.
type Line struct {
	Number int
	Words  []string // without "user"
}

// Load replaces all users with those defined in text. If text has an error, nothing changes. name
// is the file name to use in errors.
func (u *Users) Load(name, text string) ([]Change, error) {
	with, err := u.parseFile(name, text)
	if err != nil {
		return nil, err
	}
	return u.replace(with), nil
}

// DefaultIn returns the default user that the text of an ACL file defines. It returns nil if the
// text has no such definition, or has an error.
func (u *Users) DefaultIn(text string) *Permissions {
	with, _ := u.parseFile("", text)
	return with[Default]
}

func (u *Users) parseFile(name, text string) (map[string]*Permissions, error) {
	var lines []Line
	var errs []string
	addError := func(number int, format string, args ...any) {
		errs = append(errs, fmt.Sprintf("%s:%d: %s. ", name, number, fmt.Sprintf(format, args...)))
	}
	for i, line := range strings.Split(text, "\n") {
		switch words := strings.FieldsFunc(line, isSpace); {
		case len(words) == 0 || words[0][0] == '#':
		case len(words) < 2 || words[0] != "user":
			addError(i+1, "a line should start with the user keyword followed by the username")
		default:
			lines = append(lines, Line{i + 1, words[1:]})
		}
	}
	with, failed := u.Parse(lines)
	for _, f := range failed {
		addError(f.Line, "%v", f.Err)
	}
	if len(errs) > 0 {
		return nil, message(strings.Join(errs, "") + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	}
	return with, nil
}

// LineError is an error in one line.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return e.Err.Error() }
func (e *LineError) Unwrap() error { return e.Err }

var errDuplicateUser = message("Duplicate user found. A user can only be defined once in config files")

// Parse returns the permissions of the users that the lines define.
func (u *Users) Parse(lines []Line) (users map[string]*Permissions, errs []*LineError) {
	users = map[string]*Permissions{}
	for _, l := range lines {
		name := l.Words[0]
		r := newPermissions(u.table)
		r.selectors[0].allChannels = u.AllChannels()
		rules, err := mergeSelectors(l.Words[1:])
		switch {
		case hasSpaces(name):
			err = ErrName
		case users[name] != nil:
			err = errDuplicateUser
		case err == nil:
			err = r.apply(rules, u.table, u.AllChannels())
		}
		if err != nil {
			errs = append(errs, &LineError{l.Number, withoutPassword(err)})
		}
		users[name] = r
	}
	return users, errs
}

// withoutPassword replaces an invalid rule that may contain a password with its position.
func withoutPassword(err error) error {
	if invalid, ok := errors.AsType[*RuleError](err); ok && MayHavePassword(invalid.Rule) {
		return fmt.Errorf("rule %d: %w", invalid.Number, invalid.Err)
	}
	return err
}

// Adopt installs the users defined in the configuration. The default user is kept unless they
// redefine it.
func (u *Users) Adopt(with map[string]*Permissions) {
	if with[Default] == nil {
		with[Default] = u.defaultUser.Permissions()
	}
	u.replace(with)
}

// Reproduces reports whether a start with the given definition in a file would leave a user as it
// is now.
func (u *Users) Reproduces(name string, defined *Permissions) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if s := u.shared[name]; s != nil && !u.differs(s) {
		return true // the cluster-wide definition overrides the file
	}
	user := u.byName[name]
	return user != nil && user.Permissions().String() == defined.String()
}

// Text returns all users in the format that Load reads.
func (u *Users) Text() string {
	var text strings.Builder
	for _, user := range u.All() {
		fmt.Fprintln(&text, user)
	}
	return text.String()
}
