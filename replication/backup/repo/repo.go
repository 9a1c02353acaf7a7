// Package repo knows what lies in a backup bucket: the names and forms of its objects, and three
// pure functions of a listing: Plan (which objects restore a moment), Windows (which moments can be
// restored) and Garbage (what nothing needs any more). It opens no store.
//
//	CAIRN-BACKUP                 Identity: whose bucket this is
//	data/<sha256>-<run>          a file of a store
//	snapshots/<line>/<term>/<start>-<until>-<wall>-<run>
//	                             Snapshot, put last: the snapshot exists when this does
//	log/<line>/<term>/<from>-<to>-<since>-<wall>-<size>-<crc>
//	                             Piece: raw records of a shard's log, see Pack
//	heads/<line>/<term>          Head: up to where a term is archived. The only thing overwritten
//	map/<generation>-<version>   Map: which line owns which slots
//	open/<line>/<wall>-<node>    Moves: slots whose keys lay on two lines
//	cuts/<wall>-<name>           Cut: a named backup
//	kept/<wall>-<name>           Kept: retention leaves this cut alone
//	pruned/<wall>                Horizon: what lies before may have been deleted
//	resolved/<line>/<wall>       Resolution: which of a line's histories is the right one
//
// A line is one shard's history: its log, with the terms that failovers and restarts begin in it. A
// term has one writer, so a term and an offset name the bytes before them, on whatever branch.
// Lines, terms and nodes are 40 hex digits, runs are 8. Offsets have 20 decimal digits and walls,
// milliseconds since 1970, 15, so that names sort as they do. What has no form of its own is JSON,
// with a checksum as its last field (object.go).
//
// Planning needs names and small objects only; manifests are read when their files are wanted.
package repo

import "github.com/cairndb/cairn/engine/log"

// Version is the version of the bucket's format. Fields that are not known are ignored; what cannot
// be ignored takes a greater version, which is refused.
const Version = 1

// Identity tells whose backups these are. Others refuse to write or delete here.
type Identity struct {
	Format  string `json:"format"` // "cairn backup"
	Version int    `json:"version"`
	Cluster string `json:"cluster"` // 40 hex digits; of a node without a cluster its line
	// Recipients are the age public keys for which this bucket was begun, for people to read; what
	// is encrypted, and for whom, each node's configuration says. Empty: not encrypted.
	Recipients []string `json:"recipients,omitempty"`
}

// Terms is a history: what began when, ascending. It is a []log.Term with a form of its own in
// JSON.
type Terms []log.Term

// Position is a place in a line: the history of terms up to an offset of the log.
type Position struct {
	Terms  Terms  `json:"terms"`
	Offset uint64 `json:"offset"` // a record's end
}

// Snapshot is the manifest of a store's files at one moment. With the log from Start to Until they
// are exactly what the store was at Until.
type Snapshot struct {
	Version int    `json:"version"`
	Line    string `json:"line"`
	Node    string `json:"node"`  // which sent it: its files have another node's only by chance
	Cairn   string `json:"cairn"` // version of the program
	Run     string `json:"run"`   // 8 hex digits, new for each snapshot
	Parent  string `json:"parent,omitempty"`
	Start   Start  `json:"start"`
	// Until is a record's end, and Terms the history up to there: a term may begin between Start
	// and Until.
	Until uint64 `json:"until"`
	Terms Terms  `json:"terms"`
	// WallUntil is a time at which the log ended at Until: every record before was written by then.
	WallUntil int64 `json:"wallUntil"`
	Keys      int64 `json:"keys"`  // as the node counted them meanwhile
	Bytes     int64 `json:"bytes"` // of the files
	// Encrypted are the recipients that can read all of the files. Empty: none of them is
	// encrypted.
	Encrypted []string `json:"encrypted,omitempty"`
	Files     []File   `json:"files"`
}

// Start is where the log begins that belongs to a snapshot's files.
type Start struct {
	Offset uint64 `json:"offset"`
	Link   uint32 `json:"link"` // checksum of the record that ends there
}

// File is a file of a snapshot and the object that has its content.
type File struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	Key    string `json:"key"`    // the object's name
	Stored int64  `json:"stored"` // the object's size
	CRC    uint32 `json:"crc"`    // CRC-32C of the object's bytes, so that it can be checked without a key
}

