package gossip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"

	"github.com/subak-io/subak/gossip/wire"
)

const (
	// MaxPacket is the longest packet that Publish, SendTo and SendExpress accept, in bytes. See
	// Overhead for the longest that goes in a datagram.
	MaxPacket = 1200
	// MaxLong is the longest packet that can go by stream, in bytes (SendReliable).
	MaxLong = wire.MaxLong
	// MaxState is the longest state blob for push/pull, in bytes. memberlist
	// silently loses state over 20 MiB; this is far below.
	MaxState = wire.MaxStateSent
	// MaxName bounds the length of node and cluster names, in bytes, since both are part of
	// most datagrams.
	MaxName = 64

	defaultQueueLen = 1024
	maxQueueLen     = 1 << 16
	defaultRejoin   = 7500 * time.Millisecond
	minRejoin       = 100 * time.Millisecond
	maxRejoin       = time.Minute
	keyBytes        = 32
	maxKeys         = 16
	maxSeeds        = 256

	// maxDatagram is the UDP payload that fits IPv6's minimum MTU (RFC 8200, section 5), which is also
	// that of many tunnels. Longer datagrams are still received.
	maxDatagram = 1280 - 40 - 8
	// memberlist packs messages into a datagram with a header, and with the length of each.
	compoundHeader, compoundEntry = 2, 2
	// packedBytes is memberlist's UDPBufferSize. memberlist exceeds it by its checksum, and by the entry
	// of the ping or acknowledgement to which it adds other messages.
	packedBytes = maxDatagram - checkedAt - compoundEntry
)

// Profile selects memberlist's timing.
type Profile uint8

// The profiles. LAN suits one site, WAN several, Local processes on one host.
const (
	LAN Profile = iota
	WAN
	Local
)

// ParseProfile reads "lan", "wan" or "local".
func ParseProfile(s string) (Profile, error) {
	if at := slices.Index(profileNames[:], s); at >= 0 {
		return Profile(at), nil
	}
	return 0, fmt.Errorf("gossip profile %q: want lan, wan or local", s)
}

var profileNames = [...]string{LAN: "lan", WAN: "wan", Local: "local"}

func (p Profile) String() string {
	if p > Local {
		return fmt.Sprintf("profile(%d)", uint8(p))
	}
	return profileNames[p]
}

// KeyFunc identifies a packet. key is its subject, usually the publisher, and order is
// (incarnation, sequence); a greater order replaces earlier packets. If ok is false,
// the packet is delivered but never relayed or deduplicated. The function receives
// untrusted bytes, must not keep packet, and must be safe for concurrent use.
type KeyFunc func(packet []byte) (key string, order [2]uint64, ok bool)

// Config sets a node's identity, addresses and seeds.
type Config struct {
	// Cluster is the memberlist label, 1 to MaxName bytes. Nodes of another
	// cluster are refused.
	Cluster string
	// Name of this node, unique in the cluster, 1 to MaxName bytes.
	Name string
	// Listen is the host:port to bind for UDP and TCP. An empty host means all
	// addresses; port 0 takes a free one.
	Listen string
	// Advertise is the host:port that peers use to reach this node:
	// a name or an address, v4 or v6; without a port, the bound one is used. A name
	// is resolved again while running, and the node announces a new address.
	// Empty: the bound address or, when bound to all, the address of this host
	// from which it reaches the seeds, which the node also follows.
	Advertise string
	// Seeds are host:port of nodes to contact; names are resolved at each try.
	// This node's own address among them is harmless.
	Seeds []string
	// Lookup resolves the host names in Seeds. It must be safe for concurrent use. Nil: DNS.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Keys is the AES-256 key ring; each key has 32 bytes. Any of the keys may decrypt. The node
	// encrypts with the first key that all live peers also have. Empty means unencrypted. SetKeys
	// replaces the keys.
	Keys [][]byte
	// Plaintext allows unencrypted gossip beside Keys, or forbids it without them.
	Plaintext Plaintext
	// Profile selects memberlist's timing. The zero value is LAN.
	Profile Profile
	// RejoinInterval is the mean time between contacts to a random seed; each
	// wait is drawn from 2/3 to 4/3 of it. Zero means 7.5 s, so 5 to 10 s.
	// Shorter heals partitions sooner and costs one push/pull each time.
	RejoinInterval time.Duration
	// Fingerprint identifies the cluster's lineage. It is derived from the cluster's first config
	// epoch, so separately bootstrapped clusters have different fingerprints. Peers with another
	// fingerprint are refused. Zero means that the node does not know its fingerprint yet. Every
	// peer accepts such a (provisional) node as a member, but exchanges only unicast packets with
	// it until it calls SetFingerprint.
	Fingerprint uint64
	// QueueLen bounds the inbox, in messages. Zero means 1024. A longer queue absorbs longer stalls
	// of the reader, and costs up to 1.2 kB per message.
	QueueLen int
	// Key identifies packets; required.
	Key KeyFunc
	// Seed makes the choice of seeds and jitter repeatable. Zero: random.
	Seed uint64
	// Transport replaces the network, for tests. Nil: UDP and TCP on Listen. The
	// node follows the address that the transport's FinalAdvertiseAddr returns.
	Transport memberlist.Transport
}

