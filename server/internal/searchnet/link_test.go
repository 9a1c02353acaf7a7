package searchnet

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"reflect"
	"slices"
	"testing"

	"github.com/cairndb/cairn/cluster/slotmap"
	"github.com/cairndb/cairn/engine/keys"
	"github.com/cairndb/cairn/engine/search"
	"github.com/cairndb/cairn/engine/search/index"
	"github.com/cairndb/cairn/engine/search/source"
)

func linkPair(t *testing.T) (a, b *link) {
	t.Helper()
	left, right := net.Pipe()
	a, b = newLink(left), newLink(right)
	t.Cleanup(a.close)
	t.Cleanup(b.close)
	return a, b
}

func TestLinkCarriesRequests(t *testing.T) {
	a, b := linkPair(t)
	requests := []*request{
		// An empty selection differs from a nil one, which means NOCONTENT.
		{Op: opSearch, Slots: (*slotSet)(allSlots), Search: &search.Request{Limit: 10, Load: &source.Selection{}}},
		{Op: opCompare, Digest: &digest{}},
		{Op: opSearch, Slots: (*slotSet)(allSlots), Search: &search.Request{}},
	}
	go func() {
		for _, r := range requests {
			_ = a.send(r) // receive reports a failure
		}
	}()
	for _, want := range requests {
		got := &request{}
		if err := b.receive(got); err != nil || !reflect.DeepEqual(got, want) || !got.valid() {
			t.Fatalf("received %+v, %v; want %+v", got, err, want)
		}
	}
}

func TestLinkRejectsBadFrames(t *testing.T) {
	for size, want := range map[uint32]error{maxFrame + 1: errTooLarge, tooLarge: errTooLarge, maxFrame: io.ErrUnexpectedEOF} {
		a, b := linkPair(t)
		go func() {
			_, _ = a.conn.Write(binary.BigEndian.AppendUint32(nil, size))
			a.close()
		}()
		if err := b.receive(&request{}); !errors.Is(err, want) || cap(b.body) > maxReusedFrame {
			t.Errorf("a header of %d gives %v and allocates %d bytes; want %v", size, err, cap(b.body), want)
		}
	}
}

func TestSlotSetEncoding(t *testing.T) {
	for _, want := range []*slotmap.Set{{}, allSlots, filter(allSlots, func(slot uint16) bool { return slot%7 == 0 || slot > 9000 })} {
		b, _ := (*slotSet)(want).GobEncode()
		var got slotSet
		if err := got.GobDecode(b); err != nil || *got.set() != *want {
			t.Errorf("%x decodes to another set: %v", b, err)
		}
		for _, bad := range [][]byte{b[:len(b)-1], b[slotRunBytes:], slices.Concat(b, b)} {
			if got.GobDecode(bad) == nil {
				t.Errorf("%x is accepted", bad)
			}
		}
	}
}

func TestRemoteErrorsKeepTheirIdentity(t *testing.T) {
	for _, sentinel := range sentinels {
		wrapped := fmt.Errorf("context: %w", sentinel)
		if e := newRemoteError(wrapped); !errors.Is(e, sentinel) || e.Error() != wrapped.Error() {
			t.Errorf("%v arrives as %+v", wrapped, e)
		}
	}
	if err := (&remoteError{Sentinel: len(sentinels) + 1}).Unwrap(); err != nil {
		t.Errorf("an unknown sentinel from a newer release was decoded as %v", err)
	}
}

func TestSlotsOfPrefixes(t *testing.T) {
	for _, prefixes := range [][]string{nil, {""}, {"doc:"}, {"{a"}, {"{}{a}"}, {"}{a"}, {"{a}", "b"}} {
		if *slotsOfPrefixes(prefixes) != *allSlots {
			t.Errorf("%q does not cover all slots", prefixes)
		}
	}
	got := slotList(slotsOfPrefixes([]string{"{a}:x", "y:{a}{b}"}))
	if want := []uint16{keys.Slot([]byte("a"))}; !slices.Equal(got, want) {
		t.Errorf("got the slots %v, want %v", got, want)
	}
}

func TestCatalogComparison(t *testing.T) {
	entry := func(db int, name string, counter uint64) index.Entry {
		return index.Entry{DB: db, Name: name, Version: index.Version{Counter: counter}}
	}
	ours := []index.Entry{entry(0, "same", 1), entry(0, "newer", 3), entry(0, "older", 1), entry(1, "same", 1)}
	theirs := []index.Entry{entry(0, "older", 2), entry(0, "newer", 2), entry(0, "same", 1)}
	if got, want := newer(ours, theirs), []index.Entry{ours[1], ours[3]}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	reversed := slices.Clone(ours)
	slices.Reverse(reversed)
	if *digestOf(ours) != *digestOf(reversed) || *digestOf(ours[:3]) == *digestOf(theirs) {
		t.Error("the digest must depend on the versions, but not on the order")
	}
}
