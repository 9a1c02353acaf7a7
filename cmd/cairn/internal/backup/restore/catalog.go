package restore

import (
	"context"
	"time"

	"github.com/cairndb/cairn/replication/backup/repo"
)

// A Catalog describes the restorable contents of a backup storage. Its JSON form is the output of
// "cairn backup list --json".
type Catalog struct {
	URL       string          `json:"url"`
	Encrypted bool            `json:"encrypted"`
	Times     []TimeSpan      `json:"times"` // the recovery windows
	Gaps      []TimeSpan      `json:"gaps"`
	Why       string          `json:"why,omitempty"` // set if Times is empty
	Branches  []Branch        `json:"branches"`
	Conflicts []Conflict      `json:"conflicts"`
	Backups   []NamedBackup   `json:"backups"`
	Damage    []CorruptObject `json:"damage"`
}

// A TimeSpan is a recovery window, or a gap with its cause.
type TimeSpan struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Why  string    `json:"why,omitempty"`
}

// A Branch is one of several histories of a shard.
type Branch struct {
	ID     string    `json:"id"`
	Node   string    `json:"node"`
	Origin string    `json:"origin,omitempty"` // host name and data directory
	From   time.Time `json:"from"`
	To     time.Time `json:"to"`
}

// A NamedBackup is a backup made with "cairn backup now".
type NamedBackup struct {
	Name    string    `json:"name"`
	Time    time.Time `json:"time"`
	Exact   bool      `json:"exact"`
	Kept    bool      `json:"kept"`
	Bytes   int64     `json:"bytes"`
	Problem string    `json:"problem,omitempty"` // why it cannot be restored
}

// A CorruptObject is a missing or corrupt object in the storage.
type CorruptObject struct {
	Object  string `json:"object"`
	Problem string `json:"problem"`
}

// Catalog lists the backup. It checks object names and sizes, and needs no private key.
func (s *Source) Catalog(ctx context.Context) (*Catalog, error) {
	l, err := repo.Load(ctx, s.Bucket)
	if err != nil {
		return nil, err
	}
	v, err := repo.Verify(ctx, s.Bucket, l, false, nil)
	if err != nil {
		return nil, err
	}
	list := describeBackups(l.Without(v.Broken...))
	list.URL, list.Damage = s.Bucket.String(), CorruptObjects(v)
	return list, nil
}

// CorruptObjects returns the problems that a verification has found.
func CorruptObjects(v *repo.VerifyResult) []CorruptObject {
	found := make([]CorruptObject, len(v.Problems))
	for i, d := range v.Problems {
		found[i] = CorruptObject{d.Name, d.Err.Error()}
	}
	return found
}

func describeBackups(l *repo.Listing) *Catalog {
	windows := repo.Windows(l)
	list := &Catalog{Encrypted: len(l.Identity.Recipients) > 0, Why: windows.Why, Times: []TimeSpan{}, Gaps: []TimeSpan{}, Branches: []Branch{}, Backups: []NamedBackup{}}
	for _, w := range windows.Times {
		list.Times = append(list.Times, TimeSpan{From: w.From, To: w.To})
	}
	for _, g := range windows.Gaps {
		list.Gaps = append(list.Gaps, TimeSpan{g.From, g.To, g.Why})
	}
	for _, x := range windows.Branches {
		list.Branches = append(list.Branches, describeBranch(x))
	}
	list.Conflicts = DescribeConflicts(windows.Conflicts)
	for _, cut := range l.Cuts {
		x := NamedBackup{Name: cut.Title, Time: time.UnixMilli(cut.Wall), Exact: cut.Exact, Kept: l.IsKept(cut), Bytes: cut.Bytes}
		if _, err := repo.Plan(l, repo.Target{Cut: cut.Title}); err != nil {
			x.Problem = err.Error()
		}
		list.Backups = append(list.Backups, x)
	}
	return list
}

// Conflict is the JSON form of a repo.Conflict.
type Conflict struct {
	Slots    string            `json:"slots"`
	Kind     repo.ConflictKind `json:"kind"`
	Since    time.Time         `json:"since"`
	Branches []Branch          `json:"branches"`

	text string
}

// String describes the conflict and its histories.
func (c Conflict) String() string { return c.text }

// DescribeConflicts converts conflicts to their JSON form.
func DescribeConflicts(conflicts []*repo.Conflict) []Conflict {
	list := make([]Conflict, len(conflicts))
	for i, c := range conflicts {
		list[i] = Conflict{Slots: repo.FormatSlots(c.Slots), Kind: c.Kind, Since: c.Since, text: c.String()}
		for _, b := range c.Branches {
			list[i].Branches = append(list[i].Branches, describeBranch(b))
		}
	}
	return list
}

func describeBranch(b repo.Branch) Branch {
	return Branch{ID: b.Term, Node: b.Node, Origin: b.Origin, From: b.From, To: b.To}
}
