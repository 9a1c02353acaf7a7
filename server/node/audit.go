package node

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// AuditClass is a kind of what the audit log tells of.
type AuditClass string

// The classes, as audit-classes names them.
const (
	AuditAdmin  AuditClass = "admin"  // administrative commands that were run
	AuditDenied AuditClass = "denied" // what users lack the right to
	AuditLogin  AuditClass = "login"  // logins, those that failed, too
)

// Audit records the actions of users, as one JSON object a line. It never holds up a command:
// entries that come faster than the disk takes them are counted instead. A nil Audit notes nothing.
type Audit struct {
	node  *Node
	lines chan []byte
	lost  atomic.Uint64
	ended sync.WaitGroup
}

// mostLines is how many lines may wait for the disk.
const mostLines = 4096

// auditLine has no arguments of commands, which may be users' data.
type auditLine struct {
	Time    string     `json:"time"`
	Class   AuditClass `json:"class"`
	User    string     `json:"user"`
	Client  string     `json:"client"`
	Command string     `json:"command"`
	// Reason is what was lacking: command, key, channel or auth.
	Reason string `json:"reason,omitempty"`
	// Lost is how many lines are missing before this one.
	Lost uint64 `json:"lost,omitempty"`
}

func (n *Node) startAudit() {
	if n.Config.AuditFile() == "" {
		return
	}
	n.Audit = &Audit{node: n, lines: make(chan []byte, mostLines)}
	n.Audit.ended.Go(n.Audit.write)
}

// Note writes a line if its class is wanted.
func (a *Audit) Note(class AuditClass, c *Client, user, command, reason string) {
	if a == nil || !slices.Contains(a.node.Config.AuditClasses(), string(class)) {
		return
	}
	lost := a.lost.Swap(0)
	line, err := json.Marshal(auditLine{time.Now().Format(time.RFC3339Nano), class, user, c.Addr, command, reason, lost})
	if err != nil { // it has texts only
		return
	}
	select {
	case a.lines <- append(line, '\n'):
	default:
		a.lost.Add(lost + 1) // the line would have told of those before it
	}
}

// write opens the file anew for what has come meanwhile, so that it may be moved away at any time.
func (a *Audit) write() {
	failing := false
	for line := range a.lines {
		for more := len(a.lines); more > 0; more-- {
			line = append(line, <-a.lines...)
		}
		err := appendFile(a.node.Config.AuditFile(), line)
		if err != nil {
			a.lost.Add(uint64(bytes.Count(line, []byte{'\n'})))
		}
		if err != nil && !failing {
			a.node.Logger.Error("the audit log can't be written", "err", err)
		}
		failing = err != nil
	}
}

func appendFile(path string, text []byte) error {
	f, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if closed := f.Close(); err == nil {
		err = closed
	}
	return err
}

// close writes what is left. Nothing is noted any more.
func (a *Audit) close() {
	if a != nil {
		close(a.lines)
		a.ended.Wait()
	}
}
