package auth

// A saved default user overrides requirepass, so a node does not start if the two disagree. No
// command may leave its files in that state. If a command has replaced the password, CONFIG REWRITE
// removes requirepass. Where it cannot be removed, the users are saved with a comment that records
// the hash of the replaced value. Only that value is exempt, and never for a user with nopass.

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

// overrides reports whether a default user, which may be nil, leaves a requirepass without effect.
func overrides(user *acl.Permissions, password string) bool {
	return password != "" && user != nil && user.Overrides(password)
}

// disagrees reports whether a default user that is saved in text prevents a start with password.
func disagrees(user *acl.Permissions, password, text string) bool {
	return overrides(user, password) && (user.NoPass || !strings.Contains(text, replacedComment(password)))
}

func replacedComment(password string) string {
	return fmt.Sprintf("%s%x", config.ReplacedPrefix, sha256.Sum256([]byte(password)))
}

// recordReplaced returns the comment with which user can be saved although it overrides password.
func recordReplaced(conf *config.Config, user *acl.Permissions, password string) (string, error) {
	if user.NoPass {
		return "", fmt.Errorf("the node would fail to start, because the default user needs no password: first remove %s from the configuration", passwordDirective(conf))
	}
	return replacedComment(password), nil
}

// checkRequirePass returns an error if the default user disagrees with requirepass at startup. A
// cluster-wide user may have another password: the cluster changes it without the node's files, and
// the node's copy may be outdated.
func checkRequirePass(conf *config.Config, users *acl.Users) error {
	user, password := users.Default().Permissions(), conf.RequirePass()
	switch shared := users.DefaultIsShared(); {
	case shared && password != "" && users.Open():
		return fmt.Errorf("%[1]s is set, but the cluster-wide user default needs no password: start without %[1]s, and set the password with cairn cluster acl", passwordDirective(conf))
	case !shared && disagrees(user, password, savedText(usersFile(conf))):
		return conflict(conf, user)
	}
	return nil
}

// checkLoad returns an error if the text of the ACL file would prevent the next start, or remove
// the login that requirepass demands now.
func (s *Store) checkLoad(text string) error {
	users, conf := s.o.Users, s.o.Config
	user := users.DefaultIn(text)
	if user == nil || users.DefaultIsShared() {
		return nil
	}
	removesLogin := user.NoPass && !users.Open() && overrides(user, conf.RequirePass())
	if removesLogin || disagrees(user, conf.NextRequirePass(), text) {
		return conflict(conf, user)
	}
	return nil
}

// aclFileText returns the content for the ACL file. It does not record a requirepass that the node
// has never had: that is an edit of the configuration, which the next start must not ignore.
func (s *Store) aclFileText() (string, error) {
	text, next := s.o.Users.Text(), s.o.Config.NextRequirePass()
	user := s.o.Users.DefaultIn(text)
	if _, known := s.passwords.Load(next); !known || !overrides(user, next) {
		return text, nil
	}
	record, err := recordReplaced(s.o.Config, user, next)
	return text + record + "\n", err
}

// checkRewriteWithACLFile reports whether the ACL file has replaced requirepass. It returns an
// error if that file would prevent a start with the rewritten configuration. other is the
// requirepass that applies if the configuration file has none.
func (s *Store) checkRewriteWithACLFile(other string) (replaced bool, err error) {
	users, conf := s.o.Users, s.o.Config
	text, password := savedText(conf.ACLFile()), conf.RequirePass()
	saved := users.DefaultIn(text)
	if replaced = overrides(saved, password) && saved.String() == users.Default().Permissions().String(); replaced {
		password = other
	}
	if !users.DefaultIsShared() && disagrees(saved, password, text) {
		return false, fmt.Errorf("'user default' in %s disagrees with %s, so the node would fail to start: run ACL SAVE first", conf.ACLFile(), passwordDirective(conf))
	}
	return replaced, nil
}

func conflict(conf *config.Config, user *acl.Permissions) error {
	where, problem := conf.ACLFile(), "has another password"
	for _, line := range conf.UserLines() {
		if len(line.Words) > 0 && line.Words[0] == acl.Default {
			where = line.Source
		}
	}
	if user.NoPass {
		problem = "needs no password"
	}
	return fmt.Errorf("%s is set, but 'user default' in %s %s: remove one of them, or give both the same password", passwordDirective(conf), where, problem)
}

func passwordDirective(conf *config.Config) string {
	if conf.RequirePassFromFile() {
		return "requirepass-file"
	}
	return "requirepass"
}
