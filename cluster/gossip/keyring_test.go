package gossip

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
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
				delivered = delivered || to.openPacket(k.wrap(nil, []byte("x"))) != nil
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

func TestCorruptEnvelope(t *testing.T) {
	t.Parallel()
	k := newKeyring([]string{"a"}).keys[0]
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
