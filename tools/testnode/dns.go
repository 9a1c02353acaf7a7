package testnode

import (
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
)

// DNSServer is a DNS server whose records are set by a test.
type DNSServer struct {
	// Addr is the server's UDP address.
	Addr  string
	mu    sync.Mutex
	addrs map[string][]netip.Addr
}

// NewDNSServer starts a DNS server with no records and stops it when the test ends.
func NewDNSServer(t testing.TB) *DNSServer {
	t.Helper()
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &DNSServer{Addr: conn.LocalAddr().String(), addrs: make(map[string][]netip.Addr)}
	started := make(chan struct{})
	server := &dns.Server{PacketConn: conn, Handler: n, NotifyStartedFunc: func() { close(started) }}
	ended := make(chan error, 1)
	go func() { ended <- server.ActivateAndServe() }()
	<-started
	t.Cleanup(func() {
		if err := server.Shutdown(); err != nil {
			t.Error(err)
		}
		<-ended //nolint:errcheck // the server was shut down
	})
	return n
}

// Set replaces the addresses of name. A name without addresses does not exist.
func (n *DNSServer) Set(name string, addrs ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addrs[name] = nil
	for _, a := range addrs {
		n.addrs[name] = append(n.addrs[name], netip.MustParseAddr(a))
	}
}

// ServeDNS implements dns.Handler.
func (n *DNSServer) ServeDNS(w dns.ResponseWriter, question *dns.Msg) {
	answer := new(dns.Msg).SetReply(question)
	q := question.Question[0]
	n.mu.Lock()
	addrs := n.addrs[strings.TrimSuffix(strings.ToLower(q.Name), ".")]
	n.mu.Unlock()
	if len(addrs) == 0 {
		answer.Rcode = dns.RcodeNameError
	}
	for _, a := range addrs {
		head := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
		switch {
		case a.Is4() && q.Qtype == dns.TypeA:
			answer.Answer = append(answer.Answer, &dns.A{Hdr: head, A: a.AsSlice()})
		case a.Is6() && q.Qtype == dns.TypeAAAA:
			answer.Answer = append(answer.Answer, &dns.AAAA{Hdr: head, AAAA: a.AsSlice()})
		}
	}
	_ = w.WriteMsg(answer)
}
