package bulk

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"

	"github.com/cairndb/cairn/cmd/cairn/internal/transfer/load"
	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/resp"
)

// volume measures a set of records.
type volume struct{ records, bytes int64 }

func (v *volume) add(other volume) {
	v.records += other.records
	v.bytes += other.bytes
}

// stats describes the spilled records.
type stats struct {
	slots      [keys.Slots]volume
	partitions []volume
	// keyless marks the partitions that have a command without keys.
	keyless []bool
}

// router distributes the commands of the input to the partitions.
type router struct {
	*job
	ctx    context.Context
	input  *load.Input
	spills *spillWriter

	position checkpoint // after the last record
	unsynced int64      // bytes since the last checkpoint
	commands int64      // in the current phase
	rejected failures

	observer   load.Observer
	rejectable bool // of the current command; see rejectableFlag

	recent  command.LookupCache
	encoded record
	args    [][]byte // of encoded
	keys    []int
}

// progressInterval is the number of commands between two reports.
const progressInterval = 4096

// read spills the input, and returns the number of commands that are invalid.
func (j *job) read(ctx context.Context) (rejected int64, err error) {
	files := make([]spillFile, len(j.state.Sizes))
	for p, size := range j.state.Sizes {
		files[p] = spillFile{j.workPath(spillName(p)), size}
	}
	j.stats.partitions, j.stats.keyless = make([]volume, len(files)), make([]bool, len(files))
	r := &router{job: j, ctx: ctx, spills: newSpillWriter(ctx, j.fs, files, j.Memory/4, j.workers())}
	defer r.spills.close()
	j.Progress(r.phase(), 0, 0)
	for _, r.input = range j.Inputs {
		if err := r.input.Commands(j.state.Started, r.command); err != nil {
			return 0, err
		}
	}
	switch {
	case r.position.Records < j.state.Spilled.Records:
		return 0, j.changed("of a longer input")
	case j.state.InputEnded:
		j.Progress(Verifying, r.commands, 0)
		return r.rejected.Count, nil
	}
	j.Progress(Reading, r.commands, 0)
	return r.rejected.Count, r.checkpoint(true)
}

func (r *router) phase() Phase {
	if r.state.InputEnded || r.position.Records < r.state.Spilled.Records {
		return Verifying
	}
	return Reading
}

// withoutEffect are the commands that change no data although they lack the flag ReadOnly.
var withoutEffect = []string{"ping", "echo", "time", "publish", "spublish", "replconf", "watch", "unwatch"}

// command routes one command of the input.
func (r *router) command(db int, args []string) error {
	if r.commands++; r.commands%progressInterval == 0 {
		r.Progress(r.phase(), r.commands, 0)
		if err := context.Cause(r.ctx); err != nil {
			return err
		}
	}
	if db >= engine.MaxDatabases {
		return fmt.Errorf("%s: database %d is selected, but a node has at most %d databases", r.input.Position(), db, engine.MaxDatabases)
	}
	size := 0
	for _, arg := range args {
		size += len(arg) + 1
	}
	if size > engine.MaxTxnBytes {
		return r.reject(args, resp.ErrTooLarge)
	}
	r.encode(db, args)
	cmd, container := r.recent.Lookup(load.CommandTable(), r.args)
	switch {
	case (cmd == nil || container != nil) && load.FlushesSlots(args):
		return r.unsupported(args[0], "it deletes entire slots")
	case cmd == nil:
		return r.reject(args, load.CommandTable().UnknownCommand(r.args, container))
	case !cmd.ArityOK(len(args)), cmd.Name == "mset" && len(args)%2 == 0, cmd.Name == "json.mset" && len(args)%3 != 1:
		return r.reject(args, "ERR wrong number of arguments for '"+cmd.Name+"' command")
	case cmd.Flags&(command.ReadOnly|command.CachesResult) == command.ReadOnly:
		return nil
	case cmd.Flags&command.Write == 0 && slices.Contains(withoutEffect, cmd.Name):
		return nil
	}
	if changesIndex(cmd) {
		return r.routeIndexChange(cmd, args)
	}
	if why := r.unsupportedReason(cmd); why != "" {
		return r.unsupported(cmd.Name, why)
	}
	if err := r.observe(db, args); err != nil {
		return err
	}
	if cmd.Flags&command.World != 0 {
		return r.routeKeyless(cmd)
	}
	return r.routeByKeys(cmd, db, args)
}

