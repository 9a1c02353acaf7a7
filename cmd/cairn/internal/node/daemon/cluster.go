package daemon

import (
	"fmt"
	"path/filepath"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/gossip"
	"github.com/cairndb/cairn/server/config"
)

// openCluster starts the node's cluster component, which rejoins the cluster recorded in
// nodes.conf, if any. It does nothing if cluster-enabled is no.
func (d *Daemon) openCluster() error {
	conf := d.conf
	if !conf.ClusterEnabled() {
		return nil
	}
	protection, err := busTLS(conf)
	if err != nil {
		return err
	}
	var terms []string
	for _, term := range d.store.Log().Terms() {
		terms = append(terms, term.ID)
	}
	c, err := cluster.Start(cluster.Options{
		ConfigFile: conf.ClusterConfigFile(),
		Port:       conf.Port(), BusPort: conf.ClusterPort(), TLSPort: conf.TLSPort(),
		Bind:     conf.Bind(),
		Secret:   conf.ClusterBusSecret(),
		TLS:      protection,
		Plain:    conf.ClusterBusPlaintext(),
		GroupDir: groupDir(conf),
		Fresh:    d.fresh,
		Repaired: d.store.Stats().Recovery.LogRepaired,
		Terms:    terms,
		TornTail: d.store.Log().TornTail(),
		Settings: clusterSettings(conf),
		Logger:   d.log,

		Directives: conf,
		Restricted: d.users.Restricted,

		FS: d.env.FS, Network: d.env.Network, OpenRaftStore: d.env.OpenRaftStore, Clock: d.env.Clock, Now: d.env.Now, Boot: d.env.BootID,
	})
	if err != nil {
		return listenError(fmt.Errorf("cluster: %w", err))
	}
	conf.OnChange([]string{"cluster-bus-secret"}, func() error {
		c.SetSecrets(conf.SecretHistory("cluster-bus-secret"))
		return nil
	})
	d.cluster = c
	d.onClose(func() { d.recordCloseErr(c.Close()) })
	conf.OnChange([]string{"cluster-node-timeout", "cluster-require-full-coverage", "cluster-allow-reads-when-down", "cluster-allow-cross-slot",
		"cluster-announce-ip", "cluster-announce-hostname", "cluster-seeds", "cluster-dns-server", "cluster-announce-port", "cluster-announce-bus-port",
		"cluster-announce-tls-port", "availability-zone", "cluster-host-label", "tls-replication",
		"cluster-preferred-endpoint-type", "cluster-replica-no-failover", "cluster-replica-validity-factor",
		"replica-priority", "replication-acks", "replication-acks-timeout", "appendfsync",
		"cluster-allow-replica-migration", "cluster-migration-barrier"}, func() error { return c.Configure(clusterSettings(conf)) })
	return nil
}

// groupDir returns the directory that holds the node's Raft state.
func groupDir(conf *config.Config) string { return filepath.Join(conf.Dir(), "epochs") }

// busTLS loads the certificates for tls-cluster and reloads them whenever their directives are set.
// It returns nil if tls-cluster is off.
func busTLS(conf *config.Config) (*gossip.TLS, error) {
	if !conf.TLSCluster() {
		return nil, nil
	}
	t, err := gossip.LoadTLS(conf.TLSFiles())
	if err != nil {
		return nil, fmt.Errorf("tls-cluster: %w", err)
	}
	conf.OnChange([]string{"tls-cert-file", "tls-key-file", "tls-client-cert-file", "tls-client-key-file", "tls-ca-cert-file",
		"tls-ca-cert-dir", "tls-key-file-pass", "tls-client-key-file-pass"}, func() error {
		if err := t.Reload(conf.TLSFiles()); err != nil {
			return fmt.Errorf("unable to update the TLS configuration: %w", err)
		}
		return nil
	})
	return t, nil
}

func clusterSettings(conf *config.Config) cluster.Settings {
	return cluster.Settings{
		NodeTimeout:         conf.ClusterNodeTimeout(),
		RequireFullCoverage: conf.ClusterRequireFullCoverage(),
		AllowReadsWhenDown:  conf.ClusterAllowReadsWhenDown(),
		AllowCrossSlot:      conf.ClusterAllowCrossSlot(),
		AnnounceIP:          conf.ClusterAnnounceIP(),
		AnnounceHostname:    conf.ClusterAnnounceHostname(),
		AnnouncePort:        conf.ClusterAnnouncePort(),
		AnnounceBusPort:     conf.ClusterAnnounceBusPort(),
		Zone:                conf.AvailabilityZone(),
		HostLabel:           conf.ClusterHostLabel(),
		AnnounceTLSPort:     conf.ClusterAnnounceTLSPort(),
		Seeds:               conf.ClusterSeeds(),
		DNSServer:           conf.ClusterDNSServer(),
		TLSReplication:      conf.TLSReplication(),
		ReplicaPriority:     uint64(conf.ReplicaPriority()),
		ReplicaMigration:    conf.ClusterAllowReplicaMigration(),
		MigrationBarrier:    conf.ClusterMigrationBarrier(),
		ReplicationAcks:     conf.ReplicationAcks(),
		AcksTimeout:         conf.ReplicationAcksTimeout(),
		SyncsAlways:         conf.AppendFsync() == "always",
		ReplicaNoFailover:   conf.ClusterReplicaNoFailover() || conf.ReplicaPriority() == 0,
		ValidityFactor:      conf.ClusterReplicaValidityFactor(),
		Endpoint:            endpointTypes[conf.ClusterPreferredEndpointType()],
	}
}

var endpointTypes = map[string]cluster.EndpointType{
	"ip":               cluster.EndpointIP,
	"hostname":         cluster.EndpointHostname,
	"unknown-endpoint": cluster.EndpointUnknown,
}
