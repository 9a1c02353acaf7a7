// Package repo defines the format of a backup bucket: the names and encodings of its objects. It
// also provides three pure functions of a Listing: Plan (which objects restore a point in time),
// Windows (which times can be restored) and Garbage (which objects are no longer needed). It never
// opens a store. The package is not a stable API.
//
// # Terminology
//
//   - A line is the history of one shard: its log, divided into the terms that failovers and
//     restarts start. A term has a single writer, so a term and an offset identify all preceding
//     bytes, even if the line has branched.
//   - A piece is an object that holds a range of a line's log.
//   - A head records how far a term has been archived.
//   - A cut is a named backup: one position in each line.
//   - A run identifies one snapshot upload.
//   - A wall is a wall-clock time in Unix milliseconds.
//
// # Layout
//
//	CAIRN-BACKUP                 Identity: the cluster that owns the bucket
//	CAIRN-LOCK-PROBE             tests the renewal of object locks; see bucket.RenewLocks
//	data/<sha256>-<run>          the content of a store file
//	data/<sha256>-<run>.corrupt  an empty marker: later snapshots must not reuse that object
//	snapshots/<line>/<term>/<start>-<until>-<wall>-<run>
//	                             Snapshot: the manifest, written last to commit the snapshot
//	log/<line>/<term>/<from>-<to>-<since>-<wall>-<size>-<crc>
//	                             Piece: raw records of a shard's log; see Pack
//	heads/<line>/<term>[.<n>]    Head: overwritten a bounded number of times; see HeadRef
//	map/<generation>-<version>   Map: which line owns which slots
//	open/<line>/<wall>-<node>    Moves: slots whose keys were split between two lines
//	cuts/<wall>-<name>           Cut: a named backup
//	kept/<wall>-<name>           Kept: exempts a cut from retention
//	pruned/<wall>                Horizon: older objects may have been deleted
//	resolved/<line>/<wall>       Resolution: which of a line's histories is the correct one
//
// Lines, terms and nodes are identified by 40 hex digits, and runs by 8. Offsets are padded to 20
// decimal digits and walls to 15, so that names sort numerically. All objects outside data/ and
// log/ are JSON, with a checksum as the last field (object.go).
//
// Planning needs only object names and the small metadata objects. Manifests are read only when
// their files are needed.
package repo

import "github.com/cairndb/cairn/engine/log"

// Version is the version of the bucket format. Readers ignore unknown fields. A change that cannot
// be ignored requires a higher version, which older readers reject.
const Version = 1

// MaxFormat is the newest data format of the stores and logs that this package accepts. If a
// store's data format is above contentVersion, it is the version of the store's manifests and of
// the piece that raises its log to the format. Older releases therefore reject the restores that
// they cannot read.
const MaxFormat = 5

// contentVersion is the lowest version of new manifests and pieces. The releases that reject it do
// not know numbered heads, and would restore an older state.
const contentVersion = 4

// Identity records which cluster owns the bucket. Other clusters do not write to or delete from it.
type Identity struct {
	Format  string `json:"format"` // "cairn backup"
	Version int    `json:"version"`
	Cluster string `json:"cluster"` // 40 hex digits; for a standalone node, its line
	// Recipients lists the age public keys that the bucket was initialized with, or is empty if it
	// is unencrypted. It is informational: each node's configuration determines what it encrypts
	// and for whom.
	Recipients []string `json:"recipients,omitempty"`
}

// Terms is a term history in ascending order. It is a []log.Term with its own JSON encoding.
type Terms []log.Term

// Position identifies a point in a line by a log offset and the term history up to it.
type Position struct {
	Terms  Terms  `json:"terms"`
	Offset uint64 `json:"offset"` // the end of a record
}

// Snapshot is the manifest of a store's files. Together with the log from Start to Until, the files
// reproduce the exact state of the store at Until.
type Snapshot struct {
	Version int    `json:"version"`
	Line    string `json:"line"`
	Node    string `json:"node"`  // the uploader; different nodes' files rarely match
	Cairn   string `json:"cairn"` // program version
	Run     string `json:"run"`   // 8 hex digits, unique to this snapshot
	// Format is the data format of the files and of the log up to Until. It is 0, which means 1, in
	// the manifests of older releases.
	Format int    `json:"format,omitempty"`
	Parent string `json:"parent,omitempty"`
	Start  Start  `json:"start"`
	// Until is the end of a record, and Terms is the history up to it. A term may start between
	// Start and Until.
	Until uint64 `json:"until"`
	Terms Terms  `json:"terms"`
	// WallUntil is a time at which the log ended at Until: all earlier records were written by
	// then.
	WallUntil int64 `json:"wallUntil"`
	Keys      int64 `json:"keys"`  // the node's key count during the snapshot
	Bytes     int64 `json:"bytes"` // total size of the files
	// Encrypted lists the recipients that can decrypt all of the files. It is empty if no file is
	// encrypted.
	Encrypted []string `json:"encrypted,omitempty"`
	Files     []File   `json:"files"`
	// Verified indicates that the node checked the files' own checksums. Earlier releases did not.
	Verified bool `json:"verified,omitempty"`
}

// Start is the start of the log that belongs to a snapshot's files.
type Start struct {
	Offset uint64 `json:"offset"`
	Link   uint32 `json:"link"` // checksum of the record that ends at Offset
}

// File describes a snapshot file and the object that holds its content.
type File struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	Key    string `json:"key"`    // the object's name
	Stored int64  `json:"stored"` // the object's size
	CRC    uint32 `json:"crc"`    // CRC-32C of the stored bytes, verifiable without a key
}

