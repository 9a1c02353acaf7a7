package pubsub

import (
	"sync/atomic"

	"github.com/cairndb/cairn/server/resp"
)

// Message is an immutable message that is encoded once for all recipients.
type Message struct {
	text  []byte // RESP3 encoding
	plain []byte // RESP2 encoding; nil if it differs only in the first byte, '*' for '>'

	subscribersOnly bool  // in RESP2, only connections with a subscription receive it
	stampLen        uint8 // length of the line that precedes the value; see stamped

	holders atomic.Int32 // mailboxes that account for it; see Mailbox.hold
}

// NewMessage returns a message for the complete RESP3 value text. plain is its RESP2 encoding; if
// plain is nil, a push is sent as an array.
func NewMessage(text, plain []byte) *Message { return &Message{text: text, plain: plain} }

// Publication is a message on its way to the subscribers of a channel.
type Publication struct {
	Kind Kind
	// Event marks a keyspace notification on the publishing node.
	Event bool
	// ShardOnly is set on the publishing node, and makes the message ProxiedOnly in other shards.
	ShardOnly bool
	// ProxiedOnly withholds the message from subscribers that are not proxied.
	ProxiedOnly      bool
	Channel, Payload []byte
	Stamp            Stamp

	unnumbered bool // see Hub.number
}

// Notice is a message whose delivery is deferred until the writes that it describes can no longer
// be lost. It goes to the subscribers that the channel has at that time or, if To is set, to one
// mailbox.
type Notice struct {
	Kind             Kind
	Channel, Payload []byte
	Except           *Mailbox // not notified: it already was, or must not be

	To   *Mailbox
	Text *Message
}

// messageOverhead is the approximate memory use of a queued message, excluding its text.
const messageOverhead = 16

func (m *Message) size() int64 { return int64(len(m.text) + messageOverhead) }

func (m *Message) encoding(proto3 bool) []byte {
	if !proto3 && m.plain != nil {
		return m.plain
	}
	return m.text
}

// appendPart appends the bytes [from, to) of the message's encoding.
func (m *Message) appendPart(buf []byte, proto3 bool, from, to int) []byte {
	at := len(buf) + int(m.stampLen) - from // of the first byte of the value
	buf = append(buf, m.encoding(proto3)[from:to]...)
	if !proto3 && from <= int(m.stampLen) && at < len(buf) && buf[at] == '>' {
		buf[at] = '*'
	}
	return buf
}

func (m *Message) append(buf []byte, proto3 bool) []byte {
	return m.appendPart(buf, proto3, 0, len(m.encoding(proto3)))
}

// AppendTo appends the message to a connection's replies.
func (m *Message) AppendTo(w *resp.Writer) { w.Buf = m.append(w.Buf, w.Proto3) }

// The encoded headers of the message kinds.
const (
	headChannel = ">3\r\n$7\r\nmessage\r\n"
	headShard   = ">3\r\n$8\r\nsmessage\r\n"
	headPattern = ">4\r\n$8\r\npmessage\r\n"
	// bulkOverhead is the maximum size of the framing of one bulk string.
	bulkOverhead = 16
)

func message(kind Kind, channel, payload []byte) *Message {
	head := headChannel
	if kind == Shard {
		head = headShard
	}
	w := resp.Writer{Buf: make([]byte, 0, len(head)+len(channel)+len(payload)+2*bulkOverhead)}
	w.Buf = append(w.Buf, head...)
	w.Bulk(channel)
	w.Bulk(payload)
	return &Message{text: w.Buf}
}

func patternMessage(pattern string, channel, payload []byte) *Message {
	w := resp.Writer{Buf: make([]byte, 0, len(headPattern)+len(pattern)+len(channel)+len(payload)+3*bulkOverhead)}
	w.Buf = append(w.Buf, headPattern...)
	w.BulkString(pattern)
	w.Bulk(channel)
	w.Bulk(payload)
	return &Message{text: w.Buf}
}

// verbs holds the first element of the subscription confirmation for each kind.
var verbs = [kinds]string{"subscribe", "psubscribe", "ssubscribe"}

// Subscribed returns the confirmation of a subscription. count is the client's new number of
// subscriptions.
func Subscribed(kind Kind, name []byte, count int) *Message {
	return confirmation(verbs[kind], name, count)
}

// Unsubscribed returns the confirmation that a subscription was removed. name is nil if there was
// none to remove.
func Unsubscribed(kind Kind, name []byte, count int) *Message {
	verb := [kinds]string{"unsubscribe", "punsubscribe", "sunsubscribe"}[kind]
	if name != nil {
		return confirmation(verb, name, count)
	}
	return NewMessage(noName(verb, count, true), noName(verb, count, false))
}

func confirmation(verb string, name []byte, count int) *Message {
	w := resp.Writer{Proto3: true}
	w.Push(3)
	w.BulkString(verb)
	w.Bulk(name)
	w.Int(int64(count))
	return &Message{text: w.Buf}
}

func noName(verb string, count int, proto3 bool) []byte {
	w := resp.Writer{Proto3: proto3}
	w.Push(3)
	w.BulkString(verb)
	w.Null()
	w.Int(int64(count))
	return w.Buf
}
