package admin

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cairndb/cairn/cmd/cairn/internal/remote"
	"github.com/cairndb/cairn/server/wire"
)

const (
	scrubCommand = "CAIRN.SCRUB"
	scrubIdle    = "idle"
	// corrupt is the engine_health of a node that uses a corrupt file.
	corrupt = "corrupt"
	// unwritable is the engine_health of a node whose disk is full, failing or hung.
	unwritable = "unwritable"
)

// Values of storageReport.RepairState, other than "none".
const (
	repairWaiting     = "waiting"
	repairHandingOver = "handing-over"
	repairFetching    = "fetching"
	repairManual      = "manual"
)

// storageReport describes a node's damage, scrubs and repairs. Slot ranges are separated by spaces.
type storageReport struct {
	Health         string   `json:"health"`
	CorruptFiles   []string `json:"corrupt_files,omitempty"`
	DamagedSlots   string   `json:"damaged_slots,omitempty"`
	DifferentCount int64    `json:"different_slot_count"`
	Uncompared     int64    `json:"uncompared_slot_count"`
	ScrubState     string   `json:"scrub_state"`
	// ScrubAge counts from the last completed pass, or else from the node's first start.
	ScrubAge    int64  `json:"scrub_age_seconds"`
	RepairState string `json:"repair_state"`

	// The remaining fields are set only if the user may run CAIRN.SCRUB STATUS.
	LastScrubMS    *int64         `json:"last_scrub_ms,omitempty"` // Unix time; 0 for never
	ScrubError     string         `json:"scrub_error,omitempty"`
	Scrub          *syncReport    `json:"scrub_progress,omitempty"`
	Repair         *syncReport    `json:"repair_progress,omitempty"`
	RepairReason   string         `json:"repair_reason,omitempty"`
	DifferentSlots string         `json:"different_slots,omitempty"`
	History        []RepairRecord `json:"history,omitempty"` // oldest first

	found             []string          // corrupt files of the latest pass, even if since repaired
	differentReplicas map[string]string // on a primary: slots, by the replica's ID and address
}

// RepairRecord describes a finished repair, or a handover because of a disk fault.
type RepairRecord struct {
	TimeMS     int64  `json:"time_ms"`
	Action     string `json:"action"` // "handover" or "repair"
	Automatic  bool   `json:"automatic"`
	Cause      string `json:"cause"`
	Peer       string `json:"peer"`
	DurationMS int64  `json:"duration_ms"`
	Error      string `json:"error,omitempty"`
}

func (r RepairRecord) String() string {
	text, preposition := "manual "+r.Action, " from "
	if r.Automatic {
		text = "automatic " + r.Action
	}
	if r.Action == "handover" {
		preposition = " to "
	}
	if r.Peer != "" {
		text += preposition + r.Peer
	}
	if r.Cause != "" {
		text += " (" + r.Cause + ")"
	}
	if r.Error != "" {
		return text + " failed: " + r.Error
	}
	return fmt.Sprintf("%s took %v", text, time.Duration(r.DurationMS)*time.Millisecond)
}

// storageProblem returns the node's engine_health, or "" if it is "ok".
func (answer *NodeState) storageProblem() string {
	if health := answer.fields["engine_health"]; health != "ok" {
		return health
	}
	return ""
}

// reportsStorage is false if the node has not responded, or if this user may not run INFO.
func (answer *NodeState) reportsStorage() bool { return answer.fields["scrub_state"] != "" }

// Repairing reports whether the node is handing over or fetching a new copy of its store.
func (answer *NodeState) Repairing() bool {
	state := answer.fields["engine_repair_state"]
	return state == repairHandingOver || state == repairFetching
}

// Differs reports whether a scrub has found that the node differs from another member of its shard.
func (answer *NodeState) Differs() bool { return answer.number("scrub_different_slots") > 0 }