// Validate reports every error in the configuration at once.
func (c *Config) Validate() error {
	var errs []error
	add := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	if !validName(c.Cluster) {
		add("gossip cluster %q: want 1 to %d printable characters", c.Cluster, MaxName)
	}
	if !validName(c.Name) {
		add("gossip node name %q: want 1 to %d printable characters", c.Name, MaxName)
	}
	if _, _, err := splitHostPort(c.Listen, -1); c.Transport == nil && err != nil {
		add("gossip listen: %w", err)
	}
	if host, _, err := splitHostPort(c.Advertise, 0); c.Advertise != "" && (err != nil || host == "") {
		add("gossip advertise %q: want host:port or a host", c.Advertise)
	}
	if len(c.Seeds) > maxSeeds {
		add("gossip seeds: %d are too many, at most %d", len(c.Seeds), maxSeeds)
	}
	for i, s := range c.Seeds {
		if host, port, err := splitHostPort(s, -1); err != nil || host == "" || port == 0 {
			add("gossip seed %d %q: want host:port", i, s)
		}
	}
	errs = append(errs, keyErrors(c.Keys)...)
	if c.Profile > Local {
		add("gossip profile %d: unknown", c.Profile)
	}
	if c.RejoinInterval != 0 && (c.RejoinInterval < minRejoin || c.RejoinInterval > maxRejoin) {
		add("gossip rejoin interval %v: want %v to %v", c.RejoinInterval, minRejoin, maxRejoin)
	}
	if c.QueueLen < 0 || c.QueueLen > maxQueueLen {
		add("gossip queue length %d: want 0 to %d", c.QueueLen, maxQueueLen)
	}
	if c.Key == nil {
		add("gossip key function: missing")
	}
	return errors.Join(errs...)
}

func (c Config) withDefaults() Config {
	c.QueueLen = cmp.Or(c.QueueLen, defaultQueueLen)
	c.RejoinInterval = cmp.Or(c.RejoinInterval, defaultRejoin)
	return c
}

// memberlist builds memberlist's own configuration, without delegates and keys.
func (c *Config) memberlist() *memberlist.Config {
	var m *memberlist.Config
	switch c.Profile {
	case WAN:
		m = memberlist.DefaultWANConfig()
		// A dead seed must not delay the next try for half a minute.
		m.TCPTimeout = 10 * time.Second
	case Local:
		m = memberlist.DefaultLocalConfig()
	default:
		m = memberlist.DefaultLANConfig()
	}
	m.Name = c.Name
	m.Label = c.Cluster
	m.GossipVerifyIncoming, m.GossipVerifyOutgoing = !c.Plaintext.besideKeys(), c.Plaintext != SendPlaintext
	m.UDPBufferSize = packedBytes
	m.EnableCompression = false // rows are small and already dense
	// Allow a node that died to rejoin under the same name at another address.
	m.DeadNodeReclaimTime = 5 * time.Second
	return m
}

// pingEvery is the time between direct pings to one peer of a small cluster.
func (p Profile) pingEvery() time.Duration {
	return [...]time.Duration{LAN: 5 * time.Second, WAN: 10 * time.Second, Local: 2 * time.Second}[p]
}

// validName accepts names that are safe in logs and frames: short, valid UTF-8,
// printable, no spaces.
func validName(s string) bool {
	unsafe := func(r rune) bool { return !unicode.IsGraphic(r) || unicode.IsSpace(r) }
	return s != "" && len(s) <= MaxName && utf8.ValidString(s) && !strings.ContainsFunc(s, unsafe)
}
