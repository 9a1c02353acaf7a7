package auth

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/cairndb/cairn/engine/fsutil"
	"github.com/cairndb/cairn/server/acl"
	"github.com/cairndb/cairn/server/config"
)

const (
	sharedFile = "cluster-users.acl"
	// maxShared limits the size of the text of all shared users, in bytes.
	maxShared = 16 << 20
)

// loadShared applies the last known cluster-wide users on top of those from the node's own files.
func loadShared(fs vfs.FS, conf *config.Config, users *acl.Users) error {
	if !conf.ClusterEnabled() {
		return nil
	}
	path := fs.PathJoin(conf.Dir(), sharedFile)
	text, err := fsutil.ReadFile(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("failed to read cluster-wide users: %w", err)
	}
	updates, err := users.ParseShared(string(text))
	if err != nil {
		return fmt.Errorf("%s: %w (if you remove this file, the node fetches the cluster-wide users from the other nodes)", path, err)
	}
	users.Merge(updates)
	return nil
}

func (s *Store) sharedPath() string { return s.o.FS.PathJoin(s.o.Config.Dir(), sharedFile) }

// Run synchronizes cluster-wide users with the other nodes until ctx is canceled.
func (s *Store) Run(ctx context.Context) {
	if s.peers != nil {
		s.peers.Run(ctx)
	}
}

var errOpenBus = errors.New("anyone with access to the cluster bus could modify users: protect it with cluster-bus-secret or tls-cluster first")

// Share applies the user changes that draft returns: first locally, and then on all reachable
// nodes. If they cannot be saved locally, nothing changes. Unreachable nodes receive them when they
// reconnect.
//
// by is the ID of the client that requested the change. The caller must apply the changes to that
// client's connection.
func (s *Store) Share(ctx context.Context, by uint64, draft func() ([]*acl.Shared, error)) ([]acl.Change, error) {
	if s.peers == nil {
		return nil, errOpenBus
	}
	changes, err := s.saveDraft(by, draft)
	if err != nil {
		return nil, err
	}
	s.peers.Push(ctx)
	return changes, nil
}

func (s *Store) saveDraft(by uint64, draft func() ([]*acl.Shared, error)) ([]acl.Change, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	updates, err := draft()
	if err != nil {
		return nil, err
	}
	if err := s.saveShared(updates...); err != nil {
		return nil, fmt.Errorf("failed to save users; nothing was changed: %w", err)
	}
	return s.enforce(updates, by), nil
}

// mergeRemote applies the users received from another node. They take effect even if they
// cannot be saved, because a user may have lost permissions.
func (s *Store) mergeRemote(text string) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	updates, err := s.o.Users.ParseShared(text)
	if err != nil {
		s.o.Logger.Warn("failed to parse some users received from another node", "err", err)
	}
	before := s.o.Users.SharedText(false)
	if s.o.Users.SharedText(false, updates...) == before {
		return false
	}
	if err := s.saveShared(updates...); err != nil {
		s.o.Logger.Error("failed to save cluster-wide users", "err", err)
	}
	s.enforce(updates, 0)
	return true
}

func (s *Store) enforce(updates []*acl.Shared, by uint64) []acl.Change {
	changes := s.o.Users.Merge(updates)
	s.o.OnChange(changes, by)
	for _, change := range changes {
		name := change.User.Name
		s.o.Logger.Info("cluster-wide user updated", "user", name, "deleted", change.After == nil)
		if s.o.Users.HasUnsupportedRules(name) {
			s.o.Logger.Warn("this release does not support some of the user's rules; the user has fewer permissions on this node", "user", name)
		}
	}
	return changes
}

// saveShared writes the shared users, merged with updates, to their file. The caller must hold mu.
func (s *Store) saveShared(updates ...*acl.Shared) error {
	text := s.o.Users.SharedText(true, updates...)
	if len(text) > maxShared {
		return fmt.Errorf("cluster-wide users would exceed %d MiB", maxShared>>20)
	}
	path := s.sharedPath()
	if vfs.Root(s.o.FS) != vfs.Default {
		return fsutil.ReplaceFile(s.o.FS, path, []byte(text))
	}
	// The file contains password hashes, and vfs cannot set a file mode. So create the file as
	// private first; config.ReplaceFile keeps its mode.
	f, err := os.OpenFile(path, os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), config.ReplaceFile(path, text))
}

// markUsersSaved records that the current users have been written to the node's own files.
func (s *Store) markUsersSaved() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.o.Users.MarkLocalChanges() {
		return nil
	}
	return s.saveShared()
}

// Unshare discards the cluster-wide user records after the node has left the cluster. The users
// remain in effect until the next restart, unless they are saved.
func (s *Store) Unshare() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.o.Users.Unshare()
	err := s.o.FS.Remove(s.sharedPath())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
