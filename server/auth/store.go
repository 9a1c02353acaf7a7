// Package auth loads and saves a node's ACL users, synchronizes cluster-wide users between nodes,
// and throttles password guessing. Package acl defines users and their permissions. It is not a
// stable API.
package auth

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
	"github.com/cairndb/cairn/server/internal/spread"
)

// Options configure a Store.
type Options struct {
	Users   *acl.Users // from LoadUsers
	Config  *config.Config
	Cluster *cluster.Cluster // nil in standalone mode
	// FS holds the data directory. The configuration file and the ACL file belong to the operator,
	// and are always on the operating system's file system.
	FS vfs.FS
	// OnChange applies changes of cluster-wide users to connections. by is the ID of the client
	// that requested them, or 0 if they came from another node.
	OnChange func(changes []acl.Change, by uint64)
	Logger   *slog.Logger
}

// Store keeps the users consistent with the configuration, the ACL file and the other nodes.
type Store struct {
	o     Options
	mu    sync.Mutex     // serializes changes of cluster-wide users, including their disk writes
	peers *spread.Syncer // nil unless the node is in a cluster with a protected bus
	// fromFile is set if the last value of requirepass came from its file. Config serializes access.
	fromFile bool
	// passwords has a key for each value that requirepass has had since the start.
	passwords sync.Map
}

// NewStore returns a Store that applies changes to requirepass and contributes the users to CONFIG
// REWRITE. In a cluster, the caller must call Run.
func NewStore(o Options) *Store {
	s := &Store{o: o, fromFile: o.Config.RequirePassFromFile()}
	s.passwords.Store(o.Config.RequirePass(), nil)
	o.Config.OnChange([]string{"requirepass"}, func() error {
		s.passwords.Store(o.Config.RequirePass(), nil)
		s.applyPassword()
		return nil
	})
	o.Config.OnRewrite(s.rewriteUsers)
	if o.Cluster == nil {
		return s
	}
	if password := o.Config.RequirePass(); password != "" && o.Users.OverridesPassword(password) {
		o.Logger.Warn("requirepass has no effect: the default user is defined cluster-wide; change the password with cairn cluster acl")
	}
	if o.Cluster.Protected() {
		s.peers = spread.New(spread.Options{
			Subject: "users", Cluster: o.Cluster, Dial: o.Cluster.DialUsers, MaxText: maxShared,
			Text: func() string { return o.Users.SharedText(false) }, Merge: s.mergeRemote, Logger: o.Logger,
		})
		o.Cluster.HandleUsers(s.peers.Serve)
	}
	return s
}

// applyPassword applies a change of requirepass. A change of its file has the effect that a restart
// would have, except that earlier passwords stay valid.
func (s *Store) applyPassword() {
	history, wasFromFile := s.o.Config.SecretHistory("requirepass"), s.fromFile
	if s.fromFile = s.o.Config.RequirePassFromFile(); !s.fromFile {
		s.o.Users.SetPassword(history[0])
	} else if where := s.PasswordOverride(history[0]); where != "" && wasFromFile {
		s.o.Logger.Warn("requirepass-file has no effect, because the default user has its own definition; change the password there", "defined", where)
	} else {
		s.o.Users.RotatePassword(history)
	}
}

// LoadUsers returns the users for a configuration: those defined in the configuration or its ACL
// file, the default user with the password from requirepass, and the cluster-wide users, which
// override them. It fails if the default user disagrees with requirepass. fs holds the data
// directory.
func LoadUsers(fs vfs.FS, conf *config.Config, table acl.Table) (*acl.Users, error) {
	users, err := loadLocalUsers(conf, table)
	if err != nil {
		return nil, err
	}
	if err := loadShared(fs, conf, users); err != nil {
		return nil, err
	}
	return users, checkRequirePass(conf, users)
}

func loadLocalUsers(conf *config.Config, table acl.Table) (*acl.Users, error) {
	users := acl.New(table)
	users.AllChannels = conf.ACLPubsubAllChannels
	if password := conf.RequirePass(); password != "" {
		users.SetPassword(password)
	}
	lines := conf.UserLines()
	if conf.ACLFile() != "" {
		if len(lines) > 0 {
			at := lines[0]
			at.Err = errors.New("users cannot be defined both here and in an aclfile")
			return nil, &at.FileError
		}
		text, err := readACLFile(conf)
		if err == nil {
			_, err = users.Load(conf.ACLFile(), text)
		}
		return users, err
	}
	with, err := parseUsers(users, lines)
	if err != nil {
		return nil, err
	}
	users.Adopt(with)
	return users, nil
}

