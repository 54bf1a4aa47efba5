package node

import (
	"sync/atomic"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/cluster/peer"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/node/keyadmin"
)

// keyAdmin manages the operators' overrides of the limits of individual keys. It is created before
// the gossip transport is open, so the gossip pointer is set later.
type keyAdmin struct {
	*keyadmin.Manager
	gossip atomic.Pointer[gossip.Gossip]
}

func (n *Node) wireKeyAdmin() {
	k := n.keys
	n.keyAdmin.Manager = keyadmin.New(keyadmin.Deps{
		Cluster: n.overridesOwner(), Name: n.cfg.Node.Name, DataDir: n.keysDir(), Volume: n.volume, Log: n.log, Gaps: n.durable,
		Limits: k.Service().WithStated, NoLimits: k.NoLimits, Members: k.Members, InUse: k.InUse, Served: k.Served, Peers: n.keyAdmin.peers,
		Sums: k.Service().Sums, RateLimits: n.RateLimits, Tenants: func() config.KnownTenants { return n.frontends.KnownTenants() },
		Settled: func() bool { _, settled := k.Secret(); return settled },
		Send:    func(to string, packet []byte) { n.mux.Send(to, peer.Overrides, packet) },
		RPC:     &n.rpc,
	})
	k.Attach(n.keyAdmin.Manager)
}

func (s *keyAdmin) peers() []string {
	if g := s.gossip.Load(); g != nil {
		return g.LivePeers()
	}
	return nil
}
