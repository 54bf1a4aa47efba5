package node

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/api"
	"github.com/subak-io/subak/internal/node/keylimits"
)

// Replica makes a node one of several that share nothing but the counts of keys. Such counts add
// up when nodes meet, so they need no agreed roster and no majority: the members are whoever gossip
// finds alive. Each replica is a cluster.single without budgets, and its core talks to nobody.
type Replica struct {
	// Lookup resolves the names in gossip.seeds. Nil is DNS.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
	// Unready is told the number of the counter's members, and says what the health check still
	// waits for. Calls are answered meanwhile.
	Unready func(members int) string
	// Apart says why the replicas may count apart, or is empty.
	Apart func() string
}

func (r *Replica) alarms() []api.Alarm {
	if r == nil || r.Apart == nil {
		return nil
	}
	if words := r.Apart(); words != "" {
		return []api.Alarm{{Kind: api.AlarmApart, Words: words}}
	}
	return nil
}

func (r *Replica) unready(keys *keylimits.Keys) string {
	if r == nil {
		return ""
	}
	return r.Unready(len(keys.Members()))
}

const (
	// replicaLineage is what all replicas announce. It keeps them apart from other nodes.
	replicaLineage = 1
	// lookFor is how long a replica that starts waits for a first peer. If it counted at once, keys
	// that are spent would pass as new ones during every deploy.
	lookFor = 3 * time.Second
)

// replicas returns the members of a replica's counter, or nil while it looks for them, and at other
// nodes. Loop only, or before it runs.
func (n *Node) replicas() []string {
	if n.opts.Replica == nil || n.gossip == nil {
		return nil
	}
	names, before := []string{n.cfg.Node.Name}, n.keys.Members()
	for _, m := range n.gossip.Members() {
		if m.Refused == "" && (m.State == gossip.Alive || m.Relay != "") && m.Fingerprint == replicaLineage {
			names = append(names, m.Name)
		}
	}
	if before == nil && len(names) == 1 && len(n.cfg.Gossip.Seeds) > 0 && time.Since(n.started) < lookFor {
		return nil
	}
	slices.Sort(names)
	return names
}
