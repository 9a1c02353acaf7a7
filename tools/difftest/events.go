package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// subscribers holds the connections that receive both servers' keyspace notifications.
type subscribers struct{ redis, cairn *wire.Conn }

// eventClasses are all classes of keyspace notifications that the oracle has for commands on keys.
func (c *comparison) eventClasses() string {
	if c.oracle == oracle.Redis8 {
		return "AKEmnoc"
	}
	return "AKEmn"
}

// subscribe subscribes to both servers' notifications on new connections.
func (c *comparison) subscribe() error {
	if c.subscribers == nil {
		return nil
	}
	for _, side := range c.subscriptions() {
		if *side.sub != nil {
			(*side.sub).Close()
		}
		sub, err := side.node.Dial()
		if err != nil {
			return err
		}
		*side.sub = sub
		if err := side.administer("CONFIG", "SET", "notify-keyspace-events", c.eventClasses()); err != nil {
			return err
		}
		if _, err := sub.Must("PSUBSCRIBE", "__key*@*__:*"); err != nil {
			return err
		}
	}
	return nil
}

// subscription pairs a server with the connection that receives its notifications.
type subscription struct {
	*server
	sub **wire.Conn
}

func (c *comparison) subscriptions() [2]subscription {
	return [2]subscription{{c.redis, &c.subscribers.redis}, {c.cairn, &c.subscribers.cairn}}
}

// sameEvents compares the notifications that the steps produced.
func (c *comparison) sameEvents(steps []step) (*difference, error) {
	if c.subscribers == nil {
		return nil, nil
	}
	var events [2][]differences.Event
	for i, side := range c.subscriptions() {
		var err error
		events[i], err = eventsUntilNow(*side.sub)
		switch {
		case isClosed(err): // by CLIENT KILL
			return nil, c.subscribe()
		case err != nil:
			return nil, fmt.Errorf("events: %w", err)
		}
	}
	redis, cairn := differences.Comparable(c.oracle, c.recent, events[0], events[1])
	if slices.Equal(redis, cairn) {
		return nil, nil
	}
	for len(redis) > 0 && len(cairn) > 0 && redis[0] == cairn[0] {
		redis, cairn = redis[1:], cairn[1:]
	}
	last := len(steps) - 1
	return &difference{last, steps[last], listEvents(redis), listEvents(cairn)}, nil
}

func listEvents(events []differences.Event) string {
	var b strings.Builder
	for _, e := range events {
		fmt.Fprintf(&b, " %q", e)
	}
	return b.String()
}

// eventsUntilNow returns the notifications that arrive before the reply to a PING, which are those
// of all requests answered so far.
func eventsUntilNow(sub *wire.Conn) (events []differences.Event, err error) {
	if err := sub.Send("PING"); err != nil {
		return nil, err
	}
	if err := sub.Flush(); err != nil {
		return nil, err
	}
	for {
		v, err := sub.Receive()
		if err != nil {
			return nil, err
		}
		fields := v.Strings()
		if len(fields) != 4 {
			return events, nil
		}
		events = append(events, differences.Event{Channel: fields[2], Text: fields[3]})
	}
}