// Piece is a part of a line's log: whole records, all of one term. The record that begins a term is
// the first of a piece. Pieces may overlap. Its name says all of this.
type Piece struct {
	Line string
	Term string
	From uint64
	To   uint64
	// Since is when the first record was written, by the storage's clock like Wall.
	Since int64
	// Wall is a time at which the log ended at To, so that what lies before was written by then and
	// the rest later: by the storage's clock, if that is known, and never later than the primary's
	// lease. While the archive catches up it is the clock of the piece's last record.
	Wall int64
	Size int64  // of the object
	CRC  uint32 // CRC-32C of the object's bytes
}

// Head says how far a term of a line is archived. It is put before the term's first piece, and
// stays when the term is over: so each branch of a line's history can be told.
type Head struct {
	Version  int    `json:"version"`
	Line     string `json:"line"`
	Node     string `json:"node"`
	Position        // the last of the terms is this one
	// Wall: everything acknowledged up to this time is in the archive. It is never later than the
	// end of the primary's lease.
	Wall int64 `json:"wall"`
	// Slots are the ranges that the line owns, as "0-5460,7000".
	Slots string `json:"slots"`
	// Holes are parts of the log that this node could not archive.
	Holes []Hole `json:"holes,omitempty"`
	// Keep is for how many seconds the node promises that any moment can be restored: backup-keep.
	Keep int64 `json:"keep,omitempty"`
	// Attached is when the node started to archive the term, by the storage's clock, and no earlier
	// than the Wall of the term before as the node found it. It is 0 in the term's first head, and
	// in the heads of earlier releases.
	Attached int64 `json:"attached,omitempty"`
	// Origin is the node's host name and data directory. It only helps people to tell copies apart.
	Origin string `json:"origin,omitempty"`
}

// Resolution records which of a line's histories is the right one. See Conflict.
type Resolution struct {
	Version int    `json:"version"`
	Line    string `json:"line"`
	Wall    int64  `json:"wall"`
	Term    string `json:"term"` // the last term of the right history
	// Dismissed has the last term of each other history, and the time up to which it was archived.
	Dismissed map[string]int64 `json:"dismissed"`
}

// Hole is a part of the log that was never archived: it had to go before the storage was back.
type Hole struct {
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	// Wall: everything acknowledged up to this time lies before the hole. It is what the head said
	// last.
	Wall int64  `json:"wall"`
	Why  string `json:"why"`
}

// Map is who owns which slots, as the cluster's group has it. A primary puts it when the owners are
// not those of the map before, and nobody has put this one yet.
type Map struct {
	Version    int               `json:"version"`
	Generation uint64            `json:"generation"`
	Table      uint64            `json:"table"` // its version
	Wall       int64             `json:"wall"`  // when the node first saw it
	Slots      map[string]string `json:"slots"` // ranges by line
}

// Moves tells which slots of a line stock tools were moving key by key, so that their keys lay on
// two lines. A node puts it before its head when there is news since its last one: what was opened,
// or closed.
type Moves struct {
	Version int        `json:"version"`
	Line    string     `json:"line"`
	Node    string     `json:"node"`
	Wall    int64      `json:"wall"`
	Open    []OpenSlot `json:"open"`
}

// OpenSlot is a slot between two lines.
type OpenSlot struct {
	Slot uint16 `json:"slot"`
	Line string `json:"line"` // the other one
	Into bool   `json:"into"` // it comes here
	// Since and Until are when it was opened and closed. Until is 0 while it is open: then it is
	// until the same slot is told again with the same Since.
	Since int64 `json:"since,omitempty"`
	Until int64 `json:"until,omitempty"`
}

// Cut is a named backup: one place in each line. It is put last, when all that it needs is there.
type Cut struct {
	Version int    `json:"version"`
	Title   string `json:"name"` // as the operator calls it, see CheckName
	Wall    int64  `json:"wall"`
	// Exact: at one moment all lines stood still at these places.
	Exact bool      `json:"exact"`
	Bytes int64     `json:"bytes"` // of the snapshots' files
	Lines []CutLine `json:"lines"`
}

// CutLine is a cut's place in a line, and the slots whose keys count there.
type CutLine struct {
	Line string `json:"line"`
	Position
	Slots string     `json:"slots"`
	Open  []OpenSlot `json:"open,omitempty"`
}

// Kept marks a cut that retention leaves alone, with all that it needs. To delete it is to let the
// cut go.
type Kept struct {
	Version int    `json:"version"`
	Title   string `json:"name"` // of the cut
	Wall    int64  `json:"wall"` // of the cut
}

// Horizon tells that moments before a time were given up, so that what is missing there is no
// damage. It is put once the first deletion has succeeded, before all others.
type Horizon struct {
	Version int   `json:"version"`
	Wall    int64 `json:"wall"`
}
