package gossip

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/binary"
	"io"
	"net"
)

// Without TLS, memberlist's messages travel in envelopes:
//
//	packet:         version(1) nonce(12) ciphertext(AES-256-GCM) tag(16)
//	stream message: type(1) length(4, big endian) packet, which authenticates type and length
//
// This is the format of memberlist's own encryption, and must not change.
// memberlist encrypts for all peers with the same key, and so cannot reach both a node that
// has only the old secret and one that has only the new one.
const (
	envelopeVersion  = 1
	envelopeOverhead = 1 + 12 + 16
	envelopeType     = 10
	envelopeHeader   = 1 + 4
	maxEnvelope      = 20 << 20 // memberlist's limit
)

func envelopeCipher(key []byte) cipher.AEAD {
	block, _ := aes.NewCipher(key)                 // cannot fail for a derived key
	aead, _ := cipher.NewGCMWithRandomNonce(block) // cannot fail for AES
	return aead
}

// wrap returns header followed by the envelope of message.
func (k *key) wrap(header, message []byte) []byte {
	b := append(make([]byte, 0, len(header)+envelopeOverhead+len(message)), header...)
	return k.gossip.Seal(append(b, envelopeVersion), nil, message, header)
}

// unwrap returns the message in an envelope, or nil if the key does not authenticate it.
func unwrap(header, envelope []byte, k *key) []byte {
	if len(envelope) < envelopeOverhead || envelope[0] != envelopeVersion {
		return nil
	}
	message, _ := k.gossip.Open(nil, nil, envelope[1:], header) // nil after an error
	return message
}

// envelopeConn is a stream of memberlist, which writes each message with one call.
type envelopeConn struct {
	net.Conn
	key     *key
	pending []byte // plaintext not yet read
}

func (c *envelopeConn) Write(message []byte) (int, error) {
	header := binary.BigEndian.AppendUint32([]byte{envelopeType}, uint32(envelopeOverhead+len(message)))
	if _, err := c.Conn.Write(c.key.wrap(header, message)); err != nil {
		return 0, err
	}
	return len(message), nil
}

func (c *envelopeConn) Read(p []byte) (n int, err error) {
	if len(c.pending) == 0 {
		c.pending, err = c.next()
	}
	n = copy(p, c.pending)
	c.pending = c.pending[n:]
	return n, err
}

func (c *envelopeConn) next() ([]byte, error) {
	header := make([]byte, envelopeHeader)
	if _, err := io.ReadFull(c.Conn, header); err != nil {
		return nil, err
	}
	size := binary.BigEndian.Uint32(header[1:])
	if header[0] != envelopeType || size > maxEnvelope {
		return nil, errSealed
	}
	envelope, err := io.ReadAll(io.LimitReader(c.Conn, int64(size)))
	if err != nil {
		return nil, err
	}
	if message := unwrap(header, envelope, c.key); len(message) > 0 {
		return message, nil
	}
	return nil, errSealed
}