// Piece describes an object that holds a range of a line's log: complete records of a single term.
// The record that starts a term is always the first in its piece. Pieces may overlap. All fields
// are encoded in the object's name.
type Piece struct {
	Line string
	Term string
	From uint64
	To   uint64
	// Since is the time at which the first record was written. Like Wall, it uses the storage's
	// clock.
	Since int64
	// Wall is a time at which the log ended at To: earlier records were written by then, and the
	// rest later. It uses the storage's clock if that is known, and never exceeds the end of the
	// primary's lease. While the archive is catching up, it is the timestamp of the piece's last
	// record.
	Wall int64
	Size int64  // size of the object
	CRC  uint32 // CRC-32C of the object's bytes
}

// Head records how far a term of a line has been archived. It is written before the term's first
// piece and remains after the term ends, so that every branch of the line's history can be
// identified.
type Head struct {
	Version  int    `json:"version"`
	Line     string `json:"line"`
	Node     string `json:"node"`
	Position        // its last term is the head's term
	// Wall is the time up to which all acknowledged writes are archived. It never exceeds the end
	// of the primary's lease.
	Wall int64 `json:"wall"`
	// Slots lists the slot ranges that the line owns, such as "0-5460,7000".
	Slots string `json:"slots"`
	// Holes lists the parts of the log that this node could not archive.
	Holes []Hole `json:"holes,omitempty"`
	// Keep is the node's point-in-time recovery window in seconds (backup-keep).
	Keep int64 `json:"keep,omitempty"`
	// Attached is when the node started to archive the term, by the storage's clock. It is no
	// earlier than the Wall that the node found in the previous term's head. It is 0 in the term's
	// first head, and in heads written by earlier releases.
	Attached int64 `json:"attached,omitempty"`
	// Origin is the node's host name and data directory. It only helps operators to distinguish
	// copies.
	Origin string `json:"origin,omitempty"`
	// Verifies indicates that the node's release sets Snapshot.Verified.
	Verifies bool `json:"verifies,omitempty"`
	// Sequence numbers the objects that hold the term's head in turn.
	Sequence uint64 `json:"sequence,omitempty"`
}

// Resolution records which of a line's histories is the correct one. See Conflict.
type Resolution struct {
	Version int    `json:"version"`
	Line    string `json:"line"`
	Wall    int64  `json:"wall"`
	Term    string `json:"term"` // the last term of the correct history
	// Dismissed maps the last term of each other history to the time up to which it was archived.
	Dismissed map[string]int64 `json:"dismissed"`
}

// Hole is a part of the log that was never archived, because the node had to drop it while the
// storage was unavailable.
type Hole struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	// Wall is the time up to which all acknowledged writes precede the hole. It is the head's last
	// Wall before the hole.
	Wall int64  `json:"wall"`
	Why  string `json:"why"`
}

// Map records slot ownership as decided by the cluster's Raft group. A primary writes it if
// ownership differs from the previous map and no other node has written it yet.
type Map struct {
	Version    int               `json:"version"`
	Generation uint64            `json:"generation"`
	Table      uint64            `json:"table"` // version of the slot table
	Wall       int64             `json:"wall"`  // when the node first saw it
	Slots      map[string]string `json:"slots"` // slot ranges by line
}

// Moves records which slots of a line were being migrated key by key, as redis-cli does, so that
// their keys were split between two lines. A node writes it before its head if a slot has been
// opened or closed since its previous Moves.
type Moves struct {
	Version int        `json:"version"`
	Line    string     `json:"line"`
	Node    string     `json:"node"`
	Wall    int64      `json:"wall"`
	Open    []OpenSlot `json:"open"`
}

// OpenSlot is a slot that is being migrated key by key between two lines.
type OpenSlot struct {
	Slot uint16 `json:"slot"`
	Line string `json:"line"` // the other line
	Into bool   `json:"into"` // this line is importing the slot
	// Since and Until are the times at which the slot was opened and closed. Until is 0 while the
	// slot is open; a later entry with the same slot and Since closes it.
	Since int64 `json:"since,omitempty"`
	Until int64 `json:"until,omitempty"`
}

// Cut is a named backup: one position in each line. It is written last, once everything that it
// needs is in the bucket.
type Cut struct {
	Version int    `json:"version"`
	Title   string `json:"name"` // chosen by the operator; see CheckName
	Wall    int64  `json:"wall"`
	// Exact indicates that all lines were paused at these positions at the same instant.
	Exact bool      `json:"exact"`
	Bytes int64     `json:"bytes"` // total size of the snapshots' files
	Lines []CutLine `json:"lines"`
}

// CutLine is a cut's position in one line, with the slots whose keys are restored from that line.
type CutLine struct {
	Line string `json:"line"`
	Position
	Slots string     `json:"slots"`
	Open  []OpenSlot `json:"open,omitempty"`
}

// Kept exempts a cut, and everything that it needs, from retention. Deleting the marker lets the
// cut expire.
type Kept struct {
	Version int    `json:"version"`
	Title   string `json:"name"` // the cut's Title
	Wall    int64  `json:"wall"` // the cut's Wall
}

// Horizon records that times before Wall have expired, so that missing objects from before it are
// not reported as corruption. It is written after the first deletion has succeeded and before all
// others.
type Horizon struct {
	Version int   `json:"version"`
	Wall    int64 `json:"wall"`
}
