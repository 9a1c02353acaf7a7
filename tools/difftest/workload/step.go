package workload

import (
	"fmt"
	"strconv"
	"strings"
)

// Connections is the number of connections that a case uses. The last one never enters MULTI.
const Connections = 3

// Kind specifies how a Step is executed.
type Kind uint8

// The kinds of steps.
const (
	Command Kind = iota // Args is a command
	Raw                 // Args[0] is sent verbatim on a new connection
	Silent              // Args[0] is commands separated by semicolons; only the last has a reply
	Cross               // DUMP Args[0] on each server, RESTORE it as Args[1] on the other
	Scan                // iterate over the database with Args as the options of SCAN
	Block               // run Begin, let the commands in Wait block, then run Write
	Restart             // Args[0] is "TERM" to restart both servers, or "KILL" to kill Cairn
)

// Step is an action that is performed on both servers.
type Step struct {
	Kind Kind
	Conn int
	Args []string

	Begin, Wait, Write [][]string // of a Block step
}

// String formats the step for a report, with long arguments truncated.
func (s Step) String() string {
	if s.Kind == Block {
		return fmt.Sprintf("wait %q, write %q", s.Wait, s.Write)
	}
	quoted := make([]string, len(s.Args))
	for i, a := range s.Args {
		if len(a) > 200 {
			a = a[:200] + fmt.Sprintf("…(%d bytes)", len(a))
		}
		quoted[i] = strconv.Quote(a)
	}
	name := [...]string{"", "raw ", "silent ", "cross ", "scan ", "", "restart "}[s.Kind]
	return fmt.Sprintf("%d> %s%s", s.Conn, name, strings.Join(quoted, " "))
}
