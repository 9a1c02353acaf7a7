package remote

import (
	"context"
	"iter"
	"net"
	"time"
)

const lookupTimeout = 2 * time.Second

// Expand yields the seeds, and then each current address of the host names that have several. A
// connection to such a name can keep reaching the same stale address. Names are resolved only if
// the caller gets that far.
func Expand(ctx context.Context, seeds []string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for _, seed := range seeds {
			if !yield(seed) {
				return
			}
		}
		for _, seed := range seeds {
			for _, addr := range alternatives(ctx, seed) {
				if !yield(addr) {
					return
				}
			}
		}
	}
}

func alternatives(ctx context.Context, seed string) (addrs []string) {
	host, port, err := net.SplitHostPort(seed)
	if err != nil || host == "localhost" { // its IPv4 and IPv6 addresses lead to the same node
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	// The attempt to connect to the name has already reported any error.
	if ips, _ := net.DefaultResolver.LookupHost(ctx, host); len(ips) > 1 {
		for _, ip := range ips {
			addrs = append(addrs, net.JoinHostPort(ip, port))
		}
	}
	return addrs
}
