package proxy

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/cairndb/cairn/server/command"
	"github.com/cairndb/cairn/server/glob"
)

// Keyspace notifications name a key in their channel or in their message. In a namespace, they lose
// the prefix, and those for other keys are dropped. Other channels are shared by all clients.

// insertion returns the text that a subscription's name gains on the node, and its index in
// either form. A pattern is widened, because it can match several kinds of channel.
func (n *namespace) insertion(name []byte, isPattern bool) (at int, text []byte) {
	if isPattern {
		if colon := bytes.IndexByte(name, ':'); colon > 0 && bytes.HasPrefix(name, []byte("__")) {
			if bar := bytes.IndexByte(name, '|'); bar > colon && bytes.HasPrefix(name, []byte("__subkeyspaceevent")) {
				colon = bar
			}
			return colon + 1, []byte("*")
		}
		return 0, nil
	}
	if _, keyAt := command.NotificationKind(name); keyAt > 0 {
		return keyAt, n.prefix
	}
	return 0, nil
}

func (n *namespace) toNode(name []byte, isPattern bool) []byte {
	at, text := n.insertion(name, isPattern)
	return slices.Concat(name[:at], text, name[at:])
}

// toClient undoes toNode. It reports false for a channel of another namespace.
func (n *namespace) toClient(name []byte, isPattern bool) ([]byte, bool) {
	at, text := n.insertion(name, isPattern)
	rest, ok := bytes.CutPrefix(name[at:], text)
	return slices.Concat(name[:at], rest), ok
}

// translateMessage rewrites the elements of a message or pmessage in place, and reports whether the
// client may see it.
func (n *namespace) translateMessage(fields [][]byte) (ok bool) {
	channel, payload := &fields[len(fields)-2], &fields[len(fields)-1]
	switch kind, _ := command.NotificationKind(*channel); kind {
	case "keyevent":
		*payload, ok = bytes.CutPrefix(*payload, n.prefix)
	case "subkeyevent": // LENGTH:KEY|FIELDS
		digits, rest, _ := bytes.Cut(*payload, []byte(":"))
		length, _ := strconv.Atoi(string(digits))
		rest, ok = bytes.CutPrefix(rest, n.prefix)
		*payload = append([]byte(strconv.Itoa(length-len(n.prefix))+":"), rest...)
	default:
		*channel, ok = n.toClient(*channel, false)
	}
	if ok && len(fields) == 4 {
		fields[1], _ = n.toClient(fields[1], true)
		return len(*channel) == 0 || glob.Match(fields[1], *channel, false)
	}
	return ok
}
