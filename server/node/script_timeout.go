package node

import "time"

// A role change or store swap waits for running commands and blocks new ones, so scripts are killed
// if they run too long during one.

const (
	// scriptTimeout is how long a script may run during such a change.
	scriptTimeout = 5 * time.Second
	// scriptKillGrace is the time allowed for a killed script's current command to finish.
	scriptKillGrace = time.Second
)

// killSlowScripts kills scripts that exceed scriptTimeout, until done is called.
func (n *Node) killSlowScripts() (done func()) {
	over, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		tick := time.NewTicker(killPollInterval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				n.killTimedOutScripts()
			case <-over:
				return
			}
		}
	}()
	return func() {
		close(over)
		<-ended
	}
}

func (n *Node) killTimedOutScripts() {
	if _, killed := n.Scripts.killOlderThan(scriptTimeout, errScriptRoleChange); killed {
		n.Logger.Warn("killed a script that blocked a role change or store replacement; its writes were rolled back", "after", scriptTimeout)
	}
}

// AwaitScripts waits for the running scripts, and kills them if they take too long. Afterwards, a
// role change is unlikely to have to wait for a script.
func (n *Node) AwaitScripts() {
	tick := time.NewTicker(killPollInterval)
	defer tick.Stop()
	for began := time.Now(); time.Since(began) < scriptTimeout+scriptKillGrace; <-tick.C {
		if oldest := n.Scripts.oldest(); oldest == nil || oldest.startedAt.After(began) {
			return
		}
		n.killTimedOutScripts()
	}
}
