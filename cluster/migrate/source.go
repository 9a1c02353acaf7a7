package migrate

// This file is the source's state machine for one migration group. It is pure: each event changes
// the state and yields one action, whose result is the next event.
//
//	connect ▶ establish ▶ copy ▶ follow ▶ mark ▶ suspend ▶ finish ▶ propose ▶ conclude ▶ drop
//	   ▲                           ▲                         │        │ ▲
//	   │                           └──── resume ◀── too slow ┘        └─┘ outcome unknown
//	   └── wait ◀── undo ◀── any failure, or rejection by the Raft group
//
// Invariants:
//
//   - The slots are suspended from before the final records are sent until the proposal's outcome
//     is known. The target therefore gets every write, and no client reads stale data.
//   - After the first proposal, only the Raft group's response advances the state. Cancellation and
//     link loss do not.
//   - The slots are durably marked as leaving before the first proposal. A source that finds this
//     marker at startup calls ResolveOwnership, which invalidates its earlier requests, and serves
//     the slots only once their owner is known.

// event is an input to the source's state machine.
type event uint8

const (
	evStart   event = iota
	evDone          // the action succeeded
	evSlow          // suspend or finish took longer than clients should wait
	evLost          // the link was lost, or the target rejected this attempt
	evFatal         // the migration cannot succeed
	evCancel        // the operator cancelled the migration
	evGranted       // the Raft group's responses
	evDenied
	evUnknown
)

var eventNames = [...]string{"start", "done", "slow", "lost", "fatal", "cancel", "granted", "denied", "unknown"}

func (e event) String() string { return eventNames[e] }

// action is an output of the source's state machine.
type action uint8

const (
	actNone        action = iota
	actConnect            // open a link to the target
	actEstablish          // ask the target to start an import
	actCopy               // send a snapshot of the slots
	actFollow             // send new log records until the backlog is small
	actMarkLeaving        // durably mark the slots as leaving
	actSuspend            // suspend commands for the slots and drain running ones
	actFinish             // send the final records and wait for the target
	actPropose            // ask the Raft group to grant the slots to the target
	actConclude           // resume commands, notify the target, wait until it serves
	actDrop               // drop the slots' data and the leaving marker
	actResume             // resume commands, to suspend them again later
	actUndo               // resume commands, remove the marker and close the link
	actWait               // back off before the next attempt
)

var actionNames = [...]string{
	"none", "connect", "establish", "copy", "follow", "mark", "suspend", "finish", "propose", "conclude", "drop", "resume", "undo", "wait",
}

func (a action) String() string { return actionNames[a] }

// export is the state of one migration group on its source.
type export struct {
	state   State
	current action
	// tries counts the failed attempts. end is the state that follows an undo; Connecting means
	// retry.
	tries int
	end   State
}

// maxTries limits the attempts per migration group.
const maxTries = 10

// next processes an event and returns the next action. An event that does not apply in the current
// state changes nothing and returns actNone.
func (x *export) next(e event) action {
	was := x.current
	x.current = x.decide(e)
	if x.current == actNone && !x.state.Ended() {
		x.current = was
		return actNone
	}
	return x.current
}

func (x *export) decide(e event) action {
	switch {
	case x.state.Ended():
		return actNone
	case x.current == actPropose:
		return x.answered(e)
	case x.current == actConclude || x.current == actDrop:
		return x.finish(e)
	case x.current == actUndo:
		return x.undone(e)
	}
	switch e {
	case evStart, evDone:
		return x.forward(e)
	case evSlow:
		if x.current == actSuspend || x.current == actFinish {
			x.state = WaitingToPause
			return actResume
		}
	case evLost:
		return x.undo(Connecting)
	case evFatal:
		return x.undo(Failed)
	case evCancel:
		return x.undo(Cancelled)
	}
	return actNone
}

// forward advances along the success path.
func (x *export) forward(e event) action {
	if e == evStart && x.current != actNone {
		return actNone
	}
	switch x.current {
	case actNone, actWait:
		x.state = Connecting
		return actConnect
	case actConnect:
		x.state = Establishing
		return actEstablish
	case actEstablish:
		x.state = Snapshotting
		return actCopy
	case actCopy, actResume:
		x.state = Replicating
		return actFollow
	case actFollow:
		x.state = WaitingToPause
		return actMarkLeaving
	case actMarkLeaving:
		x.state = Paused
		return actSuspend
	case actSuspend:
		return actFinish
	case actFinish:
		x.state = Granting
		return actPropose
	}
	return actNone
}

// answered handles events during a proposal. It ignores all but the Raft group's response.
func (x *export) answered(e event) action {
	switch e {
	case evGranted:
		x.state = Cleaning
		return actConclude
	case evDenied:
		return x.undo(Connecting)
	case evUnknown:
		return actPropose
	}
	return actNone
}

// finish handles the steps after the grant, which is irrevocable. An unreachable target learns of
// the grant from the Raft group.
func (x *export) finish(e event) action {
	switch {
	case e != evDone && e != evLost && e != evSlow:
	case x.current == actConclude:
		return actDrop
	case e == evDone:
		x.state = Success
	}
	return actNone
}

func (x *export) undo(end State) action {
	x.end = end
	return actUndo
}

func (x *export) undone(e event) action {
	switch {
	case x.end == Connecting && e == evCancel:
		x.end = Cancelled
	case x.end == Connecting && e == evFatal:
		x.end = Failed
	case x.end == Connecting:
		if x.tries++; x.tries < maxTries {
			x.state = Connecting
			return actWait
		}
		x.end = Failed
	}
	x.state = x.end
	return actNone
}
