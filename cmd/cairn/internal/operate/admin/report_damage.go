package admin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/cmd/cairn/internal/cli/shell"
)

// damageReport describes a shard in which no current member can read all keys.
type damageReport struct {
	Slots string `json:"slots"` // damaged on the primary
	// Everywhere lists those that no current replica has intact.
	Everywhere string `json:"slots_without_intact_copy"`
	Restore    string `json:"restore_command,omitempty"` // empty without a backup
}

// hasDamagedKeys reports whether some of the node's keys may be unreadable.
func (answer *NodeState) hasDamagedKeys() bool { return answer.fields["engine_damaged_slots"] != "" }

// isCurrent reports whether the node responds, and is a primary or connected to one.
func isCurrent(n nodeReport) bool { return n.Health == "ok" || n.Health == "refuses writes" }

func (a *assessment) hasAllKeys(n nodeReport) bool {
	return isCurrent(n) && !a.byID[n.ID].hasDamagedKeys()
}

// damagedAmong returns those of slots in which a damaged node may have unreadable keys. Without
// details, that is all of them.
func (n nodeReport) damagedAmong(slots *slotmap.Set) *slotmap.Set {
	if n.Details == nil {
		return slots
	}
	return slotmap.Intersect(slots, parseSlotSet(n.Details.DamagedSlots))
}

func parseSlotSet(list string) *slotmap.Set {
	set := new(slotmap.Set)
	for text := range strings.FieldsSeq(list) {
		if r, ok := slotmap.ParseRange(text); ok {
			set.AddRange(r)
		}
	}
	return set
}

func slotSetText(set *slotmap.Set) string {
	var texts []string
	for _, r := range set.Ranges() {
		texts = append(texts, r.String())
	}
	return strings.Join(texts, " ")
}

// checkDamage warns if a shard cannot recover from its own members.
func (a *assessment) checkDamage(s *shardReport) {
	primary := a.byID[s.Primary.ID]
	if primary == nil || !primary.hasDamagedKeys() || primary.Repairing() || slices.ContainsFunc(s.Replicas, a.hasAllKeys) {
		return
	}
	damaged := s.Primary.damagedAmong(parseSlotSet(s.Slots))
	if damaged.Len() == 0 {
		return
	}
	text := fmt.Sprintf("slots %s: some keys may be unreadable on %s, and no intact replica is connected.", BriefSlots(slotSetText(damaged)), primary.Addr)
	everywhere := damaged
	for _, n := range s.Replicas {
		if !isCurrent(n) {
			if replica := a.byID[n.ID]; replica == nil || !replica.hasDamagedKeys() {
				text += fmt.Sprintf(" First try to reconnect %s, which may be intact.", n.displayName())
			}
			continue
		}
		everywhere = n.damagedAmong(everywhere)
		if intact := slotmap.Without(damaged, n.damagedAmong(damaged)); intact.Len() > 0 {
			text += fmt.Sprintf(" %s is damaged in different slots, and can still read slots %s.", n.Address, BriefSlots(slotSetText(intact)))
		}
	}
	s.Damage = &damageReport{Slots: slotSetText(damaged), Everywhere: slotSetText(everywhere)}
	remedy := Remedy{Urgent: true}
	if primary.lacksBackupURL() {
		text += " There is no backup to restore: backup-url is not set."
	} else {
		if primary.number("backup_lag_ms") < 0 {
			text += " The node reports no complete backup; check with cairn backup list."
		}
		remedy = primary.restoreRemedy(s.Damage.Slots)
		s.Damage.Restore = remedy.Command
	}
	a.warn("%s", text)
	a.remedies[text] = remedy
}

// restoreRemedy returns the restore of a primary's damaged slots. It needs --flush, because a key
// in a corrupt block cannot be overwritten.
func (answer *NodeState) restoreRemedy(slots string) Remedy {
	setting := func(name string) string { return answer.backupConfig.Field(name).Text }
	args := []string{"cairn", "restore", cmp.Or(setting("backup-url"), "BACKUP-URL")}
	advice := "Stop the writers, then empty these slots and restore them:"
	afterward := fmt.Sprintf("If the node stays corrupt afterward, move its slots to other shards: cairn cluster rebalance %s --drain %[1]s", answer.Addr)
	if answer.standalone {
		advice = "Stop the node, then start it on the directory that this creates:"
		afterward = ""
		args = append(args, cmp.Or(setting("dir"), "DIR")+"-restored")
	} else {
		into, access := answer.Addr, answer.access
		if access.TLS != nil {
			into = "rediss://" + into
		}
		args = append(args, "--into", into, "--slots", strings.ReplaceAll(slots, " ", ","), "--replace", "--flush")
		for _, flag := range [][]string{{"--user", access.User}, {"--cacert", access.CACert}, {"--cert", access.Cert}, {"--cert-key", access.Key}} {
			if flag[1] != "" {
				args = append(args, flag...)
			}
		}
	}
	if recipients := setting("backup-recipients"); recipients != "" && recipients != "none" {
		args = append(args, "--identity", "KEY-FILE")
	}
	return Remedy{Advice: advice, Command: shell.Command(args), Afterward: afterward, Urgent: true}
}