// CorruptionAdvice tells an operator how to proceed if the node's corruption blocks a command.
func (answer *NodeState) CorruptionAdvice() string {
	if answer.Repairing() {
		return "wait until its repair has finished (see cairn cluster status)"
	}
	return "it must be repaired or replaced first (see cairn cluster status)"
}

// storage returns nil unless reportsStorage is true.
func (answer *NodeState) storage() *storageReport {
	if !answer.reportsStorage() {
		return nil
	}
	f := answer.fields
	s := &storageReport{
		Health: f["engine_health"], ScrubState: f["scrub_state"], RepairState: f["engine_repair_state"],
		CorruptFiles:   strings.Fields(strings.ReplaceAll(f["engine_corrupt_files"], ",", " ")),
		DamagedSlots:   strings.ReplaceAll(f["engine_damaged_slots"], ",", " "),
		DifferentCount: max(0, answer.number("scrub_different_slots")),
		Uncompared:     max(0, answer.number("scrub_uncompared_slots")),
		ScrubAge:       max(0, answer.number("scrub_age_seconds")),
	}
	if len(answer.scrub.Elems) > 0 {
		s.addStatus(answer.scrub)
	}
	return s
}

// addStatus adds a reply to CAIRN.SCRUB STATUS, which is newer than the INFO fields.
func (s *storageReport) addStatus(v wire.Value) {
	ranges := func(list wire.Value) string { return strings.Join(list.Strings(), " ") }
	last := v.Field("last-completed-ms").Int()
	s.ScrubState, s.LastScrubMS, s.ScrubError = v.Field("state").Text, &last, v.Field("last-error").Text
	s.RepairState, s.RepairReason = v.Field("repair-state").Text, v.Field("repair-reason").Text
	s.DifferentSlots, s.Uncompared = ranges(v.Field("different-slots")), v.Field("uncompared-slots").Int()
	s.found = append(v.Field("found-files").Strings(), v.Field("corrupt-files").Strings()...)
	if s.ScrubState != scrubIdle {
		s.Scrub = &syncReport{v.Field("done-bytes").Int(), v.Field("total-bytes").Int()}
	}
	if s.RepairState == repairFetching {
		s.Repair = &syncReport{v.Field("repair-done-bytes").Int(), v.Field("repair-total-bytes").Int()}
	}
	s.differentReplicas = map[string]string{}
	for _, r := range v.Field("different-replicas").Elems {
		slots := ranges(r.Field("slots"))
		s.differentReplicas[r.Field("id").Text], s.differentReplicas[r.Field("address").Text] = slots, slots
	}
	for _, r := range v.Field("history").Elems {
		s.History = append(s.History, RepairRecord{
			TimeMS: r.Field("time-ms").Int(), Action: r.Field("action").Text, Automatic: r.Field("automatic").Int() == 1,
			Cause: r.Field("cause").Text, Peer: r.Field("peer").Text, DurationMS: r.Field("duration-ms").Int(), Error: r.Field("error").Text,
		})
	}
}

// queryStorage adds the details that INFO lacks. A report is valid without them.
func (a *Client) queryStorage(ctx context.Context, answers []NodeState) {
	ctx, cancel := context.WithTimeout(ctx, a.Timeout)
	defer cancel()
	var wg sync.WaitGroup
	for i := range answers {
		n := &answers[i]
		if n.Err != nil || !n.reportsStorage() {
			continue
		}
		n.access = a.Access
		wg.Go(func() {
			conn, err := a.Pool.Get(ctx, remote.Administer(a.Access), n.Addr)
			if err != nil {
				return
			}
			n.scrub, err = conn.DoOptional(scrubCommand, "STATUS")
			if err == nil && n.storageProblem() != "" {
				n.backupConfig, err = conn.DoOptional("CONFIG", "GET", "backup-url", "backup-recipients", "dir")
			}
			a.Pool.Put(conn, err == nil)
		})
	}
	wg.Wait()
}
