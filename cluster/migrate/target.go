package migrate

// This file is the target's state machine for one migration group. It is pure. Its events are
// frames and the loss of the link, and each may occur at any time.
//
//	begin ─▶ batches ─▶ mark … mark, final ─▶ granted ─▶ end
//	  │         │                     │
//	  └─────────┴──── drop ◀── lost   └──── lost ─▶ decide ─▶ end or drop
//
// Once the target has acknowledged the final mark, the source may have requested the grant. From
// then on the target drops nothing until either the source confirms that there is no such grant, or
// ResolveOwnership has invalidated the source's request.

// importEvent is an input to the target's state machine.
type importEvent uint8

const (
	onBegin importEvent = iota
	onBatch
	onMark
	onFinal    // the final mark; the source has stopped writes
	onGranted  // the Raft group has granted the slots to this node
	onAbort    // the source aborts and has no grant in flight
	onLost     // the link closed or delivered an invalid frame
	onOwned    // ownership resolved: this node owns the slots
	onNotOwned // ownership resolved: it does not
)

var importEventNames = [...]string{"begin", "batch", "mark", "final", "granted", "abort", "lost", "mine", "others"}

func (h importEvent) String() string { return importEventNames[h] }

// task is an output of the target's state machine.
type task uint8

const (
	taskNone   task = iota
	taskBegin       // clear the slots and accept
	taskImport      // import the batch
	taskAnswer      // acknowledge the mark once this node and its replicas have everything
	taskReady       // suspend the slots, then acknowledge as above
	taskEnd         // make the slots visible, resume commands, respond
	taskDrop        // drop the imported data
	taskDecide      // resolve ownership through the Raft group
	taskRefuse      // close the link after a protocol violation
)

var taskNames = [...]string{"none", "begin", "import", "answer", "ready", "end", "drop", "decide", "refuse"}

func (t task) String() string { return taskNames[t] }

// importState is the state of one migration group on its target.
type importState struct {
	state State
	begun bool
	ready bool // the final mark has been or is being acknowledged
}

// next processes an event and returns the next task.
func (x *importState) next(h importEvent) task {
	switch {
	case x.state.Ended():
		return taskNone
	case h == onOwned || h == onNotOwned:
		return x.decided(h)
	case h == onLost || h == onAbort:
		return x.interrupted(h)
	case h == onBegin && !x.begun:
		x.begun, x.state = true, Receiving
		return taskBegin
	case h == onBegin || !x.begun:
		return taskRefuse
	case h == onGranted:
		if !x.ready {
			return taskRefuse // a grant is invalid before the final mark
		}
		x.state = Granted
		return taskEnd
	}
	return x.data(h)
}

func (x *importState) data(h importEvent) task {
	switch h {
	case onBatch:
		// After a final mark, the source may have resumed its commands because the pause took too
		// long.
		if x.ready {
			x.state = WaitingForPaused
		}
		return taskImport
	case onMark:
		x.state = WaitingForPaused
		return taskAnswer
	case onFinal:
		x.state, x.ready = Requested, true
		return taskReady
	}
	return taskRefuse
}

// interrupted handles a lost link or an abort by the source.
func (x *importState) interrupted(h importEvent) task {
	switch {
	case !x.begun:
		x.state = Failed
		return taskNone
	case x.state == Granted:
		return taskNone // the import completes without the link
	case x.ready && h == onLost:
		return taskDecide
	}
	x.state = Failed
	return taskDrop
}

func (x *importState) decided(h importEvent) task {
	switch {
	case !x.ready:
		return taskNone
	case h == onOwned:
		x.state = Granted
		return taskEnd
	}
	x.state = Failed
	return taskDrop
}

// ended records that this node now serves the slots.
func (x *importState) ended() { x.state = Success }
