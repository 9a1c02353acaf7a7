package node

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/cairndb/cairn/engine"
	"github.com/cairndb/cairn/engine/keys"
)

// subkeyChannels selects the channels of Redis 8.8's subkey notifications, which name the affected
// fields of a hash. A list of fields has the form <length>:<field>[,<length>:<field>...].
type subkeyChannels struct {
	byKey      bool // S  __subkeyspace@<db>__:<key>               <event>|<fields>
	byEvent    bool // T  __subkeyevent@<db>__:<event>             <length>:<key>|<fields>
	byField    bool // I  __subkeyspaceitem@<db>__:<key>\n<field>  <event>
	byEventKey bool // V  __subkeyspaceevent@<db>__:<event>|<key>  <fields>
}

// parseSubkeyChannels reads the value of notify-keyspace-events. No channel is enabled unless the
// event class for hashes is enabled too.
func parseSubkeyChannels(letters string) subkeyChannels {
	if engine.ParseEvents(letters)&engine.EventHash == 0 {
		return subkeyChannels{}
	}
	has := func(letter string) bool { return strings.Contains(letters, letter) }
	return subkeyChannels{has("S"), has("T"), has("I"), has("V")}
}

// publish sends an event of class engine.EventSubkeys to the selected channels.
func (s subkeyChannels) publish(event string, db int, encoded []byte, send func(channel, payload []byte)) {
	key, fields := engine.SplitSubkeys(encoded)
	if keys.IsStaging(key) {
		return
	}
	var list []byte
	for i, field := range fields {
		if i > 0 {
			list = append(list, ',')
		}
		list = fmt.Appendf(list, "%d:%s", len(field), field)
	}
	if s.byKey {
		send(fmt.Appendf(nil, "__subkeyspace@%d__:%s", db, key), fmt.Appendf(nil, "%s|%s", event, list))
	}
	if s.byEvent {
		send(fmt.Appendf(nil, "__subkeyevent@%d__:%s", db, event), fmt.Appendf(nil, "%d:%s|%s", len(key), key, list))
	}
	// A newline in the key would make the channel ambiguous.
	if s.byField && bytes.IndexByte(key, '\n') < 0 {
		for _, field := range fields {
			send(fmt.Appendf(nil, "__subkeyspaceitem@%d__:%s\n%s", db, key, field), []byte(event))
		}
	}
	if s.byEventKey {
		send(fmt.Appendf(nil, "__subkeyspaceevent@%d__:%s|%s", db, event, key), list)
	}
}
