package wire

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// Proof is a node's reply to CAIRN.IDENTIFY, which needs no login. Its IDs are hashed with the
// client's nonce, so a client can recognize an ID but cannot learn it.
type Proof struct {
	// Identity lists the node's own ID first.
	Identity
	// AllIdentify is set if every member of the node's cluster supports CAIRN.IDENTIFY.
	AllIdentify bool
	// NeedsLogin is set if the connection is not authenticated.
	NeedsLogin bool
}

// maxProofNodes keeps the reply to an unauthenticated client small. The nodes matter only while one
// side has no cluster ID, and then one known node suffices.
const maxProofNodes = 32

// Encode returns the reply for a nonce, in the format of INFO. Fields may only be added.
func (p Proof) Encode(nonce string) string {
	if p.Standalone {
		return fmt.Sprintf("mode:standalone\r\nneeds_login:%t\r\n", p.NeedsLogin)
	}
	p.Nodes = p.Nodes[:min(len(p.Nodes), maxProofNodes)]
	id := p.hashed(nonce)
	return fmt.Sprintf("mode:cluster\r\nneeds_login:%t\r\ncluster:%s\r\nnodes:%s\r\nslots:%d\r\nall_identify:%t\r\n",
		p.NeedsLogin, id.ClusterID, strings.Join(id.Nodes, ","), id.Slots, p.AllIdentify)
}

// hashed returns id with hashes in place of its IDs.
func (id Identity) hashed(nonce string) Identity {
	hash := func(name string) string {
		sum := sha256.Sum256([]byte(nonce + name))
		return hex.EncodeToString(sum[:8])
	}
	if id.ClusterID != "" {
		id.ClusterID = hash(id.ClusterID)
	}
	nodes := make([]string, len(id.Nodes))
	for i, node := range id.Nodes {
		nodes[i] = hash(node)
	}
	id.Nodes = nodes
	return id
}

// requestProof returns a Proof with hashed IDs, or nil for a server without CAIRN.IDENTIFY: Redis,
// a proxy, or release 1.0.0-rc.1.
func (c *Conn) requestProof(nonce string) (*Proof, error) {
	if c.noProof != nil {
		return nil, nil
	}
	v, err := c.Do("CAIRN.IDENTIFY", nonce)
	if err != nil {
		return nil, err
	}
	if v.Code() == "DENIED" || IsReply(v.Err(), "ERR max ") { // the server closes the connection
		return nil, v.Err()
	}
	fields := Fields(v.Text)
	if v.IsError() || fields["mode"] == "" {
		c.noProof = fmt.Errorf("its reply is %.100q", v.Text)
		return nil, nil
	}
	p := &Proof{AllIdentify: fields["all_identify"] == "true", NeedsLogin: fields["needs_login"] == "true"}
	if p.Standalone = fields["mode"] == "standalone"; !p.Standalone {
		p.ClusterID, p.Nodes = fields["cluster"], strings.Split(fields["nodes"], ",")
		p.Slots, _ = strconv.Atoi(fields["slots"])
		p.Alone = len(p.Nodes) == 1
	}
	return p, nil
}
