//go:build linux

package wan

import "encoding/binary"

const (
	protocolTCP = 6
	protocolUDP = 17
	// dynamicFirst is the first public port that the NAT assigns to ports without a configured
	// mapping.
	dynamicFirst = 40_000
)

// nat performs the address translation for all hosts behind NAT. Mapping and filtering are
// endpoint-independent (RFC 4787, sections 4.1 and 5): any host can send to a socket's public port.
// It handles only TCP and UDP over IPv4. Fragments and other protocols, including ICMP, are dropped
// because they have no port. IPv6 is not translated.
type nat struct {
	hosts    map[int]*translation
	byPublic map[[4]byte]int // host index for each public address
}

// translation holds the port mappings of one host behind NAT.
type translation struct {
	public [4]byte
	out    map[endpoint]uint16 // from a port of the host to its public port
	in     map[endpoint]uint16 // from a public port to the host's port
	next   uint16              // dynamic port to try
}

type endpoint struct {
	protocol byte
	port     uint16
}

func newNAT(configs []NAT) *nat {
	n := &nat{hosts: map[int]*translation{}, byPublic: map[[4]byte]int{}}
	for _, c := range configs {
		t := &translation{public: c.Public.As4(), next: dynamicFirst, out: map[endpoint]uint16{}, in: map[endpoint]uint16{}}
		for _, p := range c.Ports {
			t.add(protocolTCP, p)
			t.add(protocolUDP, p)
		}
		n.hosts[c.Host] = t
		n.byPublic[t.public] = c.Host
	}
	return n
}

func (t *translation) add(protocol byte, p Port) {
	t.out[endpoint{protocol, p.Inside}] = p.Public
	t.in[endpoint{protocol, p.Public}] = p.Inside
}

// outgoing returns the public port for a port of the host, and chooses one if there is none.
// There are as many public ports as the host has ports, so one is always free.
func (t *translation) outgoing(protocol byte, inside uint16) uint16 {
	for t.out[endpoint{protocol, inside}] == 0 {
		if t.next != 0 && t.in[endpoint{protocol, t.next}] == 0 {
			t.add(protocol, Port{Public: t.next, Inside: inside})
		}
		t.next++
	}
	return t.out[endpoint{protocol, inside}]
}

// translate rewrites a well-formed packet from host and returns its destination, or noHost for an
// unknown address. It returns false if the packet is dropped.
func (n *nat) translate(host int, packet []byte) (dst int, ok bool) {
	if packet[0]>>4 != 4 {
		return host6(packet[24:40]), true
	}
	to := [4]byte(packet[16:20])
	inside, public := n.byPublic[to]
	if public {
		dst = inside
	} else {
		dst = host4(to[:])
		if n.hosts[dst] != nil {
			return noHost, false // the private address of a host behind NAT is unreachable
		}
	}
	from := n.hosts[host]
	if from == nil && !public {
		return dst, true
	}
	s, ok := segmentOf(packet)
	if !ok {
		return noHost, false
	}
	if public {
		port, mapped := n.hosts[dst].in[endpoint{s.protocol, s.port(2)}]
		if !mapped {
			return noHost, false
		}
		s.rewrite(16, address4(dst).As4(), 2, port)
	}
	if from != nil {
		s.rewrite(12, from.public, 0, from.outgoing(s.protocol, s.port(0)))
	}
	return dst, true
}

// segment is a TCP segment or UDP datagram in its IPv4 packet.
type segment struct {
	protocol byte
	ip, data []byte // the entire IP packet; the segment, starting with its ports
	checksum []byte // the segment's checksum field
}

// segmentOf finds the TCP or UDP segment in a well-formed IPv4 packet. It returns false for other
// protocols, fragments and truncated headers.
func segmentOf(packet []byte) (segment, bool) {
	s := segment{protocol: packet[9], ip: packet, data: packet[int(packet[0]&15)*4:]}
	if binary.BigEndian.Uint16(packet[6:])&0x3fff != 0 { // more fragments, or an offset
		return segment{}, false
	}
	switch {
	case s.protocol == protocolTCP && len(s.data) >= 20:
		s.checksum = s.data[16:18]
	case s.protocol == protocolUDP && len(s.data) >= 8:
		s.checksum = s.data[6:8]
	default:
		return segment{}, false
	}
	return s, true
}

func (s *segment) port(at int) uint16 { return binary.BigEndian.Uint16(s.data[at:]) }

// rewrite replaces an address and a port, and updates both checksums.
func (s *segment) rewrite(addressAt int, address [4]byte, portAt int, port uint16) {
	old, header := s.ip[addressAt:addressAt+4], s.ip[10:12]
	sum := ^binary.BigEndian.Uint16(s.checksum)
	headerSum := ^binary.BigEndian.Uint16(header)
	for i := 0; i < 4; i += 2 {
		was, is := binary.BigEndian.Uint16(old[i:]), binary.BigEndian.Uint16(address[i:])
		headerSum, sum = adjustSum(headerSum, was, is), adjustSum(sum, was, is)
	}
	sum = adjustSum(sum, s.port(portAt), port)
	copy(old, address[:])
	binary.BigEndian.PutUint16(s.data[portAt:], port)
	binary.BigEndian.PutUint16(header, ^headerSum)
	if s.protocol == protocolUDP {
		if binary.BigEndian.Uint16(s.checksum) == 0 {
			return // a UDP checksum of 0 means that the sender computed none
		}
		if sum == 0xffff {
			sum = 0 // UDP transmits a computed checksum of 0 as 0xffff
		}
	}
	binary.BigEndian.PutUint16(s.checksum, ^sum)
}

// adjustSum updates a one's complement sum after one word changes from was to is. Source: RFC 1624,
// eqn. 3.
func adjustSum(sum, was, is uint16) uint16 {
	t := uint32(sum) + uint32(^was) + uint32(is)
	t = t&0xffff + t>>16
	return uint16(t&0xffff + t>>16)
}
