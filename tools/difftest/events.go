package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/difftest/differences"
	"github.com/cairndb/cairn/tools/difftest/oracle"
)

// listeners hear the keyspace events of both servers.
type listeners struct{ redis, cairn *wire.Conn }

// eventClasses are all classes of keyspace notifications that the oracle has for commands on keys.
func (c *comparison) eventClasses() string {
	if c.oracle == oracle.Redis8 {
		return "AKEmnoc"
	}
	return "AKEmn"
}

// listen begins to hear both servers' events anew.
func (c *comparison) listen() error {
	if c.listeners == nil {
		return nil
	}
	for _, side := range c.heard() {
		if *side.ear != nil {
			(*side.ear).Close()
		}
		ear, err := side.node.Dial()
		if err != nil {
			return err
		}
		*side.ear = ear
		if _, err := ear.Must("CONFIG", "SET", "notify-keyspace-events", c.eventClasses()); err != nil {
			return err
		}
		if _, err := ear.Must("PSUBSCRIBE", "__key*@*__:*"); err != nil {
			return err
		}
	}
	return nil
}

// hearing is a server with the connection that hears its events.
type hearing struct {
	*server
	ear **wire.Conn
}

func (c *comparison) heard() [2]hearing {
	return [2]hearing{{c.redis, &c.listeners.redis}, {c.cairn, &c.listeners.cairn}}
}

// sameEvents compares what the steps have let listeners know.
func (c *comparison) sameEvents(steps []step) (*difference, error) {
	if c.listeners == nil {
		return nil, nil
	}
	var events [2][]differences.Event
	for i, side := range c.heard() {
		var err error
		events[i], err = eventsUntilNow(*side.ear)
		switch {
		case isClosed(err): // by CLIENT KILL
			return nil, c.listen()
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

// eventsUntilNow returns the events that have come before the reply to a PING: those of requests
// that were answered before.
func eventsUntilNow(ear *wire.Conn) (events []differences.Event, err error) {
	if err := ear.Send("PING"); err != nil {
		return nil, err
	}
	if err := ear.Flush(); err != nil {
		return nil, err
	}
	for {
		v, err := ear.Receive()
		if err != nil {
			return nil, err
		}
		said := v.Strings()
		if len(said) != 4 {
			return events, nil
		}
		events = append(events, differences.Event{Channel: said[2], Text: said[3]})
	}
}
