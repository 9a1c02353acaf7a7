//go:build deployment && linux

package kube

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"strings"
)

const (
	// HostIP is the address at which pods reach the API server, DNS and the servers of a test.
	HostIP = "10.244.0.1"

	serviceRange = "10.96.0.0/16"
	apiServiceIP = "10.96.0.1"
)

func runIP(commands ...string) error {
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join(commands, "\n") + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("ip %q: %w: %s", commands, err, out)
	}
	return nil
}

// macFor ties a MAC address to an IP address, so that ARP entries stay valid if the latter moves.
func macFor(ip netip.Addr) string {
	return net.HardwareAddr(append([]byte{0x0a, 0x58}, ip.AsSlice()...)).String()
}

func createBridge() error {
	return runIP(
		"link set lo up",
		"link add cni0 up address "+macFor(netip.MustParseAddr(HostIP))+" type bridge",
		"address add "+HostIP+"/16 dev cni0",
		"route add local "+serviceRange+" dev lo") // lets syncServices listen on any cluster IP
}

// A sandbox is the network namespace of a pod. Its link to the bridge has the same name.
type sandbox struct {
	name string
	ip   netip.Addr
}

func (c *Cluster) newSandbox(ip netip.Addr) sandbox {
	return sandbox{fmt.Sprint("pod", c.serial.Add(1)), ip}
}

func (s sandbox) path() string { return "/run/netns/" + s.name }

func (s sandbox) create() error {
	err := runIP(
		"netns add "+s.name,
		fmt.Sprintf("link add %s up master cni0 type veth peer name eth0 address %s netns %[1]s", s.name, macFor(s.ip)))
	if err != nil {
		return err
	}
	return inNamespaces(func() error {
		return runIP("link set lo up", "link set eth0 up", fmt.Sprintf("address add %s/16 dev eth0", s.ip), "route add default via "+HostIP)
	}, s.path())
}

func (s sandbox) disconnect() error { return runIP("link set " + s.name + " down") }

func (s sandbox) remove() error { return runIP("link delete "+s.name, "netns delete "+s.name) }
