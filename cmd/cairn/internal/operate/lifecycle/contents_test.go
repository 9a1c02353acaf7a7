package lifecycle

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/cairndb/cairn/cmd/cairn/internal/node/sim"
	"github.com/cairndb/cairn/cmd/cairn/internal/operate/admin"
	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/poll"
)

// startWith starts a node on the disk of a standalone node that has run the commands.
func startWith(t *testing.T, s *sim.Sim, args []string, commands ...string) *sim.Node {
	former := s.StartNodes(1, "--cluster-enabled", "no")[0]
	conn, err := former.Dial()
	for _, command := range commands {
		if err == nil {
			_, err = conn.Must(strings.Split(command, "|")...)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	former.Stop()
	n := s.AddNode(args...)
	n.Disk = former.Disk
	n.Start()
	return n
}

const createIndex = "FT.CREATE|idx|SCHEMA|title|TEXT"

func TestNewNodeWithoutVisibleKeys(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		nodes := s.StartNodes(2)
		f := create(t, s, nodes, 1)
		hidden := startWith(t, s, nil, "SELECT|3", "SET|precious|1")
		indexed := startWith(t, s, nil, createIndex, "HSET|doc|title|word", "DEL|doc")
		for n, want := range map[*sim.Node]string{
			hidden: "beyond its cluster-databases", indexed: `search index "idx"`,
			startWith(t, s, nil, "FUNCTION|LOAD|"+library): `function library "lib"`,
			startWith(t, s, nil, "SET|visible|1"):          "is not empty",
		} {
			f.rejects(f.add(Addition{}, n), want)
			f.rejects(f.add(Addition{AsReplicas: true}, n), want)
			f.rejects(f.replace(nodes[1], n), want)
		}
		if _, err := f.client().PlanCreation(t.Context(), []string{hidden.Addr()}, 0); !errors.Is(err, admin.ErrHiddenKeys) {
			t.Errorf("create: got %v, want %v", err, admin.ErrHiddenKeys)
		}
		f.do(f.seed, strings.Split(createIndex, "|")...)
		f.rejects(f.add(Addition{}, indexed), "could replace the cluster's", "--force")
		f.complete(f.add(Addition{AsReplicas: true}, indexed))

		f.do(hidden, "CLUSTER", "MEET", f.seed.IP.String(), strconv.Itoa(sim.Port))
		poll.Until(t, "the node has joined", func() bool { return strings.Contains(f.do(f.seed, "CLUSTER", "NODES").Text, hidden.Addr()) })
		f.rejects(f.add(Addition{AsReplicas: true}, hidden), "beyond its cluster-databases")
		f.rejects(remove(hidden), "beyond its cluster-databases")
	})
}

func TestStandaloneNodeWithoutVisibleKeys(t *testing.T) {
	sim.Run(t, func(t *testing.T, s *sim.Sim) {
		args := []string{"--cluster-enabled", "no", "--databases", "2"}
		f := &fixture{T: t, access: wire.Access{Dialer: s.Dial}, seed: s.StartNodes(1, args...)[0]}
		f.do(f.seed, "FT.CREATE", "idx", "SCHEMA", "title", "TAG")
		f.rejects(f.add(Addition{}, startWith(t, s, args, "SELECT|3", "SET|precious|1")), "beyond its")
		f.rejects(f.add(Addition{}, startWith(t, s, args, createIndex)), `search index "idx"`)
		f.complete(f.add(Addition{}, startWith(t, s, args, "SELECT|3", "RPUSH|list|1", "SET|key|1|EX|100", "FLUSHDB")))
	})
}
