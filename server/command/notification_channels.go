package command

import "bytes"

// The channels of keyspace notifications have the form __KIND@DB__:REST. Depending on the kind, a
// notification names its key in the channel or in the message.

// NotificationKind returns the kind of a channel of keyspace notifications, such as "keyspace", or
// "" for any other channel. keyAt is the index at which the channel names a key, or 0 if it does
// not.
func NotificationKind(channel []byte) (kind string, keyAt int) {
	name, reserved := bytes.CutPrefix(channel, []byte("__"))
	if !reserved {
		return "", 0
	}
	head, rest, complete := bytes.Cut(name, []byte("__:"))
	name, _, hasDB := bytes.Cut(head, []byte("@"))
	if !complete || !hasDB {
		return "", 0
	}
	switch kind, at := string(name), len(channel)-len(rest); kind {
	case "keyspace", "subkeyspace", "subkeyspaceitem":
		return kind, at
	case "subkeyspaceevent": // EVENT|KEY
		return kind, at + bytes.IndexByte(rest, '|') + 1
	case "keyevent", "subkeyevent":
		return kind, 0
	}
	return "", 0
}
