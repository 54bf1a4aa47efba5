package node

import (
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/subak-io/subak/gossip"
	"github.com/subak-io/subak/internal/durable"
	"github.com/subak-io/subak/internal/model/api"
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
	// DataDir is for the counts and overrides of keys, or is empty. The caller has locked it. Nothing in it
	// is tied to a name, so it serves a replica at another address, and a node of any cluster.
	DataDir string
}

// keysDir returns the directory for the state of keys and for the manifest, or "".
func (n *Node) keysDir() string {
	if r := n.opts.Replica; r != nil {
		return r.DataDir
	}
	return n.cfg.Cluster.DataDir
}

// overridesOwner returns the cluster that the file of overrides is tied to, or "" for none.
func (n *Node) overridesOwner() string {
	if n.opts.Replica != nil {
		return ""
	}
	return n.cfg.Cluster.Name
}

// ownCountNames is a file that says that a replica has named its counts by variables, which no other node reads.
const ownCountNames = "own-count-names"

// MarkOwnCountNames writes or removes that file in a replica's directory.
func MarkOwnCountNames(dir string, own bool) error {
	if own {
		return os.WriteFile(filepath.Join(dir, ownCountNames), nil, 0o600)
	}
	return os.RemoveAll(filepath.Join(dir, ownCountNames))
}

// reportReplicaCounts reports, once, that a node has the directory of a replica whose counts it cannot find.
func (n *Node) reportReplicaCounts() {
	if dir := n.cfg.Cluster.DataDir; dir != "" && os.Remove(filepath.Join(dir, ownCountNames)) == nil {
		n.durable.Report(durable.Gap{
			ID: durable.KeyCounts + "-of-replicas", Kind: durable.KeyCounts, Expires: time.Now().AddDate(0, 1, 0),
			Cause: "counts of subak ratelimit have begun again at 0: they were made with CACHE_KEY_PREFIX or USE_CALENDAR_MONTH_RATE_LIMIT, which subak run does not have",
		})
	}
}

func (r *Replica) alarms() []api.Alarm {
	if r == nil || r.Apart == nil {
		return nil
	}
	if message := r.Apart(); message != "" {
		return []api.Alarm{{Kind: api.AlarmApart, Words: message}}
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
	// peerDiscoveryWait is how long a replica that starts waits for a first peer. If it counted at once, keys
	// that are spent would pass as new ones during every deploy.
	peerDiscoveryWait = 3 * time.Second
)

// SharesCounts reports whether a replica can count with a peer, directly or through a relay.
func SharesCounts(m *gossip.Member) bool {
	return m.Refused == "" && (m.State == gossip.Alive || m.Relay != "")
}

// replicas returns the members of a replica's counter, or nil while it looks for them, and at other
// nodes. Loop only, or before it runs.
func (n *Node) replicas() []string {
	if n.opts.Replica == nil || n.gossip == nil {
		return nil
	}
	names, before := []string{n.cfg.Node.Name}, n.keys.Members()
	for _, m := range n.gossip.Members() {
		if SharesCounts(&m) && m.Fingerprint == replicaLineage {
			names = append(names, m.Name)
		}
	}
	if before == nil && len(names) == 1 && len(n.cfg.Gossip.Seeds) > 0 && time.Since(n.started) < peerDiscoveryWait {
		return nil
	}
	slices.Sort(names)
	return names
}
