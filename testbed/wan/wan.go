//go:build linux

// Package wan is an emulated wide-area network on one machine: every host is a
// network namespace of its own whose only way out is a TUN device, and one
// switch in user space carries IP packets between the TUNs by a table of rules,
// one for each ordered pair of hosts. Programs in the hosts are real, with real
// TCP and UDP sockets over IPv4 and IPv6; only the wire is emulated.
//
// The switch delays, drops and blocks packets. The fate of a
// pair's k-th packet depends only on the seed, the pair, k and the rule, so counts are
// reproducible. Timing is real, and only as exact as the machine.
//
// Isolate must have put the process into namespaces of its own first, as the
// first thing in main or TestMain. They die with it, so nothing is left behind,
// also after kill -9. The switch is one more process of the same program, with
// real-time priority where that is allowed, so that neither a busy machine nor a
// busy caller makes packets late. New starts it, Close ends it.
//
// fate.go, core.go and nat.go do no I/O; wire.go connects them to the devices.
//
// Units: times are time.Duration,  lengths bytes of the IP packet,
// chances parts per million. Hosts are named by their position in Config.Hosts.
// All exported methods are safe for concurrent use.
package wan

import (
	"net/netip"
	"time"
)

// Rule is what one direction of one pair of hosts does to packets. The zero
// value is a perfect wire. No field may be negative.
type Rule struct {
	// Delay is how long a packet travels. Jitter changes it by up to +-Jitter,
	// uniformly; packets stay in order all the same.
	Delay, Jitter time.Duration
	// Loss is the chance that a packet is dropped, in ppm.
	Loss int64
	// Block cuts this direction, packets in flight included.
	Block bool
}

// Config says what network to build.
type Config struct {
	// Hosts are the names, for messages.
	Hosts []string
	// Seed of every chance.
	Seed uint64
	// NAT puts hosts behind address translation.
	NAT []NAT
}

// NAT hides a host behind a public IPv4 address. A mapped port appears as its public port.
// Any other gets one from 40000 on, and keeps it. Any sender can reach a public port that is
// in use. Only unfragmented TCP and UDP pass; IPv6 is not affected.
type NAT struct {
	Host int // position in Config.Hosts
	// Public is an IPv4 address outside 10.77.0.0/16, best one for documentation
	// such as 203.0.113.1.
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
	Public netip.Addr // of its NAT; not valid if it has none
	inside inside
}

// Stats counts packets since New. Once the switch is at rest, Received =
// Delivered + Lost + Blocked + Overflow + Unroutable +
// Malformed + Untranslated + Refused + InFlight.
type Stats struct {
	Received   int64 // read from the hosts
	Delivered  int64 // written to a host
	Lost       int64 // by Rule.Loss
	Blocked    int64 // by Rule.Block, on entry or in flight
	Overflow   int64 // because the switch was full
	Unroutable int64 // to an address that no host has
	Malformed  int64 // not an IP packet, or with a source that is not the host's
	// Untranslated packets did not pass a NAT: to a port without a mapping, to the
	// hidden address, fragments, and what is neither TCP nor UDP.
	Untranslated int64
	Refused      int64 // by the kernel of the receiving host
	Late         int64 // delivered more than 1 ms after its time
	LateMax      time.Duration
	InFlight     int64 // right now
	HostDrop     int64 // dropped by a host's kernel before the switch could read them
}
