// Package epoch decides which shard owns each slot and which node is each shard's primary. It runs
// one Raft group (hashicorp/raft) per cluster, whose log contains only grants, and fences every
// primary with a lease. User data never passes through the Raft group.
// The package is not a stable API.
//
// # The table
//
// A Table is the result of applying all grants in order. It records each slot's owning shard and
// each shard's primary, both with the epoch of their grant, and each shard's replicas. It also
// records the in-sync set: the replicas whose data the primary considers recent enough for a
// failover. A grant is a compare-and-set on the epochs of the affected slots and shard. Each grant
// gets a new epoch, greater than the Raft group's previous epoch and than every claim that the
// proposer has seen. apply is a pure function. Propose may be called on any node, and a request
// that is retried with the same ID is granted only once.
//
// The table also holds the cluster's role in a pair with a standby cluster (standby.go).
//
// # Membership
//
// Up to five nodes vote, spread across zones, hosts and shards (placement.go). Only voters are Raft
// servers, so an entry costs four messages regardless of cluster size. All other nodes long-poll a
// voter, which responds with the complete table (a few KB) as soon as a newer one exists. With 100
// nodes, each voter has 20 pending calls. Every node persists its latest table, and resumes from it
// after a restart (saved_table.go). Without a table, it asks a node that advertises one in gossip.
//
// Raft peers are identified by node ID and resolved by a Dialer, so all network addresses may
// change at once. A Raft address is the node ID plus the incarnation of its log. Each connection
// specifies a cluster, generation and incarnation, and is rejected on a mismatch. A node that has
// lost its log therefore never votes under its old identity, and two Raft groups never mix.
//
// # Bootstrapping
//
// Any node may call Bootstrap. It creates a Raft group without a table, and then an Electorate
// chooses one such group by single-decree Paxos (form.go, ballot.go). Only the chosen group adopts
// the claims as its first table. A founder that finds an accepted proposal completes it instead of
// its own, so the founder can fail at any step. Voters leave a group that was not chosen
// (leaveObsoleteGroup).
//
// Until a group is chosen, a primary serves under a founding lease. It asks the electors whether
// they have accepted a group (Unformed). If so many have accepted nothing that the rest are not a
// quorum, the primary may serve for FoundingLease. Those replies precede the choice of a group, and
// therefore also the adoption of its first table. For foundingGrace after the adoption, no voter
// allows an initial primary to be replaced. A primary that never learns of the Raft group has
// therefore stopped serving before its successor starts.
//
// Gossip keeps separate clusters apart (topology/foreign.go), but the nodes of one cluster can
// still form two Raft groups, for example after Force on both sides of a partition. A group that
// has not granted anything yields to one that has, or to one with a smaller ID, by committing an
// entry to its own log.
//
// Recover and Force start a new generation from the state of a single node. Both are risky:
// decisions known only to the lost voters are lost, and if a majority of those voters returns, two
// groups exist until those voters learn of the new generation (superseded.go).
//
// # Corruption
//
// A member verifies all its files when it opens them, and then reads only from memory (verified.go,
// watermark.go). If they are corrupt, the node sets them aside and rejoins as a new voter
// (resume.go). Nodes also compare digests of their tables (audit.go). Files from a disk snapshot
// are intact but outdated, so a restarted voter asks the others what it may have forgotten
// (recall.go).
//
// # Leases
//
// A primary serves only while it holds a lease of duration L. Every L/3 it sends a renewal directly
// to all voters, and the renewal takes effect when a quorum has promised. A voter promises that no
// other node will get this shard's lease for the next L. It rejects a renewal if it has an
// unexpired promise to another node that has not released its lease, or if the sender is not the
// primary in the voter's own table. A voter that may have forgotten its promises grants nothing for
// L after it starts. This quiet period is not needed after a clean shutdown (promises.go), or in
// the first run of a log, when there is nothing to forget (Voter.Fresh).
//
// A promise carries the index of the last entry in the voter's log, and counts only once the
// holder's table has reached that index. A leader starts its term with a no-op entry, so the index
// never remains at an entry that no table includes.
//
// A promise also carries the voter's cluster-wide settings, which the holder must have applied
// (settings.go).
//
// # Lease safety
//
// Assume that clocks drift at a rate of at most r. (Cairn uses CLOCK_BOOTTIME, measures only
// durations, and never compares clocks between nodes.) The holder counts 0.9 L from the time it
// sent a renewal. The voter counts L from the later time at which it received it. In real time, the
// holder stops after at most 0.9 L/(1-r), and the voter keeps its promise for at least L/(1+r). For
// r up to 5%, the promise outlasts the lease.
//
// Two concurrent leases on one shard would require promises from two quorums. Quorums of the same
// configuration share a voter, which does not promise twice. The configuration changes by one voter
// at a time, so quorums of consecutive configurations also share a voter. A leader waits L between
// two changes. It also waits L before its first change, counted from when all earlier entries in
// its log are committed (changePacer; the next section describes the exception). A voter that has
// lost its log takes two changes: it is removed, and later added as a new voter. Now suppose that
// an old lease rests on a quorum M of configuration i, and a new lease on configuration i+2 or
// later. The entry for configuration i+1 was in the log of some voter in M more than L before
// configuration i+2 could take effect. If that voter promised before it had the entry, the old
// lease has expired by then. If it promised afterwards, it reported an index that the holder, still
// using configuration i, had not reached, so the promise did not count.
//
// A grant takes slots from a shard either with the consent of its primary (Released), or by first
// unassigning them. In the latter case the leader waits L before granting them again. By then, any
// lease of the old owner rests on renewals sent after the entry was committed. A quorum of voters
// has the entry in its logs, so either the owner's table includes it or the lease has expired.
//
// The argument does not cover a clock that stops while the process keeps running (a frozen VM
// guest), a process that pauses for longer than the L/10 margin between its last lease check and
// its reply, or the risks of Recover. lease_sim_test.go simulates all of this.
//
// Nodes may use different values of L, and change them at any time. A promise lasts as long as its
// renewal requests. In the quiet period and in the leader's waits, L is the longest lease that may
// still be valid (longest.go).
//
// # Removing voters in quick succession
//
// An operator who removes several nodes in a row should not have to wait L for each. A voter may
// therefore be removed early (removeVoter) as long as no primary is being replaced, because two
// leases on one shard require two primaries, one granted after the other. The leader does not
// remove a voter early within L of replacing a primary that may still hold its lease, and does not
// replace a primary within L of an early removal (awaitStableVoters). Every grant is then at least
// L before or after every early change, and by that time every lease promised without knowledge of
// the grant, or of the change, has expired. Voters are never added early; see Voter.Fresh.
//
// # Failover
//
// The leader replaces a primary that gossip reports as failed. First, a quorum of voters must
// agree. Each voter agrees once its promise to the old primary has expired, and then makes no new
// promise to it for L. Next, the shard's members report their log positions and promise to reject
// the old primary. The member with the best log is granted the role. If the shard has an
// in-sync set, only an in-sync member is eligible, unless an operator overrides this.
//
// A node that may have lost the tail of its log in a power failure reports an unclean restart. Such
// a node is promoted only if all members have responded and none of the eligible ones is certain to
// have all writes. A primary in that state holds no lease until it receives a new grant.
//
// Mutual exclusion does not depend on this protocol, whose purpose is to protect a live primary and
// acknowledged writes. A killed primary is replaced slightly more than L after its last renewal.
package epoch
