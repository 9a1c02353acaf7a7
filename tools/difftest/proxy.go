package main

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/tools/difftest/workload"
	"github.com/cairndb/cairn/tools/testnode"
)

// proxySetup describes a proxy. Its flags apply to the default user.
type proxySetup struct {
	shards                       int // 0 for no proxy
	namespace, splitTransactions bool
}

const (
	namespaceTag = "ns"
	// foreignKey shares the namespace's slot, but clients must neither see nor delete it.
	foreignKey = "k0{" + namespaceTag + "}"
)

// separatesSlots reports whether the slots of the generated keys matter.
func (p proxySetup) separatesSlots() bool { return p.shards > 1 && !p.namespace }

// startProxy starts a cluster, and "cairn proxy" in front of it. A single shard accepts cross-slot
// requests. args holds directives for the nodes.
func startProxy(binary, dir string, setup proxySetup, args ...string) (_ *server, err error) {
	s := &server{setup: setup}
	defer func() {
		if err != nil {
			s.kill()
		}
	}()
	args = append([]string{"--cluster-enabled", "yes", "--cluster-databases", fmt.Sprint(workload.Databases)}, args...)
	if setup.shards == 1 {
		args = append(args, "--cluster-allow-cross-slot", "yes")
	}
	for i := range setup.shards {
		shard, err := startServer(testnode.CairnOptions(binary, filepath.Join(dir, fmt.Sprint("node", i)), args...))
		if err != nil {
			return nil, err
		}
		s.shards = append(s.shards, shard.node)
	}
	if err := testnode.FormCluster(s.shards, retryTimeout); err != nil {
		return nil, err
	}
	flags := []string{s.shards[0].Addr()}
	if setup.splitTransactions {
		flags = append(flags, "--split-transactions=default")
	}
	if setup.namespace {
		flags = append(flags, "--namespace=default="+namespaceTag)
		v, err := s.namespaceOwner().Do("SET", foreignKey, "v")
		if err = cmp.Or(err, v.Err(), s.administer("ACL", "SETUSER", "default", "resetkeys", "~{"+namespaceTag+"}*")); err != nil {
			return nil, err
		}
	}
	if s.node, err = testnode.New(testnode.ProxyOptions(binary, filepath.Join(dir, "proxy"), flags...)); err != nil {
		return nil, err
	}
	return s, s.node.Start()
}

func (s *server) namespaceOwner() *testnode.Node {
	return s.shards[int(keys.Slot([]byte(namespaceTag)))*len(s.shards)/testnode.Slots]
}

func (s *server) proxied() bool { return len(s.shards) > 0 }

func (s *server) kill() {
	if s.node != nil {
		s.node.Kill()
	}
	for _, n := range s.shards {
		n.Kill()
	}
}

// tags returns the hash tags for a case's keys: one for each shard, and a second one for some
// shard. A single shard or a namespace needs none.
func (p proxySetup) tags(seed uint64) (tags []string) {
	shards := p.shards
	for n := seed % 1000 * 100; p.separatesSlots() && len(tags) <= shards; n++ {
		tag, i := fmt.Sprint("t", n), len(tags)
		slot := int(keys.Slot([]byte(tag)))
		if i == shards || i*testnode.Slots/shards <= slot && slot < (i+1)*testnode.Slots/shards {
			tags = append(tags, tag)
		}
	}
	return tags
}

// administer runs a command that a proxy does not forward on all of the server's nodes.
func (s *server) administer(args ...string) error {
	if s.cluster != nil {
		_, err := s.conns[0].Must(args...)
		return err
	}
	nodes := s.shards
	if !s.proxied() {
		nodes = []*testnode.Node{s.node}
	}
	for _, n := range nodes {
		v, err := n.Do(args...)
		if err == nil {
			err = v.Err()
		}
		if err != nil {
			return fmt.Errorf("%s to %s: %w", args[0], n.Addr(), err)
		}
	}
	return nil
}

// unblock times out the blocked command of a client. Nodes do not know the client IDs of a proxy,
// so behind one it times out all blocked commands.
func (s *server) unblock(id string) error {
	if !s.proxied() {
		return s.administer("CLIENT", "UNBLOCK", id)
	}
	for _, n := range s.shards {
		v, err := n.Do("CLIENT", "LIST")
		if err != nil {
			return err
		}
		for line := range strings.Lines(v.Text) {
			if fields := strings.Fields(line); slices.Contains(fields, "flags=b") {
				if _, err := n.Do("CLIENT", "UNBLOCK", strings.TrimPrefix(fields[0], "id=")); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
