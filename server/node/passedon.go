package node

import (
	"encoding/binary"

	"github.com/cairndb/cairn/server/pubsub"
)

// Without a cluster, listeners on a replica hear what is published on its primary: it comes with
// the stream of replication, as kind(1) length(4) channel payload. In a cluster the relay carries
// messages.

const passedHead = 5

// PassesOn reports whether anybody on another node may hear what is published here.
func (n *Node) PassesOn() bool { return n.Relay != nil || n.Replication.Messages() }

// forward gives a message to the subscribers on this primary's replicas: Hub.Forward.
func (r *Replication) forward(kind pubsub.Kind, channel, payload []byte) {
	if !r.Messages() {
		return
	}
	head := [passedHead]byte{byte(kind)}
	binary.LittleEndian.PutUint32(head[1:], uint32(len(channel)))
	r.Tell(head[:], channel, payload)
}

// heard takes what the primary passes on; nil in a cluster.
func (n *Node) heard() func(message []byte) {
	if n.Cluster != nil {
		return nil
	}
	return func(message []byte) {
		if len(message) < passedHead {
			return
		}
		size := binary.LittleEndian.Uint32(message[1:])
		if rest := message[passedHead:]; uint64(size) <= uint64(len(rest)) {
			n.Hub.Deliver(pubsub.Kind(message[0]), rest[:size], rest[size:])
		}
	}
}
