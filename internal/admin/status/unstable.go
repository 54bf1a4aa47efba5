package status

import (
	"maps"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// An unstable peer is one that keeps being lost. It looks healthy between its lapses, and each may be too short for
// the alarm unreachable. Gossip shows the lapses that outlast a term, and the counter of key limits shorter ones too.

// stableAfter is how long a peer must have had no lapse for its earlier ones to be forgotten.
const stableAfter = int64(time.Minute)

// losses counts the times that gossip has lost a peer.
type losses struct {
	count  int
	lastAt int64 // on the lease clock
}

func (b *Reporter) countLoss(v *view, peer string) {
	if v.diskExplains(peer) {
		return
	}
	if b.losses == nil {
		b.losses = map[string]losses{}
	}
	b.losses[peer] = losses{b.losses[peer].count + 1, v.Now}
}

// diskExplains reports whether a failing disk, which has its own alarm, makes a peer look lost; see blockingDisks.
func (v *view) diskExplains(peer string) bool {
	return !v.diskFault().IsZero() || slices.Contains(v.Core.UnsavedPeers(v.Now), peer)
}

func (b *Reporter) forgetOldLosses(now int64) {
	maps.DeleteFunc(b.losses, func(_ string, l losses) bool { return now-l.lastAt >= stableAfter })
}

// unstablePeers returns the peers with more than one recent lapse, by name.
func (v *view) unstablePeers() map[string]api.Lapses {
	unstable := map[string]api.Lapses{}
	if keys := v.Prefilled.Keys; keys != nil {
		maps.Copy(unstable, keys.Lapses)
	}
	for name, l := range v.losses {
		unstable[name] = api.Lapses{Count: max(l.count, unstable[name].Count), Demoted: unstable[name].Demoted}
	}
	maps.DeleteFunc(unstable, func(name string, l api.Lapses) bool { return l.Count < 2 || v.diskExplains(name) })
	return unstable
}

// isUnstableItself reports whether this node keeps losing half of the members, which makes it the likely cause.
func (v *view) isUnstableItself(peers map[string]api.Lapses) bool {
	return len(peers) > 1 && 2*len(peers) >= len(v.ledger.Members)
}

func (v *view) unstableAlarms() (list []api.Alarm) {
	const fix = "take %s out of your load balancer, and check its network, its CPU, and whether its process keeps pausing or restarting"
	if v.Replica || v.Leaving {
		return nil
	}
	peers := v.unstablePeers()
	names := slices.Sorted(maps.Keys(peers))
	if v.isUnstableItself(peers) {
		self := v.Config.Node.Name
		f := fault.New("%s keeps losing contact with %s and regaining it", self, Names(names)).WithFix(fix, self)
		return api.AlarmOf(api.AlarmUnstable, f.WithID("this node"))
	}
	for _, name := range names {
		f := fault.New("%s keeps being lost or late (%d times so far)", name, peers[name].Count)
		if peers[name].Demoted {
			f.What += ". The other nodes have taken over its work for the key limits, until it has been reliable for a minute"
		}
		list = append(list, api.PeerAlarm(api.AlarmUnstable, name, f.WithFix(fix, name)))
	}
	return list
}

// markUnstable notes the unstable members that are live at the moment.
func (v *view) markUnstable(s *api.Status) {
	for _, a := range s.Alarms {
		i := slices.IndexFunc(s.Members, func(m api.Member) bool { return m.Name == a.Peer && m.Live && m.Note == "" })
		if a.Kind == api.AlarmUnstable && i >= 0 {
			s.Members[i].Note = "unstable: it keeps being lost or late"
		}
	}
}
