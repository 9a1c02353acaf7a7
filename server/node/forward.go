package node

import (
	"encoding/binary"

	"github.com/cairndb/cairn/server/internal/pubsub"
)

// In standalone mode, subscribers on a replica receive the messages published on its primary. These
// travel in the replication stream as kind(1) length(4) channel payload. In a cluster, the relay
// carries messages instead.

const forwardHeaderLen = 5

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

// primaryMessageHandler returns the handler for messages that the primary forwards, or nil in a
// cluster.
func (n *Node) primaryMessageHandler() func(message []byte) {
	if n.Cluster != nil {
		return nil
	}
	return func(message []byte) {
		if len(message) < forwardHeaderLen {
			return
		}
		size := binary.LittleEndian.Uint32(message[1:])
		if rest := message[forwardHeaderLen:]; uint64(size) <= uint64(len(rest)) {
			n.Hub.Deliver(pubsub.Publication{Kind: pubsub.Kind(message[0]), Channel: rest[:size], Payload: rest[size:]})
		}
	}
}
