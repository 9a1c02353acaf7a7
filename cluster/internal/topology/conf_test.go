package topology

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cairndb/cairn/cluster/slotmap"
)

func exampleTable() *Table {
	t := New(Record{ID: digitID("a"), Version: 1, Epoch: 3, Shard: digitID("1"), IP: "10.0.0.1", Port: 6379, BusPort: 16379,
		Slots: ranges("0-5,9")}, Settings{NodeTimeout: time.Second}, 0)
	t.merge(&State{Sender: digitID("b"), CurrentEpoch: 8, Records: []Record{
		{ID: digitID("b"), Version: 1, Epoch: 2, Shard: digitID("2"), IP: "fd00::2", Hostname: "b.example", Port: 7000, BusPort: 17001, Slots: ranges("6-8")},
	}}, true, 0)
	t.migrating[5] = digitID("b")
	t.importing[6] = digitID("b")
	return t
}

func TestConfRoundTrip(t *testing.T) {
	t.Parallel()
	table := exampleTable()
	text := table.Conf()
	want := fmt.Sprintf("%s 10.0.0.1:6379@16379,,shard-id=%s myself,master - 0 0 3 connected 0-5 9 [5->-%s] [6-<-%s]\n",
		digitID("a"), digitID("1"), digitID("b"), digitID("b")) +
		fmt.Sprintf("%s fd00::2:7000@17001,b.example,shard-id=%s master - 0 0 2 connected 6-8\n", digitID("b"), digitID("2")) +
		"vars currentEpoch 8 lastVoteEpoch 0 tracked 1\n"
	if string(text) != want {
		t.Errorf("written:\n%s\nwanted:\n%s", text, want)
	}
	s, err := ParseConf(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if s.self != digitID("a") || s.currentEpoch != 8 || s.migrating[5] != digitID("b") || s.importing[6] != digitID("b") {
		t.Errorf("%+v", s)
	}
	for i, id := range table.ids() {
		r := table.peers[id].Record
		r.Version, r.Joined = 0, 0
		if !reflect.DeepEqual(s.records[i], r) {
			t.Errorf("%+v was read back as %+v", r, s.records[i])
		}
	}
}

// A file written by Redis 7.2 can be parsed.
func TestParseRedisConf(t *testing.T) {
	t.Parallel()
	text := "a2c7001712902e00f4d7fd2104c7cd851173987e 127.0.0.1:7001@17001,,tls-port=0,shard-id=69bc080733d1355567173199cff4a6a039a2f024 master - 1700000000000 1700000000001 2 connected 5461-10922\n" +
		"b2c7001712902e00f4d7fd2104c7cd851173987e 127.0.0.1:7000@17000,,tls-port=0,shard-id=79bc080733d1355567173199cff4a6a039a2f024 myself,master - 0 1700000000000 1 connected 0-5460 [77->-a2c7001712902e00f4d7fd2104c7cd851173987e]\n" +
		"c2c7001712902e00f4d7fd2104c7cd851173987e :0@0,,tls-port=0,shard-id= master,noaddr - 0 0 0 disconnected\n" +
		"vars currentEpoch 2 lastVoteEpoch 0\n"
	s, err := ParseConf(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if len(s.records) != 2 || s.self != "b2c7001712902e00f4d7fd2104c7cd851173987e" || s.records[0].Shard != "69bc080733d1355567173199cff4a6a039a2f024" {
		t.Errorf("%+v", s)
	}
}

func FuzzParseConf(f *testing.F) {
	f.Add(exampleTable().Conf())
	f.Add([]byte("vars currentEpoch 6 lastVoteEpoch 0"))
	f.Add([]byte(strings.Repeat("a", 40) + " :7000@17000 myself,master - 0 0 0 connected 1 2 5-9 [7-<-" + strings.Repeat("b", 40) + "]\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ParseConf(bytes.NewReader(b))
		if err != nil || s.self == "" {
			return
		}
		for _, r := range s.records {
			if _, ok := slotmap.ParseNodeID(string(r.ID)); !ok {
				t.Fatalf("node %q", r.ID)
			}
		}
	})
}
