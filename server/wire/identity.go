package wire

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// Identity describes which cluster a server belongs to.
type Identity struct {
	Standalone bool
	// ClusterID is empty before the Raft group has formed, in a cluster that has only ever had one
	// node, on Redis, and if the user may not run CLUSTER INFO.
	ClusterID string
	Nodes     []string // the IDs of some or all nodes of the cluster
	Slots     int      // the number of assigned slots
	Alone     bool     // the node reports that it knows no other
}

// IdentityOf returns the identity of a cluster node, without Nodes, from the fields of CLUSTER
// INFO.
func IdentityOf(info map[string]string) Identity {
	slots, _ := strconv.Atoi(info["cluster_slots_assigned"])
	// Every release has this field, unlike its synonym cluster_id.
	return Identity{ClusterID: info["cluster_group_id"], Slots: slots, Alone: info["cluster_known_nodes"] == "1"}
}

// identify is for servers without CAIRN.IDENTIFY. It needs the permission for either CLUSTER INFO
// or CLUSTER SLOTS. It omits the nodes if the cluster's ID is known.
func (c *Conn) identify(known func(Identity) bool) (id Identity, err error) {
	infoErr := c.infoDenied
	if infoErr == nil {
		v, err := c.Do("CLUSTER", "INFO")
		if err != nil {
			return id, err
		}
		if infoErr = v.Err(); IsReply(infoErr, "NOPERM") {
			c.infoDenied = infoErr
		}
		id = IdentityOf(Fields(v.Text))
		if id.Standalone = v.clusterDisabled(); id.Standalone || known(id) {
			return id, nil
		}
	}
	v, err := c.Do("CLUSTER", "SLOTS")
	switch {
	case err != nil:
		return id, err
	case v.clusterDisabled():
		return Identity{Standalone: true}, nil
	case v.IsError() && infoErr != nil:
		return id, infoErr
	case v.IsError():
		id.Nodes, err = c.nodeIDs()
		return id, err
	}
	id.Slots = 0
	for _, entry := range v.Elems {
		if len(entry.Elems) < 3 {
			continue
		}
		id.Slots += int(entry.Elems[1].Int()-entry.Elems[0].Int()) + 1
		for _, node := range entry.Elems[2:] {
			if len(node.Elems) > 2 {
				id.Nodes = append(id.Nodes, node.Elems[2].Text)
			}
		}
	}
	return id, nil
}

// nodeIDs returns the IDs in CLUSTER NODES, or none if that is denied.
func (c *Conn) nodeIDs() (ids []string, err error) {
	v, err := c.Do("CLUSTER", "NODES")
	if err != nil || v.IsError() {
		return nil, err
	}
	for line := range strings.Lines(v.Text) {
		id, _, _ := strings.Cut(line, " ")
		ids = append(ids, id)
	}
	return ids, nil
}

func (v Value) clusterDisabled() bool {
	return v.Code() == "ERR" && strings.Contains(v.Text, "cluster support disabled")
}

// ExpectNode returns an error if the server is not the cluster node with the given ID. It cannot
// detect that if the user may not run CLUSTER MYID.
func (c *Conn) ExpectNode(id string) error {
	v, err := c.Do("CLUSTER", "MYID")
	switch {
	case v.Code() == "NOPERM", IsReply(v.Err(), "ERR unknown command"):
		return nil
	case err != nil || v.IsError():
		return cmp.Or(err, v.Err())
	case v.Text != id:
		return fmt.Errorf("the node at %s is %.40s, not %s", c.RemoteAddr(), v.Text, id)
	}
	return nil
}
