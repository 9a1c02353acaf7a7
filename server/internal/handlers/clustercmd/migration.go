package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/cluster"
	"github.com/cairndb/cairn/cluster/migrate"
	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/command/arg"
	"github.com/cairndb/cairn/server/resp"
)

// CLUSTER MIGRATION is the Redis 8.4 interface to slot migration. It is sent to the target, whereas
// CLUSTER MIGRATESLOTS starts the same migration on the source. Since version 8.10, redis-cli
// --cluster reshard and rebalance use it if all nodes report Redis 8.4 or later, and use MIGRATE
// otherwise.

func clusterMigration(c *command.Ctx) {
	switch {
	case c.ArgIs(2, "import"):
		importSlots(c)
	case c.ArgIs(2, "status"):
		if jobs, ok := namedMigrations(c); ok {
			writeMigrations(c, jobs)
		}
	case c.ArgIs(2, "cancel"):
		if jobs, ok := namedMigrations(c); ok {
			cancelMigrations(c, jobs)
		}
	default:
		unknownArgument(c, 2)
	}
}

func unknownArgument(c *command.Ctx, i int) {
	c.Out.Error("ERR unknown argument: " + string(resp.CString(c.Args[i])))
}

// importSlots implements CLUSTER MIGRATION IMPORT first last [first last ...].
func importSlots(c *command.Ctx) {
	if len(c.Args) < 5 || len(c.Args)%2 == 0 {
		c.WrongArity()
		return
	}
	slots, ok := importRanges(c)
	if !ok {
		return
	}
	source, problem := importSource(c.Node.View(), slots)
	if problem != "" {
		c.Out.Error("ERR " + problem)
		return
	}
	var name slotmap.NodeID
	begin := func(ctx context.Context) (err error) {
		if err = c.Node.Cluster.AwaitGroup(); err == nil {
			name, err = c.Node.ImportSlots(ctx, slots, source)
		}
		return err
	}
	awaitReply(c, begin, func(c *command.Ctx) { c.Out.BulkString(string(name)) })
}

// awaitReply runs work, which waits for other nodes, and then replies. Inside EXEC it waits
// synchronously; see awaitChange.
func awaitReply(c *command.Ctx, work func(context.Context) error, answer func(*command.Ctx)) {
	var err error
	finish := func(c *command.Ctx) {
		if err != nil {
			c.Out.Error(changeError(err))
			return
		}
		answer(c)
	}
	if c.InExec() {
		c.Node.WithoutStore(func() { err = work(c.Node.Context()) })
		finish(c)
		return
	}
	c.Await(func(ctx context.Context) { err = work(ctx) }, finish)
}

func importRanges(c *command.Ctx) (*slotmap.Set, bool) {
	set := new(slotmap.Set)
	for i := 3; i < len(c.Args); i += 2 {
		first, ok := slot(c, i)
		if !ok {
			return nil, false
		}
		last, ok := slot(c, i+1)
		if !ok {
			return nil, false
		}
		if first > last {
			c.Out.Error(fmt.Sprintf("ERR start slot number %d is greater than end slot number %d", first, last))
			return nil, false
		}
		for s := int(first); s <= int(last); s++ {
			if set.Has(uint16(s)) {
				c.Out.Error(fmt.Sprintf("ERR Slot %d specified multiple times", s))
				return nil, false
			}
			set.Add(uint16(s))
		}
	}
	return set, true
}

// importSource returns the node that owns all the slots, or the reason why they cannot be imported.
func importSource(view *cluster.View, slots *slotmap.Set) (source *cluster.Node, problem string) {
	if view.Self().Primary != "" {
		return nil, "slot migration not allowed on replica."
	}
	if importing, migrating := view.Open(); importing || migrating {
		return nil, "all slot states must be STABLE to start a slot migration task."
	}
	for _, r := range slots.Ranges() {
		for s := int(r.First); s <= int(r.Last); s++ {
			switch owner := view.Owner(uint16(s)); {
			case owner == nil:
				return nil, fmt.Sprintf("slot has no owner: %d", s)
			case owner == view.Self():
				return nil, fmt.Sprintf("this node is already the owner of the slot: %d", s)
			case source != nil && source != owner:
				return nil, "slots belong to different source nodes"
			default:
				source = owner
			}
		}
	}
	return source, ""
}

