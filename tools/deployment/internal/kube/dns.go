//go:build deployment && linux

package kube

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
)

const serviceDomain = ".svc.cluster.local"

func (c *Cluster) serveDNS() error {
	addr := net.JoinHostPort(HostIP, "53")
	conn, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	go func() {
		c.log.Print("DNS server stopped: ", dns.ActivateAndServe(nil, conn, dns.HandlerFunc(c.answer)))
	}()
	net.DefaultResolver.PreferGo = true
	net.DefaultResolver.Dial = func(context.Context, string, string) (net.Conn, error) { return net.Dial("udp", addr) }
	return nil
}

func (c *Cluster) answer(w dns.ResponseWriter, query *dns.Msg) {
	reply, question := new(dns.Msg).SetReply(query), query.Question[0]
	reply.Authoritative, reply.Compress = true, true
	ips := c.resolveCached(strings.ToLower(question.Name))
	if len(ips) == 0 {
		reply.Rcode = dns.RcodeNameError
	}
	if question.Qtype == dns.TypeA {
		header := dns.RR_Header{Name: question.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
		for _, ip := range ips {
			reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: net.ParseIP(ip)})
		}
	}
	_ = w.WriteMsg(reply) // the client retries
}

// dnsCacheTime is how long CoreDNS keeps an answer in the default configuration of kubeadm.
const dnsCacheTime = 30 * time.Second

type dnsAnswer struct {
	ips  []string
	time time.Time
}

// resolveCached repeats recent answers, including negative ones.
func (c *Cluster) resolveCached(name string) []string {
	if cached, ok := c.dnsCache.Load(name); ok && time.Since(cached.(dnsAnswer).time) < dnsCacheTime {
		return cached.(dnsAnswer).ips
	}
	ips := c.resolve(name)
	c.dnsCache.Store(name, dnsAnswer{ips, time.Now()})
	return ips
}

// resolve returns the addresses of [HOSTNAME.]SERVICE.NAMESPACE.svc.cluster.local.
func (c *Cluster) resolve(name string) (ips []string) {
	name, ok := strings.CutSuffix(name, serviceDomain+".")
	labels := strings.Split(name, ".")
	if !ok || len(labels) < 2 {
		return nil
	}
	slices.Reverse(labels)
	hostname := strings.Join(labels[2:], ".")
	s, ok := c.services.get(labels[0], labels[1])
	if !ok {
		return nil
	}
	if hostname == "" && !s.headless() {
		return []string{s.Spec.ClusterIP}
	}
	for _, e := range c.endpoints(s) {
		if hostname == "" || hostname == e.hostname {
			ips = append(ips, e.ip)
		}
	}
	return ips
}
