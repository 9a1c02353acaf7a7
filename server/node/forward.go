package node

import (
	"bytes"
	"encoding/binary"

	"github.com/cairndb/cairn/server/internal/pubsub"
	"github.com/cairndb/cairn/server/internal/purge"
)

// In standalone mode, subscribers on a replica receive the messages published on its primary. These
// travel in the replication stream as kind(1) length(4) channel payload. In a cluster, the relay
// carries messages instead.

const forwardHeaderLen = 5

// purgeHeader precedes the ID(8) in the announcement of a purge, which a primary sends in all
// modes. Its length exceeds the message, so that a replica that does not know it discards it.
var purgeHeader = []byte{0xff, 0xff, 0xff, 0xff, 0xff}

// ForwardsMessages reports whether subscribers on another node may receive messages published here.
func (n *Node) ForwardsMessages() bool { return n.Relay != nil || n.Replication.HasSubscribers() }

// forward sends a message to the subscribers on this primary's replicas. It implements Hub.Forward.
func (r *Replication) forward(p pubsub.Publication) {
	if !r.HasSubscribers() {
		return
	}
	head := [forwardHeaderLen]byte{byte(p.Kind)}
	binary.LittleEndian.PutUint32(head[1:], uint32(len(p.Channel)))
	r.Publish(head[:], p.Channel, p.Payload)
}

// announcePurge sends the ID of a purge to this primary's replicas.
func (r *Replication) announcePurge(id purge.ID) {
	r.Publish(purgeHeader, binary.LittleEndian.AppendUint64(nil, uint64(id)))
}

// handlePrimaryMessage implements replication.Options.OnMessage.
func (n *Node) handlePrimaryMessage(message []byte) {
	if id, ok := bytes.CutPrefix(message, purgeHeader); ok && len(id) == 8 {
		n.Purger.Announced(purge.ID(binary.LittleEndian.Uint64(id)))
		return
	}
	if len(message) < forwardHeaderLen {
		return
	}
	size := binary.LittleEndian.Uint32(message[1:])
	if rest := message[forwardHeaderLen:]; uint64(size) <= uint64(len(rest)) {
		n.Hub.Deliver(pubsub.Publication{Kind: pubsub.Kind(message[0]), Channel: rest[:size], Payload: rest[size:]})
	}
}