// namedMigrations returns the migrations that STATUS or CANCEL selects with ID name or ALL.
func namedMigrations(c *command.Ctx) (jobs []migrate.Status, ok bool) {
	jobs = c.Node.Moves.Jobs()
	switch {
	case c.ArgIs(3, "all") && len(c.Args) == 4:
		return jobs, true
	case c.ArgIs(3, "id") && len(c.Args) == 5:
		for i := range jobs {
			if string(jobs[i].Name) == string(c.Args[4]) {
				return jobs[i : i+1], true
			}
		}
		return nil, true
	case c.ArgIs(3, "all"), c.ArgIs(3, "id"):
		c.WrongArity()
	default:
		unknownArgument(c, 3)
	}
	return nil, false
}

func writeMigrations(c *command.Ctx, jobs []migrate.Status) {
	c.Out.Array(len(jobs))
	for i := range jobs {
		s := &jobs[i]
		operation, end := "import", int64(-1)
		if s.Export {
			operation = "migrate"
		}
		if s.State.Ended() {
			end = s.Updated.UnixMilli()
		}
		c.Out.Map(12)
		for _, field := range [...][2]string{
			{"id", string(s.Name)}, {"slots", strings.Join(shortRanges(s.Slots), " ")}, {"source", string(s.Source)}, {"dest", string(s.Target)},
			{"operation", operation}, {"state", migrationState(s.State)}, {"last_error", s.Message},
		} {
			c.Out.BulkString(field[0])
			c.Out.BulkString(field[1])
		}
		for _, field := range [...]struct {
			name string
			n    int64
		}{
			{"retries", 0}, {"create_time", s.Created.UnixMilli()}, {"start_time", s.Created.UnixMilli()}, {"end_time", end},
			{"write_pause_ms", s.Paused.Milliseconds()},
		} {
			c.Out.BulkString(field.name)
			c.Out.Int(field.n)
		}
	}
}

func shortRanges(slots *slotmap.Set) (ranges []string) {
	for _, r := range slots.Ranges() {
		ranges = append(ranges, fmt.Sprintf("%d-%d", r.First, r.Last))
	}
	return ranges
}

// migrationState returns the name of a state, using Redis's names for the states that tools depend
// on.
func migrationState(s migrate.State) string {
	switch s {
	case migrate.Success:
		return "completed"
	case migrate.Cancelled:
		return "canceled"
	}
	return s.String()
}

// cancelMigrations cancels the jobs and replies with the number canceled.
func cancelMigrations(c *command.Ctx, jobs []migrate.Status) {
	cancelled := int64(0)
	n := c.Node
	awaitReply(c, func(ctx context.Context) error {
		for i := range jobs {
			done, err := n.CancelMigration(ctx, &jobs[i])
			if err != nil {
				return err
			}
			if done {
				cancelled++
			}
		}
		return nil
	}, func(c *command.Ctx) { c.Out.Int(cancelled) })
}

func migrationRow() *command.Command {
	id := arg.Doc{Name: "task-id", Type: "string", Token: "ID"}
	all := arg.Doc{Name: "all", Type: "pure-token", Token: "ALL"}
	row := clusterMigrationRow("migration", -4, clusterMigration, "Imports slots from another node, and reports on or cancels slot migrations.",
		"O(N) where N is the number of slots in the ranges.",
		arg.Doc{Name: "subcommand", Type: "oneof", Args: []arg.Doc{
			{Name: "import", Type: "block", Token: "IMPORT", Multiple: true, Args: []arg.Doc{{Name: "start-slot", Type: "integer"}, {Name: "end-slot", Type: "integer"}}},
			{Name: "cancel", Type: "oneof", Token: "CANCEL", Args: []arg.Doc{id, all}},
			{Name: "status", Type: "oneof", Token: "STATUS", Args: []arg.Doc{id, all}}}})
	row.Since = "8.4.0"
	return row
}
