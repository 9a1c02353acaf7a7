package inmemory

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/cairndb/cairn/bench/internal/harness"
	"github.com/cairndb/cairn/tools/testnode"
)

const proxyShards = 3

// twemproxyConfig is followed by the servers. With ketama, their shares would be less even.
const twemproxyConfig = `bench:
  listen: %s
  redis: true
  hash: murmur
  distribution: modula
  servers:
`

func (s *proxySide) startNodes(o harness.Options, binary, dirPrefix string, args ...string) error {
	for i := range proxyShards {
		n, err := o.NewCairn(binary, fmt.Sprint(dirPrefix, i), args...)
		if err != nil {
			return err
		}
		s.nodes = append(s.nodes, n)
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

func (s *proxySide) startCairnProxy(ctx context.Context, o harness.Options, binary, dir string) (err error) {
	if err := s.startNodes(o, binary, dir+"-shard", "--cluster-enabled", "yes"); err != nil {
		return err
	}
	if err := testnode.FormCluster(s.nodes, time.Minute); err != nil {
		return err
	}
	if err := harness.AwaitRaftGroup(ctx, s.nodes[0]); err != nil {
		return err
	}
	if s.proxy, err = testnode.New(testnode.ProxyOptions(binary, filepath.Join(o.Dir, dir), s.nodes[0].Addr())); err != nil {
		return err
	}
	return s.startAndLoad(ctx, o)
}

func (s *proxySide) startTwemproxy(ctx context.Context, o harness.Options, binary string) error {
	if _, err := exec.LookPath("nutcracker"); err != nil {
		return err
	}
	if err := s.startNodes(o, binary, "standalone"); err != nil {
		return err
	}
	statsPort, err := testnode.FreePort()
	if err != nil {
		return err
	}
	// The shell discards the server directives that testnode appends.
	script := fmt.Sprint("exec nutcracker -c config.yml -p pid -o /dev/stderr -a 127.0.0.1 -s ", statsPort)
	s.proxy, err = testnode.New(testnode.Options{Command: []string{"sh", "-c", script, "sh"}, Dir: filepath.Join(o.Dir, "twemproxy")})
	if err != nil {
		return err
	}
	config := fmt.Appendf(nil, twemproxyConfig, s.proxy.Addr())
	for _, n := range s.nodes {
		config = fmt.Appendf(config, "    - %s:1\n", n.Addr())
	}
	if err := os.WriteFile(filepath.Join(s.proxy.Dir, "config.yml"), config, 0o644); err != nil {
		return err
	}
	return s.startAndLoad(ctx, o)
}

func (s *proxySide) startAndLoad(ctx context.Context, o harness.Options) error {
	if err := s.proxy.Start(); err != nil {
		return err
	}
	harness.Progress("loading through %s", s.name)
	_, err := harness.RecordLoader(s.proxy, o.Keys, o.ValueSize).Run(ctx)
	return err
}

// owner returns the node that stores a key.
func (s *proxySide) owner(key string) (*testnode.Node, error) {
	for _, n := range s.nodes {
		if v, err := n.Do("TYPE", key); err == nil && v.Text == "string" {
			return n, nil
		}
	}
	return nil, fmt.Errorf("no node has %s", key)
}

func (s *proxySide) kill() {
	if s.proxy != nil {
		s.proxy.Kill()
	}
	harness.Kill(s.nodes)
}
