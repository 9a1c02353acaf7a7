package acl

import (
	"fmt"
	"strings"
)

// Line is a line of a file that describes a user: "user name rules…".
type Line struct {
	Number int
	Words  []string // without "user"
}

// Load puts the users of a file's text in the place of all that there are, or changes nothing if
// the text has a fault. name is the file's, for errors.
func (u *Users) Load(name, text string) ([]Change, error) {
	var lines []Line
	var faults []string
	fault := func(number int, format string, args ...any) {
		faults = append(faults, fmt.Sprintf("%s:%d: %s. ", name, number, fmt.Sprintf(format, args...)))
	}
	for i, line := range strings.Split(text, "\n") {
		switch words := strings.FieldsFunc(line, isSpace); {
		case len(words) == 0 || words[0][0] == '#':
		case len(words) < 2 || words[0] != "user":
			fault(i+1, "a line should start with the user keyword followed by the username")
		default:
			lines = append(lines, Line{i + 1, words[1:]})
		}
	}
	with, failed := u.Parse(lines)
	for _, f := range failed {
		fault(f.Line, "%v", f.Err)
	}
	if len(faults) > 0 {
		return nil, message(strings.Join(faults, "") + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
	}
	return u.replace(with), nil
}

// LineError is what is wrong with a line.
type LineError struct {
	Line int
	Err  error
}

func (e *LineError) Error() string { return e.Err.Error() }
func (e *LineError) Unwrap() error { return e.Err }

var errTwice = message("Duplicate user found. A user can only be defined once in config files")

// Parse returns what lines give the users that they name.
func (u *Users) Parse(lines []Line) (users map[string]*Rights, faults []*LineError) {
	users = map[string]*Rights{}
	for _, l := range lines {
		name := l.Words[0]
		r := newRights(u.table)
		r.selectors[0].allChannels = u.AllChannels()
		rules, err := mergeSelectors(l.Words[1:])
		switch {
		case hasSpaces(name):
			err = ErrName
		case users[name] != nil:
			err = errTwice
		case err == nil:
			err = r.apply(rules, u.table, u.AllChannels())
		}
		if err != nil {
			faults = append(faults, &LineError{l.Number, err})
		}
		users[name] = r
	}
	return users, faults
}

// Adopt puts the users of a configuration's lines beside the default user, whom they may change.
func (u *Users) Adopt(with map[string]*Rights) {
	if with[Default] == nil {
		with[Default] = u.anybody.Rights()
	}
	u.replace(with)
}

// Text is the users as Load reads them.
func (u *Users) Text() string {
	var text strings.Builder
	for _, user := range u.All() {
		fmt.Fprintln(&text, user)
	}
	return text.String()
}
