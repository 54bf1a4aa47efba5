package lineage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Processes that can reach each other and know of no majority form a group. Its leader is the
// process whose name sorts first. They regroup in three steps:
//
//   - The leader calls for a regrouping once the majority has been missing long enough, and the
//     group is large enough.
//   - Each process stops and makes a pledge: it will start no incarnation until it sees a running
//     lineage. It sends the leader its snapshot.
//   - When the set of pledges has been unchanged for a loan term, the leader bootstraps a lineage
//     from the newest epoch and all allowance counts (rule "stop-first"). The other processes join
//     it.

// group is a process's state in a regrouping, in which processes without a majority stop and
// bootstrap a new lineage together.
type group struct {
	leader string // "" while the process is in no group
	pledge uint64 // random id of this process's pledge to stay stopped; 0 for none
	own    []byte // this process's encoded snapshot, while it has pledged

	// The remaining fields are used only by the leader.
	calling  bool
	obstacle Obstacle
	pledged  map[string]*collected
	attempt  *attempt
	// invited holds the peers for which the leader bootstrapped its lineage, with the id of each
	// peer's pledge to stay stopped.
	invited     map[string]uint64
	inviteUntil int64
}

// collected holds the id of a peer's pledge to stay stopped, and as much of the peer's snapshot as
// has arrived.
type collected struct {
	pledge uint64
	size   int
	bytes  []byte
}

func (c *collected) complete() bool { return c.size > 0 && len(c.bytes) == c.size }

// attempt is the leader's current attempt to regroup: the peers' pledges to stay stopped, and the
// time since which that set has been unchanged.
type attempt struct {
	pledges map[string]uint64
	from    int64
}

// inviteTerms is how many loan terms the processes of a regrouping have to join the new lineage.
// Only after that time does a missing majority count towards another regrouping.
const inviteTerms = 4

func (g *group) want(peer string) *chunkRequest {
	if c := g.pledged[peer]; c != nil && !c.complete() {
		return &chunkRequest{c.pledge, len(c.bytes)}
	}
	return nil
}

func (g *group) collect(peer string, s *peerState) {
	if !g.calling || s.Pledge == 0 {
		return
	}
	c := g.pledged[peer]
	if c == nil || c.pledge != s.Pledge {
		c = &collected{pledge: s.Pledge}
		g.pledged[peer] = c
	}
	if s.Offset == len(c.bytes) && len(s.Part) > 0 && s.Size <= snapshotMax && s.Offset+len(s.Part) <= s.Size {
		c.size, c.bytes = s.Size, append(c.bytes, s.Part...)
	}
}

func (a *Agent) regroup(now int64) {
	g := &a.group
	if a.witness.founding != nil {
		return
	}
	g.leader = ""
	g.calling = false
	g.obstacle = Obstacle{}
	peers := a.neighbours.sorted()
	if a.mayGroup() && a.majority.without(now) > 0 && a.neighbours.best(g.pledge) == nil {
		g.leader = a.leaderOf(peers)
	}
	if g.leader == a.cfg.Name {
		g.obstacle = a.obstacle(now, peers)
		g.calling = g.obstacle.Kind == NoObstacle
	}
	if !g.calling {
		g.pledged, g.attempt = nil, nil
	} else if g.pledged == nil {
		g.pledged = map[string]*collected{}
	}
	// A process stops and pledges when the group's leader calls for it, which may be this process.
	leader := a.neighbours.byName[g.leader]
	peerCalls := leader != nil && leader.Calling && leader.Mode == a.cfg.Mode
	if g.pledge == 0 && (g.calling || peerCalls) {
		//mutant:stop-first/runs-on drop
		a.stop(now)
		g.pledge, g.own = max(a.cfg.Random(), 1), a.retained.snapshot.encode()
	}
	if g.calling && a.pledgesStand(now, peers) {
		a.events.Err = a.found(now, peers)
	}
}

// pledgeBroken reports whether a peer that promised to join this leader's new cluster is running in
// a different lineage instead. That happens if the peer restarted from its disk before it could
// join.
func (a *Agent) pledgeBroken() bool {
	for name := range a.group.invited {
		if n := a.neighbours.byName[name]; n != nil && n.Lineage != 0 && n.Lineage != a.lineage() {
			return true
		}
	}
	return false
}

