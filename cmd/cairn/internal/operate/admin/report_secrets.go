package admin

import (
	"slices"
	"strings"
)

// checkSecretFiles reports secret files that have no effect, and unfinished rotations.
func (a *assessment) checkSecretFiles() {
	for _, n := range sortedByAddress(a.answers) {
		if why := n.fields["secret_reload_error"]; why != "" {
			a.warnTentatively("secret files of "+n.Addr, -1, "%s: failed to reload %s", n.Addr, why)
			a.suggest("Correct the file. The node uses the previous value until then, but would not start.", "")
		}
		if n.number("requirepass_file_overridden") > 0 {
			a.warnPasswordOverridden(n.Addr)
		}
	}
	a.noteEarlier("earlier_passwords", "password")
	a.noteEarlier("earlier_bus_secrets", "bus secret")
}

// noteOpenBus names the members that have not confirmed the generated bus secret, or give it to any
// client. These are not warnings, because each step of a rolling restart needs a healthy cluster.
func (a *assessment) noteOpenBus() {
	var pending, nopass []string
	var restricted bool
	for _, n := range sortedByAddress(a.answers) {
		if addrs := n.fields["cluster_bus_pending"]; addrs != "" {
			pending = append(pending, strings.Split(addrs, ",")...)
		}
		if n.number("cluster_bus_nopass") > 0 {
			nopass = append(nopass, n.Addr)
		} else if state := n.fields["cluster_bus"]; state == "closing" || state == "closed" {
			restricted = true
		}
	}
	if restricted && len(nopass) > 0 {
		a.Notes = append(a.Notes, "any node can join the cluster until these members need a password too: "+strings.Join(nopass, " "))
	}
	if len(pending) > 0 {
		slices.Sort(pending)
		a.Notes = append(a.Notes, "the cluster bus stays open until these members are upgraded and reachable, or removed: "+
			strings.Join(slices.Compact(pending), " "))
	}
}

// warnPasswordOverridden includes the remedy in the warning, because the usual next step of a
// rotation, a restart, would stop replication.
func (a *assessment) warnPasswordOverridden(addr string) {
	remedy := "cairn cluster acl " + a.SeenBy + " setuser default - < NEW_PASSWORD_FILE"
	if a.base.standalone {
		remedy = "in a session of cairn cli, ACL SETUSER default >NEW, then CONFIG REWRITE or ACL SAVE"
	}
	a.warnTentatively("password of "+addr, -1, "%s: the default user has its own definition, and rejects the password in "+
		"requirepass-file. Add it before any node restarts: %s", addr, remedy)
	a.suggest("Log in with the old password to do so, and remove that one when no client uses it.", "")
}

func (a *assessment) noteEarlier(field, secret string) {
	var addrs []string
	for _, n := range sortedByAddress(a.answers) {
		if n.number(field) > 0 {
			addrs = append(addrs, n.Addr)
		}
	}
	if len(addrs) > 0 {
		a.Notes = append(a.Notes, "an earlier "+secret+" is accepted until a restart of "+strings.Join(addrs, " "))
	}
}
