package wire

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// identifying returns a connection to a server that replies with proof, or to Redis if that is nil.
func identifying(t *testing.T, proof *Proof) *Conn {
	t.Helper()
	return scripted(t, func(command []string) string {
		if command[0] != "CAIRN.IDENTIFY" {
			t.Errorf("unexpected request %q", command)
		}
		if proof == nil {
			return "-ERR unknown command"
		}
		text := proof.Encode(command[1])
		return fmt.Sprintf("$%d\r\n%s", len(text), text)
	})
}

func TestVerify(t *testing.T) {
	t.Parallel()
	node := func(cluster, nodes string, slots int, all bool) *Proof {
		return &Proof{ClusterID: cluster, Nodes: strings.Split(nodes, ""), Slots: slots, AllIdentify: all}
	}
	ours, mixed, single := node("1", "ab", slotCount, true), node("1", "ab", slotCount, false), node("", "a", slotCount, true)
	for name, c := range map[string]struct {
		seen []*Proof
		next *Proof
		want error
	}{
		"member":               {[]*Proof{ours}, node("1", "cd", slotCount, true), nil},
		"other cluster":        {[]*Proof{mixed}, node("2", "ab", slotCount, true), ErrOtherCluster},
		"empty node":           {[]*Proof{ours}, node("", "c", 0, true), ErrNoCluster},
		"soft reset":           {[]*Proof{ours}, node("", "b", 0, true), nil},
		"standalone server":    {[]*Proof{ours}, &Proof{Standalone: true}, ErrOtherCluster},
		"other single node":    {[]*Proof{single}, node("", "b", slotCount, true), ErrOtherCluster},
		"single node grows":    {[]*Proof{single}, node("1", "ba", slotCount, true), nil},
		"no proof":             {[]*Proof{ours}, nil, ErrOtherCluster},
		"older members":        {[]*Proof{mixed}, nil, nil},
		"upgrade has finished": {[]*Proof{mixed, ours}, nil, ErrOtherCluster},
		"downgrade":            {[]*Proof{ours, mixed}, nil, nil},
		"rejected login":       {[]*Proof{{Standalone: true, NeedsLogin: true}, ours}, ours, nil},
	} {
		var p Pin
		for _, proof := range c.seen {
			if err := p.Check(identifying(t, proof)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		if err := p.Verify(t.Context(), identifying(t, c.next)); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestProofHidesIDs(t *testing.T) {
	t.Parallel()
	p := Proof{ClusterID: "our-id", Nodes: []string{"own-id"}}
	if text := p.Encode("a"); strings.Contains(text, "-id") || text == p.Encode("b") {
		t.Errorf("got %q", text)
	}
}

func TestVerifyAndCheckShareOneRoundTrip(t *testing.T) {
	t.Parallel()
	proof, requests := Proof{ClusterID: "1", Nodes: []string{"a", "b"}}, 0
	p, c := PinTo(proof), scripted(t, func(command []string) string {
		requests++
		text := proof.Encode(command[1])
		return fmt.Sprintf("$%d\r\n%s", len(text), text)
	})
	if err := errors.Join(p.Verify(t.Context(), c), p.Check(c)); err != nil || requests != 1 {
		t.Errorf("got %v after %d requests", err, requests)
	}
}
