package role

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/cairndb/cairn/cluster/epoch"
	"github.com/cairndb/cairn/cluster/internal/fixture"
	"github.com/cairndb/cairn/cluster/slotmap"
)

// TestInSync simulates a primary p with replicas a, b and c. "grant" commits the outstanding
// request, and "shard" applies any other change to the shard.
func TestInSync(t *testing.T) {
	t.Parallel()
	datadriven.Walk(t, "testdata/insync", func(t *testing.T, path string) {
		m, at, goals := inSync{}, int64(0), inSyncGoals{want: 1, maxLag: 500, disconnected: 100}
		shard := &epoch.Shard{ID: fixture.ID("1"), Primary: fixture.ID("f"), Epoch: 1, Revision: 1, Members: []slotmap.NodeID{fixture.ID("a"), fixture.ID("b"), fixture.ID("c"), fixture.ID("f")}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "want":
				goals.want = number(t, d.CmdArgs[0].Key)
				return ""
			case "absent":
				goals.absent = digitIDs(strings.Fields(d.Input))
				return ""
			case "down":
				goals.down = digitIDs(strings.Fields(d.Input))
				return ""
			case "lag":
				goals.lags = make(map[slotmap.NodeID]lag)
				for _, arg := range d.CmdArgs {
					goals.lags[fixture.ID(arg.Key)] = map[string]lag{"large": lagLarge, "excessive": lagExcessive}[arg.Vals[0]]
				}
				return ""
			case "excluded":
				return "[" + digits(m.excluded()) + "]"
			case "shard":
				next := *shard
				next.Revision++
				for _, arg := range d.CmdArgs {
					switch arg.Key {
					case "epoch":
						next.Epoch = uint64(number(t, arg.Vals[0]))
					case "insync":
						next.InSync, next.Strict = digitIDs(arg.Vals), true
					}
				}
				shard = &next
				m.learn(shard)
				return ""
			case "none":
				m.learn(nil)
				return ""
			case "grant":
				next := *shard
				if m.requested == nil || m.requested.epoch != shard.Epoch || m.requested.revision != shard.Revision {
					return "nothing to grant"
				}
				next.Revision, next.InSync, next.Strict = next.Revision+1, m.requested.set, m.requested.strict
				shard = &next
				m.learn(shard)
				return ""
			case "reject":
				m.rejected()
				return ""
			case "step":
			default:
				t.Fatalf("unknown command %s", d.Cmd)
			}
			end, replicas := 0, []replicaAt(nil)
			for _, arg := range d.CmdArgs {
				switch arg.Key {
				case "exclude":
					goals.exclude = true
				case "at":
					at = int64(number(t, arg.Vals[0]))
				case "end":
					end = number(t, arg.Vals[0])
				default:
					replicas = append(replicas, replicaAt{fixture.ID(arg.Key), uint64(number(t, arg.Vals[0]))})
				}
			}
			ask, rule := m.step(at, goals, uint64(end), replicas)
			goals.exclude = false
			out := ""
			switch {
			case !rule.bound:
				out = "every replica counts"
			case len(rule.wait) == 0:
				out = "nothing is acknowledged"
			default:
				out = fmt.Sprintf("wait for %s, %d in sync", digits(rule.wait), rule.members)
			}
			if ask != nil {
				out += fmt.Sprintf("\nask for [%s], strict %v", digits(ask.set), ask.strict)
			}
			return out
		})
	})
}

func number(t *testing.T, s string) int {
	t.Helper()
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

func digitIDs(names []string) (ids []slotmap.NodeID) {
	for _, s := range names {
		if s != "" {
			ids = append(ids, fixture.ID(s))
		}
	}
	slices.Sort(ids)
	return ids
}

func digits(ids []slotmap.NodeID) string {
	var out []string
	for _, id := range ids {
		out = append(out, string(id[:1]))
	}
	return strings.Join(out, ",")
}
