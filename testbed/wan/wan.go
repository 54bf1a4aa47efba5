//go:build linux

// Package wan emulates a wide-area network on one machine. Every host is a network namespace whose
// only way out is a TUN device. One user-space switch carries IP packets between the devices
// according to a table of rules, one for each ordered pair of hosts. Programs in the hosts use real
// TCP and UDP sockets over IPv4 and IPv6; only the links are emulated.
//
// Its API may change at any time.
//
// The switch delays, drops and blocks packets. The fate of a pair's k-th packet depends only on the
// seed, the pair, k and the rule, so counts are reproducible. Timing is real, and only as exact as
// the machine.
//
// The program must call Isolate first, in main or TestMain, to enter its own namespaces. The
// namespaces are destroyed with the process, so nothing is left behind, even after kill -9. The
// switch is one more process of the same program, with real-time priority where that is allowed, so
// that neither a busy machine nor a busy caller delays packets. New starts the switch, and Close
// stops it.
//
// A [LAN] connects the same kind of hosts without the switch, for tests with more hosts than the switch has time for.
//
// fate.go, core.go and nat.go do no I/O; wire.go connects them to the devices.
//
// Units: times are time.Duration, lengths are bytes of the IP packet, and probabilities are parts
// per million. Hosts are identified by their index in Config.Hosts. All exported methods are safe
// for concurrent use.
package wan

import (
	"net/netip"
	"time"
)

// Rule describes the delay, loss and blocking of one direction between two hosts. The zero value is
// a perfect link. No field may be negative.
type Rule struct {
	// Delay is how long a packet travels. Jitter changes it by up to +-Jitter, uniformly, but never
	// reorders packets.
	Delay, Jitter time.Duration
	// Loss is the probability that a packet is dropped, in parts per million.
	Loss int64
	// Block cuts this direction, packets in flight included.
	Block bool
}

// Config says what network to build.
type Config struct {
	// Hosts has one name per host. The names appear only in messages.
	Hosts []string
	// Seed determines all random loss and jitter.
	Seed uint64
	// NAT puts hosts behind address translation.
	NAT []NAT
}

// NAT hides a host behind a public IPv4 address. A port listed in Ports appears as its public port.
// Any other port gets a permanent public port from 40000 upward. Any sender can reach a public port
// that is in use. Only unfragmented TCP and UDP pass; IPv6 is not affected.
type NAT struct {
	Host int // position in Config.Hosts
	// Public is an IPv4 address outside 10.77.0.0/16, preferably from a documentation range, such
	// as 203.0.113.1.
	Public netip.Addr
	Ports  []Port
}

// Port maps a public port to a port of the host, for TCP and UDP both.
type Port struct {
	Public, Inside uint16
}

// Host is one host of a network: its name and its addresses.
type Host struct {
	Name   string
	V4, V6 netip.Addr
	Public netip.Addr // the NAT's public address; the zero value if the host has no NAT
	inside inside
}

// Stats counts packets since New. Once the switch is at rest, Received =
// Delivered + Lost + Blocked + Overflow + Unroutable +
// Malformed + Untranslated + Refused + InFlight.
type Stats struct {
	Received   int64 // read from the hosts
	Delivered  int64 // written to a host
	Lost       int64 // dropped by Rule.Loss
	Blocked    int64 // dropped by Rule.Block, on entry or in flight
	Overflow   int64 // dropped because the switch was full
	Unroutable int64 // sent to an address that no host has
	Malformed  int64 // not an IP packet, or with a source that is not the host's
	// Untranslated counts the packets that a NAT dropped: those to an unmapped port or to the
	// private address, fragments, and protocols other than TCP and UDP.
	Untranslated int64
	Refused      int64 // rejected by the kernel of the receiving host
	Late         int64 // delivered more than 1 ms after they were due
	LateMax      time.Duration
	InFlight     int64 // currently queued in the switch
	HostDrop     int64 // dropped by a host's kernel before the switch could read them
}