// leaderOf returns the first name, in sort order, among this process and the peers that are not
// shutting down. It returns "" if there is none.
func (a *Agent) leaderOf(peers []*neighbour) (leader string) {
	if i := slices.IndexFunc(peers, func(n *neighbour) bool { return !n.Leaving }); i >= 0 {
		leader = peers[i].Name
	}
	if !a.env.Leaving && (leader == "" || a.cfg.Name < leader) {
		return a.cfg.Name
	}
	return leader
}

// obstacle returns why the leader cannot yet ask its peers to stop and bootstrap a new cluster
// together (regroup).
func (a *Agent) obstacle(now int64, peers []*neighbour) Obstacle {
	if a.cfg.Mode == Refuse {
		return a.firstStartObstacle(now, peers)
	}
	longest, running := a.majority.without(now), a.process.Core() != nil
	var incompatible []string
	for _, n := range peers {
		longest, running = max(longest, n.Without), running || n.Lineage != 0
		if n.Mode != a.cfg.Mode {
			incompatible = append(incompatible, n.Name)
		}
	}
	for _, p := range a.env.Peers {
		if p.Outdated {
			incompatible = append(incompatible, p.Name)
		}
	}
	// Normally the group first waits for the missing majority to return. It need not wait if all
	// its processes are stopped and Kubernetes acts as the witness, because the pod list then
	// confirms that the missing nodes are dead.
	patient := a.group.pledge == 0 && (running || a.cfg.Mode != Witness)
	switch absent := a.absent(a.document(), peers); {
	case incompatible != nil:
		return Obstacle{Incompatible, incompatible}
	case absent != nil:
		return Obstacle{Absent, absent}
	case patient && (longest < int64(a.cfg.RemoveAfter) || a.majority.without(now) < int64(a.cfg.Term)):
		return Obstacle{Kind: Waiting}
	case a.cfg.Mode == Witness:
		return a.unwitnessed(now, peers)
	case a.document().Auto != nil && a.env.Firewalled:
		return Obstacle{Kind: Waiting}
	case a.document().Auto != nil:
		return a.outnumbered(peers)
	}
	return Obstacle{}
}

// document returns the newest configuration that this process has.
func (a *Agent) document() *epoch.Document {
	if c := a.process.Core(); c != nil {
		return c.Document()
	}
	return cmp.Or(a.retained.document, a.cfg.File())
}

// absent returns the nodes of a static list that are not in the group. Such nodes may be running
// anywhere and never give up their part of the budget, so a static cluster can be bootstrapped
// again only with all its nodes present (rule "whole-list").
func (a *Agent) absent(d *epoch.Document, peers []*neighbour) (names []string) {
	for _, x := range d.Nodes {
		here := x.Name == a.cfg.Name || slices.ContainsFunc(peers, func(n *neighbour) bool { return n.Name == x.Name })
		//mutant:whole-list set false
		if d.Auto == nil && !here {
			names = append(names, x.Name)
		}
	}
	return names
}

// outnumbered returns an obstacle to regrouping unless the reachable processes include a majority
// of the addresses that each seed name resolves to. So only one side of a partition can regroup,
// although the other side keeps using its bases.
func (a *Agent) outnumbered(peers []*neighbour) Obstacle {
	here := map[string]bool{a.env.Addr: true}
	for _, p := range a.env.Peers {
		if slices.ContainsFunc(peers, func(n *neighbour) bool { return n.Name == p.Name }) {
			here[p.Addr] = true
		}
	}
	for _, addrs := range a.env.Services {
		if missing := slices.DeleteFunc(slices.Clone(addrs), func(addr string) bool { return here[addr] }); 2*len(missing) >= len(addrs) {
			return Obstacle{Outnumbered, missing}
		}
	}
	return Obstacle{}
}

