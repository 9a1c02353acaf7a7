package remote

import "errors"

// ProxyField is the field of INFO replication that identifies cairn proxy.
const ProxyField = "cairn_proxy"

// RequireNode returns an error if the fields of INFO replication come from a proxy, which would
// pass for a healthy standalone node.
func RequireNode(info map[string]string) error {
	if info[ProxyField] != "" {
		return errors.New("this is a cairn proxy: use the address of a node")
	}
	return nil
}
