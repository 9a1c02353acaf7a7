package server

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cairndb/cairn/server/wire"
	"github.com/cairndb/cairn/tools/seeds"
)

// blockedSubscriber returns a connection that is subscribed to c and c* and blocked on the key k.
func blockedSubscriber(t *testing.T, s *testServer) *wire.Conn {
	c := s.dial()
	do(t, c, "HELLO 3")
	do(t, c, "SUBSCRIBE c")
	do(t, c, "PSUBSCRIBE c*")
	if err := c.Send("BLPOP", "k", "0"); err != nil {
		t.Fatal(err)
	}
	if err := c.Flush(); err != nil {
		t.Fatal(err)
	}
	awaitBlocked(t, s.dial(), 1)
	return c
}

// TestMessagesWhileBlocked checks that a blocked subscriber receives all messages, however late it
// reads them, and then the key's element.
func TestMessagesWhileBlocked(t *testing.T) {
	mainDrivers(t, func(t *testing.T, o setup) {
		s := start(t, o)
		subscriber, publisher := blockedSubscriber(t, s), s.dial()
		const messages = 300
		payload := strings.Repeat("x", 40<<10)
		for i := range messages {
			if v, err := publisher.Do("PUBLISH", "c", fmt.Sprint(i, payload)); err != nil || v.Text != "2" {
				t.Fatal(v, err)
			}
		}
		send(t, publisher, "PUBLISH c last", "LPUSH k element")
		for i := range messages + 1 {
			want := fmt.Sprint(i, payload)
			if i == messages {
				want = "last"
			}
			for range 2 {
				v, err := subscriber.Receive()
				if err != nil || len(v.Elems) == 0 || v.Elems[len(v.Elems)-1].Text != want {
					t.Fatalf("message %d: %.60s %v", i, v.String(), err)
				}
			}
		}
		if v, err := subscriber.Receive(); err != nil || v.String() != `*[$"k" $"element"]` {
			t.Fatal(v, err)
		}
	})
}

// TestNoMessagesBeforeSubscribe checks that a connection does not receive messages that it
// published before subscribing, even if they are delivered later.
func TestNoMessagesBeforeSubscribe(t *testing.T) {
	allDrivers(t, func(t *testing.T, o setup) {
		c := start(t, o).dial()
		do(t, c, "HELLO 3")
		send(t, c, "SET x 1", "PUBLISH c early", "SUBSCRIBE c", "PUBLISH c late")
		var received []string
		for range 5 {
			v, err := c.Receive()
			if err != nil {
				t.Fatal(err)
			}
			received = append(received, v.String())
		}
		if got := strings.Join(received, " "); strings.Contains(got, "early") || !strings.Contains(got, "late") {
			t.Error(got)
		}
	})
}

// TestDisconnectWithManyPatterns checks that disconnecting a client with many patterns does not
// block others for long.
func TestDisconnectWithManyPatterns(t *testing.T) {
	t.Parallel()
	s := start(t, setup{})
	subscriber, other := s.dial(), s.dial()
	args := []string{"PSUBSCRIBE"}
	for i := range seeds.Cases(100_000) {
		args = append(args, fmt.Sprint("pattern", i))
	}
	if err := subscriber.Send(args...); err != nil {
		t.Fatal(err)
	}
	if err := subscriber.Flush(); err != nil {
		t.Fatal(err)
	}
	for range args[1:] {
		if _, err := subscriber.Receive(); err != nil {
			t.Fatal(err)
		}
	}
	subscriber.Close()
	expect(t, other, "PUBLISH c 1", ":0") // fails if the connection times out
}