// observe handles the compaction rules between slots. A cluster does not apply them, and a scratch
// store cannot, because it may lack the other series.
func (r *router) observe(db int, args []string) error {
	split := r.observer.Observe(db, args)
	r.rejectable = r.input.Left.IsLog() && r.observer.RejectsLikeSource(db, args)
	if r.Slots != nil {
		for _, rule := range split {
			if r.rejected.Count++; r.rejected.sample(rule.Loss()) {
				r.OnProblem(rule.Loss())
			}
		}
	} else if r.observer.UsesSplitRule(args) {
		return r.unsupported(args[0], "a compaction rule links its series to another slot")
	}
	return nil
}

// changesIndex reports whether a command changes the definition of a search index.
func changesIndex(cmd *command.Command) bool {
	const flags = command.UsesIndexes | command.Write
	return cmd.Flags&flags == flags && len(cmd.Keys) == 0
}

func (r *router) encode(db int, args []string) {
	r.encoded = appendRecord(r.encoded[:0], noSlot, uint8(db), args)
	r.args = r.encoded.args(r.args)
}

// unsupportedReason returns the reason why the current command cannot run on a store that has only
// its slot, or "".
func (r *router) unsupportedReason(cmd *command.Command) string {
	switch {
	case cmd.Flags&command.RunsCommands != 0:
		return "a script can access any key"
	case cmd.Flags&(command.Write|command.ReadOnly) == 0 || cmd.Flags&(command.Unlocked|command.OwnLocks) != 0,
		len(cmd.Keys) == 0 && cmd.GetKeys == nil && cmd.Flags&command.World == 0:
		return "it is not a data command"
	case cmd.Undeclared != nil && cmd.Undeclared(r.args):
		return "its patterns can access any key"
	case cmd.Flags&command.Blocking != 0 && (cmd.Name != "xreadgroup" || hasBlockOption(r.args)):
		return "it can block"
	}
	return ""
}

// hasBlockOption reports whether BLOCK precedes the streams of an XREADGROUP.
func hasBlockOption(args [][]byte) bool {
	for i := 1; i < len(args) && !is(args[i], "STREAMS"); i++ {
		if is(args[i], "BLOCK") {
			return true
		}
		if is(args[i], "GROUP") {
			i += 2
		}
	}
	return false
}

func (r *router) reject(args []string, why string) error {
	if r.rejected.add(args, why) {
		r.OnProblem(r.input.Position() + ": " + r.rejected.Samples[len(r.rejected.Samples)-1])
	}
	return nil
}

func (r *router) unsupported(name, why string) error {
	name = strings.ToUpper(strings.ReplaceAll(name, "|", " "))
	return fmt.Errorf("%s: %s %w, because %s; load this input into a running node with cairn load --addr",
		r.input.Position(), name, ErrUnsupported, why)
}

// routeKeyless routes the FUNCTION commands, FLUSHALL, FLUSHDB and SWAPDB. The control partition
// gets all of them, and reports their errors. The last three also apply to each partition that can
// have keys by now.
func (r *router) routeKeyless(cmd *command.Command) error {
	for p, v := range r.stats.partitions {
		if p == r.control() || v.records > 0 && cmd.Group != "scripting" {
			r.stats.keyless[p] = true
			if err := r.emit(p); err != nil {
				return err
			}
		}
	}
	return nil
}

