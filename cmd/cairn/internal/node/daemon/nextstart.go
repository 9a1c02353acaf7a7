package daemon

import (
	"fmt"
	"os/user"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/server/config"
)

// checkNextStart returns the error with which a node would fail to start on this machine. It covers
// the startup directives that CONFIG PERSIST accepts, because CONFIG PERSIST cannot undo them once
// the node fails to start.
func checkNextStart(next *config.Config) error {
	fetcher, err := engine.NewFetcher(next.DiskReads(), func() {})
	if err != nil {
		return err
	}
	if fetcher != nil {
		fetcher.Close()
	}
	if group := next.UnixSocketGroup(); group != "" && next.UnixSocket() != "" {
		if _, err := user.LookupGroup(group); err != nil {
			return fmt.Errorf("unixsocketgroup: %w", err)
		}
	}
	if !next.ClusterEnabled() {
		return nil
	}
	bus := gossip.BusOptions{Bind: next.Bind(), Secret: next.ClusterBusSecret(), Plain: next.ClusterBusPlaintext()}
	if bus.TLS, err = busTLS(next); err != nil {
		return err
	}
	if err := cluster.CheckBusSecret(cluster.Options{ConfigFile: next.ClusterConfigFile(), Secret: bus.Secret, TLS: bus.TLS}); err != nil {
		return err
	}
	return bus.CheckProtection()
}
