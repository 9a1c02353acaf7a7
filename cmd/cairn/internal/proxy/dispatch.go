package proxy

import (
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/server/command"
)

// dispatch serves a request, or adds it to the round. args is valid only during the call.
func (s *session) dispatch(args [][]byte) error {
	r, err := s.findRoute(args)
	if err != nil {
		return s.rejectRequest(err)
	}
	if r.class == subscribes && s.transaction == nil {
		return r.run(s, r, args)
	}
	if err := s.confirmSubscriptions(); err != nil {
		return err
	}
	if !s.subscribing {
		s.lowerFence()
	}
	if s.awaitsFences && (r.usesDatabase || r.class == onHub) {
		s.awaitsFences = false
		s.awaitFences()
	}
	if s.subscription != nil && !s.resp3 && (r.run == nil || r.Flags&command.AllowSubscribed == 0) {
		return s.forwardToSubscription(args)
	}
	if err = s.checkDatabase(r); err == nil && s.namespace != nil {
		err = s.addPrefix(r, args)
	}
	switch {
	case err != nil:
		return s.rejectRequest(err)
	case s.transaction != nil && r.class != control:
		return s.rejectRequest(s.enqueue(r, args))
	case r.run != nil:
		if err := s.runRound(); err != nil {
			return err
		}
		return r.run(s, r, args)
	}
	slot, several := s.slotOf(r, args)
	o := op{args: args, slot: slot, effect: r.effect, names: r.names}
	if r.effect&runsScript != 0 && s.login != loginRequired {
		if err := s.prepareScript(r, &o); err != nil {
			return err
		}
	}
	if r.Flags&command.Blocking != 0 {
		o.timeout = findTimeout(r.Name, args)
	}
	switch {
	case several && s.mayCrossSlots():
		return s.forwardWhole(r, o)
	case several && r.merge != 0:
		return s.split(r, args)
	case several:
		s.scripts.retract(o.defines)
		return s.refuse(errCrossSlot)
	case o.timeout != nil:
		return s.forwardWhole(r, o)
	}
	return s.add(o)
}

func (s *session) findRoute(args [][]byte) (*route, error) {
	cmd, container := s.lookup.Lookup(s.commands.Table, args)
	switch {
	case cmd == nil && (command.EqualFold(args[0], "post") || command.EqualFold(args[0], "host:")):
		return nil, errHTTP
	case cmd == nil:
		return nil, replyError(s.commands.UnknownCommand(args, container))
	case !cmd.ArityOK(len(args)):
		text := wrongArity(cmd.Name)
		if cmd.Name != "exec" {
			return nil, text
		}
		if err := s.runRound(); err != nil {
			return nil, err
		}
		s.endTransaction()
		return nil, abortedBy(string(text))
	}
	if s.lastRoute == nil || s.lastRoute.Command != cmd {
		s.lastRoute = s.commands.routes[cmd]
	}
	if class := s.lastRoute.class; class == refused || class == unclassified {
		return nil, s.refuse(notAvailable(cmd.Name, ""))
	}
	if s.namespace == nil {
		return s.lastRoute, nil
	}
	if s.lastRoute.namespaced.class == refused {
		return nil, s.refuse(notAvailable(cmd.Name, "in a namespace "))
	}
	return s.lastRoute.namespaced, nil
}

// refuse returns reason, unless the client has to log in first.
func (s *session) refuse(reason replyError) error {
	if err := s.runRound(); err != nil {
		return err
	}
	if err := s.requireLogin(); err != nil {
		return err
	}
	return reason
}

// slotOf returns the slot of a request's first key, and whether other keys are in other slots. It
// leaves the keys' indexes in s.keys. A malformed request goes to any node, for the error reply.
func (s *session) slotOf(r *route, args [][]byte) (slot int, several bool) {
	if r.class == onHub {
		return hubNode, false
	}
	var err error
	if s.keys, err = r.KeysOf(s.keys[:0], args); err != nil || len(s.keys) == 0 {
		if s.namespace != nil && r.class == byKeys { // a script can still use the namespace's keys
			return s.namespace.slot, false
		}
		return anyNode, false
	}
	first := keys.Slot(args[s.keys[0]])
	for _, i := range s.keys[1:] {
		if keys.Slot(args[i]) != first {
			return int(first), true
		}
	}
	return int(first), false
}

// target returns the address for a slot, anyNode or hubNode.
func (s *session) target(v *view, slot int) string {
	switch slot {
	case anyNode:
		for range v.Shards {
			if !s.cluster.isSlow(v.Shards[s.home%len(v.Shards)].Primary) {
				break
			}
			s.home++
		}
		return v.Shards[s.home%len(v.Shards)].Primary
	case hubNode:
		if h := s.cluster.hub.Load(); s.cluster.isSilent(h.addr) {
			s.cluster.replaceHub(h)
		}
		return s.cluster.hub.Load().addr
	}
	return v.owner(slot)
}

// mayCrossSlots reports whether one shard owns all slots and may accept requests that span them.
// Trying is the only way to find out that needs no permission.
func (s *session) mayCrossSlots() bool {
	return len(s.cluster.view.Load().Shards) == 1 && int64(clock()) > s.cluster.splitUntil.Load()
}

// forwardWhole runs a request that blocks or spans slots, after all earlier ones.
func (s *session) forwardWhole(r *route, o op) error {
	if err := s.runRound(); err != nil {
		return err
	}
	if o.timeout != nil && r.Name == "xread" {
		if err := s.pinStreamIDs(&o); err != nil {
			return err
		}
	}
	if err := s.executeInTurn(&o); err != nil {
		return err
	}
	if o.effect&runsScript == 0 && s.isCrossSlot(&o, nil) {
		if s.cluster.splitUntil.Store(int64(clock() + refreshInterval)); r.merge == 0 {
			return errCrossSlot
		}
		return s.split(r, o.args)
	}
	return s.relay(&o)
}

func (s *session) quit(*route, [][]byte) error {
	s.out.WriteString("+OK\r\n")
	s.idle = true
	return errClientGone
}
