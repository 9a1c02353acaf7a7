package topology

import (
	"testing"
)

// TestStorageSurvivesOldRelays covers an older release, which forwards records without the health.
func TestStorageSurvivesOldRelays(t *testing.T) {
	t.Parallel()
	tab := New(Record{ID: digitID("a"), Shard: digitID("1")}, Settings{NodeTimeout: short}, 0)
	for _, step := range []struct {
		name                    string
		version, nonce, changes uint64
		sent, want              Storage
	}{
		{"relayed first", 1, 1, 0, 0, StorageOK},
		{"then received directly", 1, 1, 1, StorageUnwritable, StorageUnwritable},
		{"a later version is relayed", 3, 1, 0, 0, StorageUnwritable},
		{"the recovery arrives late", 2, 1, 2, StorageOK, StorageOK},
		{"a peer has retained the old health", 4, 1, 1, StorageUnwritable, StorageOK},
		{"a value of a later release", 5, 1, 3, 200, StorageCorrupt},
		{"restarted", 6, 2, 0, 0, StorageOK},
		{"a record of the previous process", 5, 1, 3, 200, StorageOK},
	} {
		r := Record{ID: digitID("b"), BusPort: 1, Version: step.version, Nonce: step.nonce, Storage: step.sent, StorageChanges: step.changes}
		b := AppendRecord(nil, &r)
		if step.changes == 0 {
			b = b[:len(b)-2-len(appendTracking(nil, Tracking{}))-len(appendHostLabel(nil, &r))]
		}
		r, err := DecodeRecord(b)
		tab.mergeRecords([]Record{r}, 0)
		if got := tab.View().Node(digitID("b")).Storage; err != nil || got != step.want {
			t.Errorf("%s: got %v, %v", step.name, got, err)
		}
	}
}
