package netcheck

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/admin/status"
	"github.com/subak-io/subak/internal/base/fault"
)

// faultOf describes the fault that a test has shown, or returns zero.
//
// Silence alone shows nothing, since the other nodes may be down or overloaded. A fault needs a
// node that answers by one protocol, and none that answers by the other.
func faultOf(r *gossip.Reach, members []gossip.Member) fault.Fault {
	udpSeeds, tcpSeeds := answeringSeeds(r)
	udpIn := slices.ContainsFunc(r.Peers, func(p gossip.PeerReach) bool { return p.UDP })
	tcpIn := slices.ContainsFunc(r.Peers, func(p gossip.PeerReach) bool { return p.TCP })
	// Responses to pings go to the advertised address too. The peers' own datagrams must also be
	// missing, because a seed may be a load balancer that forwards only TCP, perhaps to this node.
	noUDP := tcpSeeds != nil && udpSeeds == nil && len(r.Peers) > 0 && !udpIn && slices.ContainsFunc(members, IsLive)
	switch {
	case udpSeeds != nil && tcpSeeds == nil && !slices.ContainsFunc(r.Seeds, busy):
		return fault.New("the seeds (%s) answer by UDP, but not by TCP, which a node needs to join or restart", status.Names(udpSeeds)).
			WithFix("open the gossip port for TCP between all nodes").WithID("no TCP to the seeds")
	case noUDP && tcpIn:
		return fault.New("peers reach this node by TCP, but not by UDP").WithFix("open %s for incoming UDP, and behind NAT forward UDP too", r.Advertised)
	case noUDP:
		return fault.New("this node reaches its seeds, but nothing reaches it at the address that it advertises").
			WithFix("open %s for incoming UDP and TCP, or set gossip.advertise to the address at which the other nodes reach this machine", r.Advertised)
	case udpIn && !tcpIn:
		return fault.New("peers reach this node by UDP, but cannot connect to it by TCP, as behind a firewall that admits only replies").
			WithFix("open %s for incoming TCP, and for UDP that is not a reply", r.Advertised)
	}
	return fault.Fault{}
}

// IsLive reports whether gossip has accepted a peer, and the peer still passes the failure detector,
// which falls back to TCP. A suspect peer is still live.
func IsLive(m gossip.Member) bool {
	return m.Refused == "" && (m.State == gossip.Alive || m.State == gossip.Suspect)
}

// busy reports whether a running seed accepted the connection, and then failed to serve it.
func busy(s gossip.SeedReach) bool {
	return s.UDP == "" && s.TCP != "" && s.TCP != "no answer" && !strings.Contains(s.TCP, "dial tcp")
}

func answeringSeeds(r *gossip.Reach) (byUDP, byTCP []string) {
	for _, s := range r.Seeds {
		if len(s.Addrs) > 0 && s.UDP == "" {
			byUDP = append(byUDP, s.Seed)
		}
		if len(s.Addrs) > 0 && s.TCP == "" {
			byTCP = append(byTCP, s.Seed)
		}
	}
	return byUDP, byTCP
}

// silenceOf says why the first of the other seeds does not answer, or returns "" if any seed does.
func silenceOf(r *gossip.Reach) string {
	byUDP, byTCP := answeringSeeds(r)
	i := slices.IndexFunc(r.Seeds, func(s gossip.SeedReach) bool { return !s.Self })
	if i < 0 || byUDP != nil || byTCP != nil {
		return ""
	}
	return fmt.Sprintf("No seed answers; at %s, %s", r.Seeds[i].Seed, cmp.Or(r.Seeds[i].Hint, "the name does not resolve"))
}