// pledgesStand reports whether the leader may bootstrap a new lineage: all peers have pledged to
// stay stopped, have sent their snapshots, and still had the same pledges one loan term later.
func (a *Agent) pledgesStand(now int64, peers []*neighbour) bool {
	g := &a.group
	pledges := map[string]uint64{}
	heard := now
	for _, n := range peers {
		c := g.pledged[n.Name]
		//mutant:stop-first set false
		if n.Pledge == 0 || n.Leader != a.cfg.Name || c == nil || c.pledge != n.Pledge || !c.complete() {
			g.attempt = nil
			return false
		}
		pledges[n.Name] = n.Pledge
		heard = min(heard, n.RequestedAt)
	}
	if g.attempt == nil || !maps.Equal(g.attempt.pledges, pledges) {
		g.attempt = &attempt{pledges, now}
	}
	from, ok := g.attempt.from, true
	switch a.cfg.Mode {
	case Witness:
		from, ok = a.witnessed(now, from)
	case Refuse: // the processes have never served, and have already waited for the loans of earlier ones
		return true
	case Regroup:
	}
	return ok && heard >= from+int64(a.cfg.Wait)
}

// founding is a lineage that is about to be bootstrapped.
type founding struct {
	start    Start
	pledges  map[string]uint64
	fromFile bool
	served   uint64 // the wall time at which the group last saw a majority, or 0
}

// headStartMax is how far, in milliseconds, a lineage that was created by regrouping may backdate
// the start of its majority. An earlier start ranks it higher against other lineages. The majority
// counts from when the group lost its previous one, or from a minute before the regrouping if that
// is later.
const headStartMax = 60_000

func (a *Agent) found(now int64, peers []*neighbour) error {
	all, recorded := []snapshot{a.retained.snapshot}, snapshot{}
	for _, n := range peers {
		if c := a.group.pledged[n.Name]; c != nil {
			s, err := decodeSnapshot(c.bytes)
			if err != nil {
				return fmt.Errorf("the snapshot of %s: %w", n.Name, err)
			}
			all = append(all, s)
		}
	}
	if a.cfg.Mode == Witness {
		recorded = a.witness.observation.record
		all = append(all, recorded)
	}
	former, err := newest(all, recorded.Lineage)
	if err != nil {
		return err
	}
	f := &founding{pledges: a.group.attempt.pledges, fromFile: former == nil}
	doc := a.successor(former)
	if a.absent(doc, peers) != nil {
		a.retained.document = doc // so that the next call of Turn reports the absent nodes
		return nil
	}
	if f.start, err = a.firstEpoch(doc, former); err != nil {
		return err
	}
	if a.cfg.Mode != Refuse {
		f.start.Group = slices.Sorted(maps.Keys(f.pledges))
	}
	for _, s := range all {
		f.served = max(f.served, s.Served)
	}
	for _, s := range all[1:] { // begin adds this process's own counts
		//mutant:counts-follow/group drop
		f.start.Inherited = append(f.start.Inherited, s.Counts)
	}
	if a.cfg.Mode == Witness {
		a.swapFor(f, recorded.Counts)
		return nil
	}
	return a.beginFounded(now, f)
}

// successor returns the configuration for the lineage that replaces former, which may be nil. With
// automatic membership the leader starts as the only member, and the other processes join like any
// new node.
func (a *Agent) successor(former *epoch.Record) *epoch.Document {
	file := a.cfg.File()
	switch {
	case former == nil:
		return file.Clone()
	case former.Doc.Auto == nil:
		return former.Doc.Clone()
	case file.Auto != nil:
		return former.Doc.WithNodes(file.Nodes)
	}
	return former.Doc.WithNodes([]epoch.Node{{Name: a.cfg.Name, Weight: 1}})
}

func (a *Agent) beginFounded(now int64, f *founding) error {
	if err := a.begin(now, f.start); err != nil {
		return err
	}
	a.regrouped(now, f.fromFile)
	// Backdate the new lineage to the time when the old one lost its majority. It then outranks any
	// lineage that a replacement node has meanwhile bootstrapped from its file. That matters
	// because only the surviving processes have the configuration changes that operators applied.
	if f.served != 0 {
		a.majority.before, a.majority.seenAt = max(f.served, a.env.WallMillis-min(a.env.WallMillis, headStartMax)), now
	}
	a.group.invited, a.group.inviteUntil = f.pledges, a.majority.lostAt
	return nil
}

func (a *Agent) regrouped(now int64, fromFile bool) {
	a.majority.lostAt = now + inviteTerms*int64(a.cfg.Term)
	if a.cfg.Mode == Refuse {
		a.events.StartedEmpty = true
		return
	}
	a.events.Regroups++
	a.events.RegroupedAt = now
	a.events.FromFile = fromFile
}
