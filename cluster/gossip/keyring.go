package gossip

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"sync"
)

// OpenKey is the secret of a bus that has none. Connections that use it are not encrypted.
const OpenKey = ""

// key holds the keys that are derived from one secret.
type key struct {
	open      bool // the secret is OpenKey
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
		r.keys = append(r.keys, &key{s == OpenKey, derive([]byte(s), "cairn bus 1"), envelopeCipher(derive([]byte(s), "cairn gossip 1"))})
	}
	return r
}

// SetSecrets replaces the secrets. history must hold at least one, newest first. Established
// connections are not affected.
func (b *Bus) SetSecrets(history []string) { b.keyring.Store(newKeyring(history)) }

// RejectOpenKey makes the bus drop incoming connections and packets under OpenKey whenever reject
// returns true. It must not block. This node can still dial with that key.
func (b *Bus) RejectOpenKey(reject func() bool) { b.noOpenKey.Store(&reject) }

func (b *Bus) accepts(k *key) bool {
	reject := b.noOpenKey.Load()
	return !k.open || reject == nil || !(*reject)()
}

// openPacket returns the message in a packet, or nil if no accepted key authenticates it.
func (b *Bus) openPacket(packet []byte) []byte {
	for _, k := range b.keyring.Load().keys {
		if message := unwrap(nil, packet, k); message != nil && b.accepts(k) {
			return message
		}
	}
	return nil
}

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
