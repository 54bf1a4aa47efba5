package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/memberlist"
)

// The shortcut is a fast path around memberlist. Most datagrams hold one frame, encrypted with the
// key in use. For each, memberlist would set up a cipher, make several copies and pass through two
// goroutines. The shortcut writes and reads the same bytes without that, and leaves all other
// datagrams to memberlist:
//
//	244 label length(1) label 1 nonce(12) sealed( 12 checksum(4) 8 frame ) tag(16)
const (
	labelMark, sealVersion = 244, 1
	checksumMark, userMark = 12, 8
	nonceBytes             = 12
	checkedAt              = 1 + crc32.Size
)

type shortcut struct {
	*sharedState
	head   []byte // the bytes before the nonce
	label  []byte
	names  *naming
	cipher atomic.Pointer[sealKey]

	mu  sync.Mutex // guards out
	out []byte
	in  []byte // belongs to the goroutine that reads the socket
}

func newShortcut(s *sharedState) *shortcut {
	label := []byte(s.cfg.Cluster)
	return &shortcut{sharedState: s, label: label, names: newNaming(s), head: slices.Concat([]byte{labelMark, byte(len(label))}, label, []byte{sealVersion})}
}

// aead returns the cipher of the key in use, or nil without encryption.
func (s *shortcut) aead() cipher.AEAD {
	key := s.keys.sending()
	if key == nil {
		return nil
	}
	l := s.cipher.Load()
	if l == nil || !bytes.Equal(l.from, key) {
		l = newCipher(key, key)
		s.cipher.Store(l)
	}
	return l.aead
}

// newCipher returns the AES-GCM cipher for key. The argument from is the gossip key from which key
// was derived. Both must have a valid length.
func newCipher(key, from []byte) *sealKey {
	block, _ := aes.NewCipher(key)
	aead, _ := cipher.NewGCM(block)
	return &sealKey{from: from, aead: aead}
}

// send is equivalent to memberlist's SendBestEffort.
func (s *shortcut) send(to *memberlist.Node, frame []byte) error {
	aead := s.aead()
	if aead == nil {
		return s.ml.Load().SendBestEffort(to, frame)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = s.seal(s.out[:0], aead, frame)
	if !metaIsOutdated(to.Meta) {
		nameDatagram(s.out, to.Name)
	}
	return s.sendDatagram(s.out, to)
}

func (s *shortcut) seal(b []byte, aead cipher.AEAD, frame []byte) []byte {
	b = append(append(b, s.head...), make([]byte, nonceBytes)...)
	sealedAt := len(b)
	b = slices.Grow(append(append(b, checksumMark, 0, 0, 0, 0, userMark), frame...), aead.Overhead())
	nonce, plain := b[len(s.head):sealedAt], b[sealedAt:]
	_, _ = rand.Read(nonce) // it never fails
	binary.BigEndian.PutUint32(plain[1:], crc32.ChecksumIEEE(plain[checkedAt:]))
	return aead.Seal(b[:sealedAt], nonce, plain, s.label)
}

// open decrypts an untrusted datagram and returns its frame, which is valid until the next call. It
// returns nil if the datagram must go to memberlist.
func (s *shortcut) open(b []byte) (frame []byte) {
	b, ours := bytes.CutPrefix(b, s.head)
	aead := s.aead()
	if !ours || aead == nil || len(b) < nonceBytes {
		return nil
	}
	plain, err := aead.Open(s.in[:0], b[:nonceBytes], b[nonceBytes:], s.label)
	if err != nil {
		return nil
	}
	// The checksum is not verified, because the authentication tag is a stronger check.
	s.in = plain
	if len(plain) <= checkedAt || plain[0] != checksumMark || plain[checkedAt] != userMark {
		return nil
	}
	return plain[checkedAt+1:]
}
