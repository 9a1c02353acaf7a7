package applications

import (
	"strconv"
	"strings"
	"sync"
)

// deliveries checks that no message is delivered twice, and that a consumer receives the messages
// of each producer in order. Producer 0 is the load, and the clients follow.
type deliveries struct {
	mu   sync.Mutex
	seen map[int]bool
	next [clients][producers]int // by consumer and producer: the lowest acceptable message
}

const producers = clients + 1

// message returns the number of a producer's i-th message.
func message(producer, i int) int { return i*producers + producer }

// messageBody starts with the message's ID, so that any consumer can verify it.
func messageBody(m, size int) string { return id(m) + text(m, 0, size-idSize) }

// receive reads and checks the body of a message.
func (d *deliveries) receive(c *client, size int) {
	body := c.bulk()
	m := c.parseID(body[:min(len(body), idSize)])
	if body != messageBody(m, size) {
		c.wrong("corrupt message %.200q", body)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	next := &d.next[c.number][m%producers]
	if d.seen[m] || m < *next {
		c.wrong("message %d is repeated or out of order", m)
	}
	if d.seen == nil {
		d.seen = map[int]bool{}
	}
	d.seen[m], *next = true, m+1
}

const jobSize = 600

var queueData = dataSet{name: "queue", items: 400_000, batch: 100, ordered: true, load: func(c *client, from, to int) {
	args := []string{"LPUSH", "jobs"}
	for i := from; i < to; i++ {
		args = append(args, messageBody(message(0, i), jobSize))
	}
	c.send(args...)
	c.wantInt(to)
}}

// queue adds a job and takes the oldest.
func queue(n int) operation {
	var sent [clients]int
	var delivered deliveries
	return func(c *client) {
		sent[c.number]++
		c.send("LPUSH", "jobs", messageBody(message(1+c.number, sent[c.number]), jobSize))
		c.send("BRPOP", "jobs", "1")
		if length := c.header(':'); length <= n || length > n+clients {
			c.wrong("got length %d, want %d to %d", length, n+1, n+clients)
		}
		c.wantArray(2)
		c.wantBulk("jobs")
		delivered.receive(c, jobSize)
	}
}

// Each batch of the load delivers pendingPerBatch entries to each consumer group, so the oldest
// 62,500 of 200,000 entries are pending in all four.
const (
	eventSize       = 1000
	eventsPerBatch  = 80
	pendingPerBatch = 25
)

var consumerGroups = [...]string{"billing", "search", "mail", "audit"}

func eventID(i int) string         { return strconv.Itoa(i+1) + "-0" }
func pendingEvents(loaded int) int { return loaded / eventsPerBatch * pendingPerBatch }

var streamData = dataSet{name: "stream", items: 200_000, batch: eventsPerBatch, ordered: true, load: func(c *client, from, to int) {
	for i := from; i < to; i++ {
		c.send("XADD", "events", eventID(i), "body", messageBody(message(0, i), eventSize))
	}
	for i := from; i < to; i++ {
		c.wantBulk(eventID(i))
	}
	for _, group := range consumerGroups {
		if from == 0 {
			c.send("XGROUP", "CREATE", "events", group, "0")
			c.wantStatus("OK")
		}
		c.send("XREADGROUP", "GROUP", group, "stalled", "COUNT", strconv.Itoa(pendingPerBatch), "STREAMS", "events", ">")
		wantEvents(c, pendingPerBatch)
		for i := pendingEvents(from); i < pendingEvents(to); i++ {
			wantLoadedEvent(c, i)
		}
	}
}}

// wantEvents reads a reply to XREADGROUP up to its first entry.
func wantEvents(c *client, count int) {
	c.wantArray(1)
	c.wantArray(2)
	c.wantBulk("events")
	c.wantArray(count)
}

// readEventID reads an entry up to its body.
func readEventID(c *client) string {
	c.wantArray(2)
	entry := c.bulk()
	c.wantArray(2)
	c.wantBulk("body")
	return entry
}

func wantLoadedEvent(c *client, i int) {
	if got := readEventID(c); got != eventID(i) {
		c.wrong("got entry %q, want %q", got, eventID(i))
	}
	c.wantBulk(messageBody(message(0, i), eventSize))
}

// stream adds an entry, reads and acknowledges the next one, and claims a pending one.
func stream(n int) operation {
	var sent [clients]int
	var delivered [len(consumerGroups)]deliveries
	return func(c *client) {
		g, consumer := c.number%len(consumerGroups), key("worker:", c.number)
		sent[c.number]++
		c.send("XADD", "events", "*", "body", messageBody(message(1+c.number, sent[c.number]), eventSize))
		c.send("XREADGROUP", "GROUP", consumerGroups[g], consumer, "COUNT", "1", "STREAMS", "events", ">")
		if added := c.bulk(); strings.Trim(added, "0123456789") != "-" {
			c.wrong("got %q, want an entry ID", added)
		}
		wantEvents(c, 1)
		entry := readEventID(c)
		delivered[g].receive(c, eventSize)

		pending := c.rng.IntN(pendingEvents(n))
		c.send("XACK", "events", consumerGroups[g], entry)
		c.send("XCLAIM", "events", consumerGroups[g], consumer, "0", eventID(pending))
		c.wantInt(1)
		c.wantArray(1)
		wantLoadedEvent(c, pending)
	}
}
