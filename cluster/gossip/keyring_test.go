package gossip

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/tools/poll"
)

// TestSecretsInCommon checks streams and packets between all pairs of histories. Each letter is a
// secret.
func TestSecretsInCommon(t *testing.T) {
	t.Parallel()
	from, to := listen(t, "a"), listen(t, "a")
	to.Handle(KindGossip, echo)
	histories := []string{"a", "ba", "b", "ab", "dcba", "ed"}
	for _, ours := range histories {
		from.SetSecrets(strings.Split(ours, ""))
		for _, theirs := range histories {
			to.SetSecrets(strings.Split(theirs, ""))
			conn, err := from.Dial(t.Context(), addr(to), KindGossip)
			if err == nil {
				fmt.Fprint(conn, "x")
				_, err = conn.Read(make([]byte, 1))
				conn.Close()
			}
			delivered := false
			for _, k := range from.keyring.Load().packetKeys(addr(to)) {
				delivered = delivered || unwrap(nil, k.wrap(nil, []byte("x")), to.keyring.Load().keys...) != nil
			}
			if want := strings.ContainsAny(ours, theirs); (err == nil) != want || delivered != want {
				t.Errorf("%s to %s: stream error %v, packet delivered %t", ours, theirs, err, delivered)
			}
			if n := len(from.keyring.Load().packetKeys(addr(to))); ours[0] == theirs[0] && n != 1 {
				t.Errorf("%s to %s: each packet is sent %d times", ours, theirs, n)
			}
		}
	}
}

func TestClientWithoutOffer(t *testing.T) {
	t.Parallel()
	if r := newKeyring([]string{"b", "a"}, "a"); r.choose(make([]byte, nonceSize)) != r.keys[1] {
		t.Error("a node of an earlier release did not get the original secret")
	}
}

// TestEnvelopesMatchMemberlist communicates with a memberlist that does its own encryption, as in
// earlier releases.
func TestEnvelopesMatchMemberlist(t *testing.T) {
	t.Parallel()
	create := func(c *memberlist.Config) *memberlist.Memberlist {
		c.LogOutput, c.ProbeInterval = io.Discard, time.Hour
		list, err := memberlist.Create(c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = list.Shutdown() })
		return list
	}
	c := memberlist.DefaultLocalConfig()
	c.Name, c.BindAddr, c.BindPort, c.SecretKey = "old", "127.0.0.1", 0, derive([]byte("a"), "cairn gossip 1")
	old := create(c).LocalNode().Address()

	bus := listen(t, "a")
	bus.SetSecrets([]string{"b", "a"})
	c = memberlist.DefaultLocalConfig()
	c.Name, c.Transport = "new", directTransport{newTransport("", bus, func(slotmap.NodeID) (string, bool) { return old, true })}
	list := create(c)
	poll.Succeeds(t, 20*time.Second, func() error {
		_, err := list.Ping("old", &net.UDPAddr{})
		if err == nil {
			_, err = list.Join([]string{old})
		}
		return err
	})
}

// directTransport uses real addresses, and omits the handshake of the bus.
type directTransport struct{ *transport }

func (d directTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IP{127, 0, 0, 1}, d.bus.Port(), nil
}

func (d directTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", a.Addr, timeout)
	return &envelopeConn{Conn: conn, key: d.bus.keyring.Load().original}, err
}

func TestCorruptEnvelope(t *testing.T) {
	t.Parallel()
	k := newKeyring([]string{"a"}, "a").original
	valid := k.wrap([]byte{envelopeType, 0, 0, 0, envelopeOverhead + 1}, []byte("x"))
	readable := func(b []byte) bool {
		_, err := (&envelopeConn{Conn: &pipe{Buffer: *bytes.NewBuffer(b)}, key: k}).Read(make([]byte, 1))
		return err == nil
	}
	if !readable(valid) {
		t.Fatal("a valid message was rejected")
	}
	for i := range valid {
		changed := bytes.Clone(valid)
		if changed[i]++; readable(changed) || readable(valid[:i]) {
			t.Errorf("a message that was changed or cut at byte %d was accepted", i)
		}
	}
}
