// Package replication implements primary-replica replication of a store: both sides of the link and
// the protocol between them. It is independent of cluster mode. The package is not a stable API.
//
// # Shared log
//
// A replica's log is byte-identical to its primary's, so a replication position is a log offset,
// and two nodes resume at the last offset that their term histories share. Records are sent as soon
// as the primary has written them to the operating system, and never earlier. A replica appends
// them to its own log through the engine's commit path, and serves its own replicas from that log
// with the same code.
//
// # Protocol
//
// A replica connects to the client port, authenticates with AUTH, and sends one command:
//
//	CAIRN.SYNC version node-id port address capabilities end link full terms
//
//	version       the newest version that the replica supports: 4
//	node-id       the replica's name, up to 64 printable characters
//	port          the port that it listens on, or "copy" on the second connection of a repair
//	address       the address at which clients reach it; if empty, the connection's source
//	capabilities  comma-separated names: s2, messages, functions, digest, ranges, format=N,
//	              shard=ID, whole-values
//	end, link     the end offset of its log, and the checksum of the record that ends there
//	full          1 if it requires a full sync
//	terms         its term history, newest last: up to 256 comma-separated id:start pairs
//
// The reply is either an error or "+CAIRN 4", after which both sides exchange frames. The number is
// the newest version that both sides support. To allow rolling upgrades, a node also supports the
// versions of the previous release. All integers are little endian. The fields in brackets are
// optional, except in the first D.
//
//	0  crc      4  CRC-32C of the rest of the frame
//	4  length   4  of the payload, at most 1 MiB
//	8  kind     1
//	9  flags    1  1: the payload is s2-compressed; 2, 4, 8: acknowledge when written, stable,
//	               synced
//	10 payload
//
//	from the primary
//	  D decision  mode(1) offset(8) [fork(8) cause(1)]
//	                                      resume at offset, truncate the log at offset, or perform
//	                                      a full sync (also the reply to R if that is cheaper);
//	                                      where and why the histories diverge (guard.go)
//	  L log       offset(8) bytes         part of the log, not aligned to record boundaries
//	  P ping      end(8) stamp(8) behind(8) [synced(8) [settled(8)]]
//	                                      the primary's written offset when the ping was sent, the
//	                                      stamp of the last acknowledgement received before that,
//	                                      and the staleness of the primary's own data in
//	                                      nanoseconds, negative if unknown; its synced offset
//	                                      and its shard's (settled.go), or 0 if it is a replica
//	  F files     last(1) n×[size(8) length(1) name]
//	  C chunk     file(4) offset(8) bytes
//	  E end       file(4) crc(4)          checksum of the entire file
//	  B begin     offset(8) link(4) until(8) terms
//	                                      all files have been sent; the log from offset to until
//	                                      makes them consistent
//	  M messages  n×[length(4) bytes]     may be split anywhere; requires the messages capability
//	  K marks     round(8) rate(8) attempt(1) n×[slot(2) offset(8)]
//	                                      hash each slot at its offset, at rate bytes per second
//	                                      (digest.go)
//	  V verdict   round(8) equal(2048) different(2048)
//	                                      bitmaps of slots; answered by a G without results
//	  Z sizes     files(8) 16384×size(8)  the store's disk space, and each slot's uncompressed size
//	  S position  held(8) end(8) link(4) terms
//	                                      the start of the held log, and the end of the synced one
//	  X error     text
//
//	from the replica
//	  A ack       written(8) stable(8) synced(8) stamp(8) note
//	                                      stamp is a non-zero time on the replica's clock, which
//	                                      pings echo; the rest is Options.AckNote
//	  H have      last(1) n×[size(8) crc(4)]
//	                                      the prefix of each file that the replica already has
//	  R repair    slots(2048)             a bitmap of the slots that the replica needs because it
//	                                      cannot simply truncate its log
//	  Q request   op(1) from(8) to(8)     see "Slot ranges"
//	  G digests   round(8) n×[slot(2) status(1) length(1) bytes]
//	                                      status 0: a digest; 1: why the slot is busy; 2: why it
//	                                      is unreadable; also sent without results while hashing
//
// # Data formats
//
// The capability format=N names the newest data format that the replica reads. A node rejects a
// replica that cannot read its store's format, and disconnects one before it would receive the
// record that raises the format. Manager.CheckReplicasRead lets a primary avoid that. A replica
// that does not read format 4 predates release 1.0.0-rc.1, and is always rejected.
//
// # Full sync
//
// The primary creates a checkpoint (hard links) and lists its files. The replica responds with the
// length and checksum of the prefix that it already has of each. Matching prefixes are not sent
// again, so an interrupted sync resumes, even after a restart of the primary or with a different
// checkpoint. The primary then sends the log from the checkpoint's offset. The replica keeps using
// its old data until the new data is complete, and then replaces its store and reconnects.
// Both sides verify the checksums within each file and log record.
//
// # Store repair
//
// Manager.Repair requests a full sync on a second connection, which the primary does not count as a
// replica. After the checkpoint's log, the primary keeps sending L. The written offset in A only
// releases its hold on the log.
//
// # Slot repair
//
// If a replica must truncate its log but the divergent records have already been flushed to its
// store's files, it sends R to request the slots that those records touch. The primary sends them
// as a single file (C, E), followed by B and the log from the fork, as in a full sync. After a
// few failed attempts, the replica requests a full sync.
//
// # Slot ranges
//
// A replica that cannot take a whole copy sends the capability ranges. After the decision with
// mode 4, it sends one Q at a time:
//
//	1 sizes    answered by Z
//	2 verify   read all files of the store; answered by S
//	3 hold     hold the log at from or, if that is 0 or gone, at its end; answered by S
//	4 copy     the slots from..to, where 16384 is the store-wide data; answered by C, E and S
//	5 log      the offsets from..to, which must not be empty; answered by L
package replication
