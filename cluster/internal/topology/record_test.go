package topology

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
)

func exampleState() *State {
	return &State{
		Sender: digitID("a"), CurrentEpoch: 9,
		Records: []Record{
			{ID: digitID("a"), Version: 12345, Epoch: 9, Slots: ranges("0-5460,6000"), Shard: digitID("1"),
				IP: "10.0.0.1", Hostname: "a.example", Zone: "eu-1a", MaxFormat: 2, Port: 6379, BusPort: 16379, Suspects: []slotmap.NodeID{digitID("b")},
				Primary: digitID("b"), Offset: 77, Group: digitID("c"), Generation: 3, Granted: true, ClaimsFrozen: true,
				Storage: StorageCorrupt, storageChanges: 300, HostLabel: "worker-1", hostLabelChanges: 1},
			{ID: digitID("b"), Slots: []slotmap.Range{}, IP: "fd00::1", Port: 1, BusPort: 65535},
		},
	}
}

func TestStateEncoding(t *testing.T) {
	t.Parallel()
	want := exampleState()
	b := AppendState(nil, want)
	got, err := DecodeState(b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%v\n%+v\n%+v", err, got, want)
	}
	for i := range b {
		if _, err := DecodeState(b[:i]); err == nil {
			t.Fatalf("decoding succeeded with %d of %d bytes", i, len(b))
		}
	}
}

// A later release may add fields at the end of a record.
func TestStateFromNewerVersion(t *testing.T) {
	t.Parallel()
	s := exampleState()
	one := append(AppendRecord(nil, &s.Records[0]), "new field"...)
	b := append([]byte{stateFormat}, digitID("a").Append(nil)...)
	b = binary.AppendUvarint(append(b, 9, 1), uint64(len(one)))
	got, err := DecodeState(append(b, one...))
	if err != nil || !reflect.DeepEqual(got.Records, s.Records[:1]) {
		t.Fatalf("%v %+v", err, got)
	}
}

// Names sent by a peer end up in the lines of CLUSTER NODES and nodes.conf.
func TestStateNames(t *testing.T) {
	t.Parallel()
	for _, bad := range []string{"a b", "a\nb", "a,b", "a@b", "a\x00", "ü", string(make([]byte, 300))} {
		s := exampleState()
		s.Records[0].Hostname = bad
		if _, err := DecodeState(AppendState(nil, s)); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}

func FuzzDecodeState(f *testing.F) {
	f.Add(AppendState(nil, exampleState()))
	f.Add([]byte{stateFormat})
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := DecodeState(b)
		if err != nil {
			return
		}
		again, err := DecodeState(AppendState(nil, s))
		if err != nil || !reflect.DeepEqual(s, again) {
			t.Fatalf("%v\n%+v\n%+v", err, s, again)
		}
		table := New(Record{ID: digitID("5"), BusPort: 1}, Settings{}, 0)
		table.merge(s, true, 0)
		table.Tick(1)
		if _, err := ParseConf(bytes.NewReader(table.Conf())); err != nil {
			t.Fatalf("%v\n%s", err, table.Conf())
		}
	})
}
