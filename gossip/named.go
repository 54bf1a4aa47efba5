package gossip

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net"
	"time"

	"github.com/hashicorp/memberlist"
)

// memberlist sends to a dead member's address for up to a minute, and a node of another cluster with
// the same label and key may have that address by then. It would learn of the sender's cluster, and
// the two would merge. So traffic to a member carries a tag, the checksum of the member's name, and
// any other node drops it. Contacts to seeds have no tag, because a seed is only an address.
//
// A stream begins with namedMark and the tag. A datagram may already fill the MTU, so it must not
// grow. Its first byte becomes namedMark, and the tag is XORed into the next four, which the
// receiver knows in advance:
//
//	244 label length(1) label ...  ->  247 ( label length(1) label(3) ) XOR tag ...
//
// The tag guards against accidents, and is no authentication. An outdated member (see outdated.go) may be unable to
// read it, and gets none.
const (
	namedMark = 247
	nameBytes = crc32.Size
)

// naming decides which traffic gets a tag, and checks the tags that arrive.
type naming struct {
	*sharedState
	own  [nameBytes]byte
	head []byte // how a datagram of this cluster begins, up to the end of the tag or of a short label
}

func newNaming(s *sharedState) *naming {
	head := append([]byte{labelMark, byte(len(s.cfg.Cluster))}, s.cfg.Cluster...)
	return &naming{sharedState: s, own: tagOf(s.cfg.Name), head: head[:min(len(head), 1+nameBytes)]}
}

func tagOf(name string) (tag [nameBytes]byte) {
	binary.BigEndian.PutUint32(tag[:], crc32.ChecksumIEEE([]byte(name)))
	return tag
}

// applies reports whether the destination is a peer that accepts tags. n may be nil.
func (n *naming) applies(to memberlist.Address) bool {
	return n != nil && n.peers.acceptsTags(to)
}

func (t *peerTable) acceptsTags(a memberlist.Address) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.byName[a.Name]
	has := func(n *memberlist.Node) bool { return n != nil && !metaIsOutdated(n.Meta) && n.Address() == a.Addr }
	return p != nil && (has(p.node) || has(p.successor))
}

// nameDatagram puts the tag of the receiver into a datagram that begins with the label.
func nameDatagram(b []byte, receiver string) {
	b[0] = namedMark
	mask(b[1:], tagOf(receiver))
}

func mask(b []byte, tag [nameBytes]byte) {
	for i := range min(len(b), nameBytes) {
		b[i] ^= tag[i]
	}
}

// acceptDatagram removes the tag from an untrusted datagram, and reports whether it was this node's.
func (n *naming) acceptDatagram(b []byte) bool {
	b[0] = labelMark
	mask(b[1:], n.own)
	return n.count(bytes.HasPrefix(b, n.head))
}

// nameStream sends the tag of the receiver on a new connection.
func nameStream(c net.Conn, receiver string, timeout time.Duration) error {
	tag := tagOf(receiver)
	_ = c.SetWriteDeadline(time.Now().Add(timeout)) // memberlist sets its own deadlines later
	_, err := c.Write(append([]byte{namedMark}, tag[:]...))
	return err
}

// acceptStream reads the tag that follows namedMark, and reports whether it is this node's.
func (n *naming) acceptStream(c io.Reader) bool {
	var tag [nameBytes]byte
	_, err := io.ReadFull(c, tag[:])
	return err == nil && n.count(tag == n.own)
}

func (n *naming) count(ours bool) bool {
	if !ours {
		n.metrics.dropped.WithLabelValues(reasonReceiver).Inc()
	}
	return ours
}
