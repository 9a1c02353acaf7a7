package gossip

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"sync"
)

// key holds the keys that are derived from one value of cluster-bus-secret.
type key struct {
	handshake []byte
	gossip    cipher.AEAD // see envelope.go
}

// derive derives a key for a specific purpose from the secret.
func derive(secret []byte, use string) []byte {
	h := hmac.New(sha256.New, secret)
	h.Write([]byte(use))
	return h.Sum(nil)
}

// keyring holds the keys that a node accepts. Two nodes can communicate if they have any key in
// common, so they can learn a new secret in any order.
type keyring struct {
	keys []*key // newest first
	// upToDate holds the addresses of the peers that used the newest key when last dialed.
	upToDate sync.Map
}

func newKeyring(history []string) *keyring {
	r := new(keyring)
	for _, s := range history {
		r.keys = append(r.keys, &key{derive([]byte(s), "cairn bus 1"), envelopeCipher(derive([]byte(s), "cairn gossip 1"))})
	}
	return r
}

// SetSecrets replaces the secrets of a bus that was opened with one. history must hold one to four
// non-empty secrets, newest first. Open connections are not affected.
func (b *Bus) SetSecrets(history []string) { b.keyring.Store(newKeyring(history)) }

// noteHandshake records the key that the peer at addr chose.
func (r *keyring) noteHandshake(addr string, k *key) {
	if len(r.keys) > 1 && k == r.keys[0] {
		r.upToDate.Store(addr, true)
	} else {
		r.upToDate.Delete(addr)
	}
}

// packetKeys returns the keys with each of which a packet to addr is sent. Packets have no
// handshake, and memberlist tolerates duplicates. If a peer loses the newest key, memberlist's
// fallback probe dials it, which corrects upToDate.
func (r *keyring) packetKeys(addr string) []*key {
	if _, ok := r.upToDate.Load(addr); ok {
		return r.keys[:1]
	}
	return r.keys
}
