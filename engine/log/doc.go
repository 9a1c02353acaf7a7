// Package log implements a node's log: the ordered, checksummed stream of all changes to the store.
// It serves as write-ahead log, replication stream and backup archive. Import it under a name such
// as wal. The package is a stable API.
//
// # Offsets
//
// A record is addressed by its offset: the number of record bytes that precede it since the log was
// created. These are also the replication offsets. They are never reset, and do not count segment
// headers.
//
// # Files
//
//	00000000000000000000.log   a segment, named after the offset of its first record
//	00000000000067108812.log
//	next.tmp                   the preallocated next segment; deleted by Open
//	state                      the term history, newest segment and synced offset (state.go)
//	state.tmp                  a new state file being written; deleted by Open
//	repair.tmp                 a repaired segment being written (repair.go); deleted by Open
//
// A segment consists of a header followed by contiguous records. A record never spans segments; an
// oversized record gets a segment of its own size. The last record is followed only by zeros or the
// end of the file. All integers are little endian, and all checksums are CRC-32C.
//
//	segment header, 128 bytes
//	  0  magic       8  "CAIRNLOG"
//	  8  crc         4  of bytes 12 to 128
//	 12  version     4  1
//	 16  start       8  offset of the first record
//	 24  previous    8  start of the previous segment; all ones in the first segment
//	 32  synced      8  synced offset when the segment was started
//	 40  wall        8  Unix milliseconds when the segment was started
//	 48  link        4  crc of the record before the first one; 0 at offset 0
//	 52  -           4  zero
//	 56  term start  8  start of the current term
//	 64  term ID    40  its replication ID; zeros before the first term
//	104  flags       4  bit 0: the records, and their synced fields, come from another node
//	108  -          20  zero
//
//	record
//	  0  crc         4  of bytes 4 to length
//	  4  length      4  of the entire record, 40 to 2^31
//	  8  offset      8  of this record
//	 16  synced      8  synced offset when the record was appended; at most offset
//	 24  wall        8  Unix milliseconds when the record was appended
//	 32  link        4  crc of the previous record; 0 at offset 0
//	 36  kind        1  see Kind
//	 37  -           1  zero
//	 38  slots       2  number of slots that follow, at most 16384
//	 40  slot        2  each
//	     payload
//
// Any change to the record format requires a new version, because a replica's records are
// byte-identical to its primary's and backups retain them indefinitely. The segment header's size
// and the positions of magic, crc and version are the same in every version, so that a newer format
// can be distinguished from corruption.
//
// # Record validity
//
// A record is valid only if it starts where the previous record ends, has a correct checksum,
// contains its own offset, and links to the previous record. Neither stale bytes after a truncation
// nor a record from a different history at the same offset can therefore be mistaken for one.
//
// # Invariants
//
//  1. Disk space is reserved (fallocate) before a record is appended, so that a full disk causes
//     the record to be rejected instead of partially written.
//  2. Readers see only bytes that have been written to the operating system. Synced advances only
//     after a sync that started after the bytes were written.
//  3. Only the last two segments can be partly unsynced. Appends do not wait for a full segment to
//     be synced, but a third segment is started only once the first is synced. A segment's name and
//     header are synced, and recorded in the state file, before any of its records counts as
//     synced.
//  4. A failed write is retried with the same bytes at the same position before anything else is
//     written. A failed sync is never retried.
//  5. Segments are deleted oldest first, and each deletion is synced before the next, so the
//     remaining log never has a gap.
//  6. A complete segment is truncated after its last record if that frees a significant part of it.
//
// # Recovery
//
// After a power loss, any subset of the unsynced pages may have reached the disk. Open determines
// the highest offset known to be synced from the state file and the segment headers, and reads from
// the segment that contains it up to the first invalid record. The log ends there: the rest of the
// segment is a torn tail and is zeroed, and later segments are deleted.
//
// However, if any record found after that point has a synced offset beyond the end, the disk has
// lost durable data. Open then returns a CorruptionError and modifies nothing, as it also does if
// the segment recorded in the state file is missing. Records from another node are not evidence of
// such a loss, because their synced offsets refer to that node's disk. With Options.Applied, damage
// is an error only if it affects a record that the caller needs (skip.go).
//
// After a failed sync, the kernel may mark pages clean that are not on disk. Open therefore
// rewrites the records after the synced offset before it syncs them.
//
// # Concurrency
//
// Append fills a buffer under mu. If no write is in progress, a flushing goroutine takes the
// buffer, releases mu and writes it. Others wait for that write and then write everything that has
// accumulated in a single call. The log runs three goroutines:
//
//   - The syncer syncs the log and retries failed operations. Under Always it syncs in a loop while
//     there are waiters, so that one sync serves all of them (see also gather.go); under EverySec
//     it syncs on a timer.
//   - The preallocator creates the next segment in advance.
//   - The notifier runs callbacks.
//
// Under Always and on a fast disk, FlushStable syncs on the calling goroutine, which avoids the
// round trip to the syncer.
//
// Lock order: syncMu, mu, waiters.mu.
package log