// parseUsers returns the permissions that user directives define.
func parseUsers(users *acl.Users, lines []config.UserLine) (map[string]*acl.Permissions, error) {
	parsed := make([]acl.Line, len(lines))
	for i, l := range lines {
		parsed[i] = acl.Line{Number: i, Words: l.Words}
	}
	with, failed := users.Parse(parsed)
	var errs config.Errors
	for _, f := range failed {
		at := lines[f.Line]
		at.Err = f.Err
		errs = append(errs, &at.FileError)
	}
	switch len(errs) {
	case 0:
		return with, nil
	case 1:
		return nil, errs[0]
	}
	return nil, errs
}

// LoadACLFile replaces all users with those in the ACL file. If the file has an error, or its
// default user disagrees with requirepass, nothing changes.
func (s *Store) LoadACLFile() ([]acl.Change, error) {
	conf := s.o.Config
	text, err := readACLFile(conf)
	if err != nil {
		return nil, err
	}
	if err := s.checkLoad(text); err != nil {
		return nil, err
	}
	return s.o.Users.Load(conf.ACLFile(), text)
}

func readACLFile(conf *config.Config) (string, error) {
	text, err := config.ReadFile(conf.ACLFile())
	if err != nil {
		return "", fmt.Errorf("failed to read the ACL file: %w", err)
	}
	return text, nil
}

// SaveACLFile writes the users to the ACL file.
func (s *Store) SaveACLFile() error {
	text, err := s.aclFileText()
	if err != nil {
		return err
	}
	if err := config.ReplaceFile(s.o.Config.ACLFile(), text); err != nil {
		return err
	}
	return s.markUsersSaved()
}

// RewriteConfig rewrites the configuration file, including the users if they are stored there.
func (s *Store) RewriteConfig() error {
	if err := s.o.Config.Rewrite(); err != nil || s.o.Config.ACLFile() != "" {
		return err
	}
	return s.markUsersSaved()
}

// PasswordOverride returns where the default user is defined, if that definition would replace the
// given requirepass at the next start. Otherwise it returns "".
func (s *Store) PasswordOverride(password string) string {
	if s.o.Users.OverridesPassword(password) {
		return "cluster-wide"
	}
	path := usersFile(s.o.Config)
	for line := range strings.Lines(savedText(path)) {
		if words := strings.Fields(line); len(words) > 1 && strings.EqualFold(words[0], "user") && words[1] == acl.Default {
			return "in " + path
		}
	}
	for _, line := range s.o.Config.UserLines() {
		if len(line.Words) > 0 && line.Words[0] == acl.Default && line.Source != path {
			return "in " + line.Source
		}
	}
	return ""
}

// usersFile returns the file in which the node saves its users, or "".
func usersFile(conf *config.Config) string { return cmp.Or(conf.ACLFile(), conf.File()) }

// savedText returns the content of a file, or "" if it is unreadable or cannot be read again, as a
// pipe cannot.
func savedText(path string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	text, _ := config.ReadFile(path)
	return text
}

// rewriteUsers returns the users for the configuration file. It omits a default user that
// requirepass alone describes, so that a later change of requirepass takes effect.
func (s *Store) rewriteUsers(other config.OtherSources) (saved config.SavedUsers, err error) {
	users, conf := s.o.Users, s.o.Config
	defined, err := parseUsers(users, other.Users)
	if err != nil {
		return saved, err
	}
	if conf.ACLFile() != "" {
		saved.DropRequirePass, err = s.checkRewriteWithACLFile(other.RequirePass)
		return saved, err
	}
	for _, at := range other.Users {
		// A user can be defined only once, so the configuration file cannot override the line.
		if name := at.Words[0]; !users.Reproduces(name, defined[name]) {
			return saved, fmt.Errorf("the user %s differs from its definition in %s: change that first", name, at.Source)
		}
	}
	for _, user := range users.All() {
		if defined[user.Name] == nil && (user.Name != acl.Default || !users.OnlyPassword(conf.RequirePass())) {
			saved.Lines = append(saved.Lines, user.String())
		}
	}
	user := users.Default().Permissions()
	if saved.DropRequirePass = overrides(user, conf.RequirePass()); saved.DropRequirePass && overrides(user, other.RequirePass) {
		record, err := recordReplaced(conf, user, other.RequirePass)
		saved.Lines = append(saved.Lines, record)
		return saved, err
	}
	return saved, nil
}
