package gossip

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"slices"
)

// Every bus connection starts, after the TLS handshake if there is one, with a handshake in which
// both sides prove that they know the shared secret without revealing it:
//
//	client → server: magic(8) version(1) kind(1) nonce(32)
//	server → client: nonce(32) HMAC-SHA256(secret, "server" hello nonce binding)
//	client → server:           HMAC-SHA256(secret, "client" hello nonce binding)
//
// binding is the TLS channel binding (tls.go), or empty without TLS. If there is a secret and no
// TLS, each direction is then encrypted with its own key (seal.go). The layout of the first ten
// bytes must never change.
//
// The server chooses the secret. So that it can choose one that both sides have, the client's nonce
// is an offer, with hints for the client's newest secrets and random bytes in unused positions:
//
//	salt(16) 4 × HMAC-SHA256(secret, "offer" salt)[:4]
//
// Hints prove nothing.
//
// Nodes of adjacent releases share a bus, so the version stays the same as long as an older node
// can respond: nodes reject connection kinds that they do not support, and messages only grow at
// the end. A hello with a later version is handled as this version.
const (
	magic         = "CAIRNBUS"
	busVersion    = 1
	nonceSize     = 32
	saltSize      = 16
	hintSize      = 4
	maxHints      = (nonceSize - saltSize) / hintSize
	helloSize     = len(magic) + 2 + nonceSize
	kindAt        = len(magic) + 1
	challengeSize = nonceSize + sha256.Size
)

// ErrHandshake means that the peer is not a member of this cluster's bus or does not know its
// secret.
var ErrHandshake = errors.New("cluster bus: handshake failed (check that both nodes have the same cluster-bus-secret and tls-cluster settings, and trust each other's certificates)")

// session is the state that both sides share after a handshake.
type session struct {
	key        *key
	transcript []byte
}

func newSession(k *key, hello, nonce, binding []byte) *session {
	return &session{k, slices.Concat(hello, nonce, binding)}
}

func (s *session) mac(label string) []byte {
	h := hmac.New(sha256.New, s.key.handshake)
	h.Write([]byte(label))
	h.Write(s.transcript)
	return h.Sum(nil)
}

// clientHandshake performs the client side of the handshake.
func clientHandshake(conn net.Conn, ring *keyring, binding []byte, kind Kind) (*session, error) {
	hello := make([]byte, 0, helloSize)
	hello = append(hello, magic...)
	hello = append(hello, busVersion, byte(kind))
	hello = append(hello, ring.offer()...)
	if _, err := conn.Write(hello); err != nil {
		return nil, err
	}
	challenge := make([]byte, challengeSize)
	if _, err := io.ReadFull(conn, challenge); err != nil {
		return nil, errors.Join(ErrHandshake, err)
	}
	for _, k := range ring.keys {
		if s := newSession(k, hello, challenge[:nonceSize], binding); hmac.Equal(challenge[nonceSize:], s.mac("server")) {
			_, err := conn.Write(s.mac("client"))
			return s, err
		}
	}
	return nil, ErrHandshake
}

// serverHandshake performs the server side of the handshake. It responds only to kinds that have a
// handler.
func serverHandshake(conn net.Conn, ring *keyring, binding []byte, served func(Kind) bool) (Kind, *session, error) {
	hello := make([]byte, helloSize)
	if _, err := io.ReadFull(conn, hello); err != nil {
		return 0, nil, err
	}
	kind := Kind(hello[kindAt])
	if !bytes.HasPrefix(hello, []byte(magic)) || hello[len(magic)] < busVersion || !served(kind) {
		return 0, nil, ErrHandshake
	}
	n := nonce()
	s := newSession(ring.choose(hello[kindAt+1:]), hello, n, binding)
	if _, err := conn.Write(append(n, s.mac("server")...)); err != nil {
		return 0, nil, err
	}
	proof := make([]byte, sha256.Size)
	if _, err := io.ReadFull(conn, proof); err != nil {
		return 0, nil, err
	}
	if !hmac.Equal(proof, s.mac("client")) {
		return 0, nil, ErrHandshake
	}
	return kind, s, nil
}

func (k *key) hint(offer []byte) []byte {
	return derive(k.handshake, "offer"+string(offer[:saltSize]))[:hintSize]
}

func (r *keyring) offer() []byte {
	offer := nonce()
	for i, k := range r.keys[:min(len(r.keys), maxHints)] {
		copy(offer[saltSize+i*hintSize:], k.hint(offer))
	}
	return offer
}

// choose returns the newest key in a client's offer, or the newest of all if none is offered.
func (r *keyring) choose(offer []byte) *key {
	for _, k := range r.keys {
		want := k.hint(offer)
		for hint := range slices.Chunk(offer[saltSize:], hintSize) {
			if hmac.Equal(hint, want) {
				return k
			}
		}
	}
	return r.keys[0]
}

func nonce() []byte {
	n := make([]byte, nonceSize)
	_, _ = rand.Read(n) // never fails (crypto/rand)
	return n
}
