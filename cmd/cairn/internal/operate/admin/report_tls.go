package admin

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// certificateReport describes the certificate that expires first.
type certificateReport struct {
	Address string  `json:"address"`
	Kind    string  `json:"kind"` // server, client or ca
	Days    float64 `json:"expires_in_days"`

	left time.Duration
}

func (c *certificateReport) String() string {
	name := strings.Replace(c.Kind, "ca", "CA", 1) + " certificate"
	switch {
	case c.left == 0:
		return name + " has expired"
	case c.left < 48*time.Hour:
		return fmt.Sprintf("%s expires in %s", name, ageOf(c.left.Milliseconds()))
	}
	return fmt.Sprintf("%s expires in %d days", name, int(c.Days))
}

// firstExpiry returns the node's certificate that expires first, or nil if it reports none.
func (answer *NodeState) firstExpiry() (first *certificateReport) {
	for _, kind := range []string{"server", "client", "ca"} {
		seconds := answer.number("tls_" + kind + "_cert_expires_in_seconds")
		left := time.Duration(min(seconds, math.MaxInt64/int64(time.Second))) * time.Second
		if seconds >= 0 && (first == nil || left < first.left) {
			first = &certificateReport{Address: answer.Addr, Kind: kind, Days: math.Floor(left.Hours()/24*100) / 100, left: left}
		}
	}
	return first
}

// checkCertificates warns of certificates that are due for renewal or cannot be reloaded.
func (a *assessment) checkCertificates() {
	for _, n := range sortedByAddress(a.answers) {
		if why := n.fields["tls_reload_error"]; why != "" {
			a.warnTentatively("certificates of "+n.Addr, -1, "%s: failed to reload the TLS certificates: %s", n.Addr, why)
			a.suggest("Correct the files. The node uses the previous certificates until then, but would not start.", "")
		}
		c := n.firstExpiry()
		if c == nil {
			continue
		}
		if a.Certificate == nil || c.left < a.Certificate.left {
			a.Certificate = c
		}
		if n.fields["tls_cert_renewal_due"] == "1" {
			a.warn("%s: the %s", n.Addr, c)
			a.suggest("Write the renewed files over the old ones, and check that the node has reloaded them:", "redis-cli -u redis://%s info tls", n.Addr)
		}
	}
}