// routeIndexChange routes a definition to the control partition, which has no keys. The node builds
// the index when it starts.
func (r *router) routeIndexChange(cmd *command.Command, args []string) error {
	has := func(option string) bool { return len(args) > 2 && strings.EqualFold(args[2], option) }
	if cmd.Name == "ft.dropindex" && has("DD") || cmd.Name == "ft.drop" && !has("KEEPDOCS") {
		return r.unsupported(cmd.Name, "it deletes keys in all slots")
	}
	return r.emit(r.control())
}

func (r *router) routeByKeys(cmd *command.Command, db int, args []string) (err error) {
	if cmd.Name == "mset" {
		return r.routeEach(db, "SET", args[1:], 2)
	}
	if r.keys, err = cmd.KeysOf(r.keys[:0], r.args); err != nil || len(r.keys) == 0 {
		return r.reject(args, "ERR Invalid arguments specified for command")
	}
	slot := keys.Slot(r.args[r.keys[0]])
	switch {
	case !slices.ContainsFunc(r.keys[1:], func(i int) bool { return keys.Slot(r.args[i]) != slot }):
		return r.emitWithDialect(slot, db, args)
	case cmd.Name == "json.mset":
		for _, part := range load.SplitJSONMSet(args) {
			if err := r.command(db, part); err != nil {
				return err
			}
		}
		return nil
	case cmd.Name == "del" || cmd.Name == "unlink":
		return r.routeEach(db, "DEL", args[1:], 1)
	case cmd.Flags&command.Write == 0: // PFCOUNT caches only the result for a single key
		return nil
	}
	return r.unsupported(cmd.Name, "its keys are in different slots")
}

// routeEach routes a command that treats its keys independently, as one command for each key and
// its width-1 values.
func (r *router) routeEach(db int, name string, args []string, width int) error {
	for part := range slices.Chunk(args, width) {
		r.encode(db, append([]string{name}, part...))
		if err := r.emitInSlot(keys.Slot(r.args[1])); err != nil {
			return err
		}
	}
	return nil
}

// emitWithDialect emits the current command, after its dialect if that matters. The dialect is
// repeated each time, because slots of different inputs share a scratch store in any order.
func (r *router) emitWithDialect(slot uint16, db int, args []string) error {
	if load.DependsOnDialect(args[0]) {
		r.encode(db, r.input.Dialect.Command())
		if err := r.emitInSlot(slot); err != nil {
			return err
		}
		r.encode(db, args)
	}
	return r.emitInSlot(slot)
}

func (r *router) emitInSlot(slot uint16) error {
	if r.Slots != nil && !r.Slots.Has(slot) {
		return nil
	}
	if r.encoded.setSlot(slot); r.rejectable {
		r.encoded.setSlot(slot | rejectableFlag)
	}
	r.stats.slots[slot].add(volume{1, int64(len(r.encoded))})
	return r.emit(int(slot) / r.slotsPerPartition())
}

// emit appends the current record to a partition, unless an earlier run has done so.
func (r *router) emit(partition int) error {
	r.stats.partitions[partition].add(volume{1, int64(len(r.encoded))})
	r.position = checkpoint{r.position.Records + 1, xxh3.HashSeed(r.encoded, r.position.Hash)}
	switch spilled := r.state.Spilled; {
	case r.position == spilled && !r.state.InputEnded:
		r.Progress(Verifying, r.commands, 0)
		r.commands = 0
		return nil
	case r.position.Records < spilled.Records || r.position == spilled:
		return nil
	case r.position.Records == spilled.Records || r.state.InputEnded:
		return r.changed("of a different input")
	}
	if err := r.spills.add(partition, r.encoded); err != nil {
		return err
	}
	if r.unsynced += int64(len(r.encoded)); r.unsynced < r.checkpointBytes {
		return nil
	}
	return r.checkpoint(false)
}

func (r *router) checkpoint(inputEnded bool) error {
	if err := r.spills.sync(); err != nil {
		return err
	}
	for p, file := range r.spills.files {
		r.state.Sizes[p] = file.size
	}
	r.state.Spilled, r.state.InputEnded, r.unsynced = r.position, inputEnded, 0
	return r.saveState()
}
