package replication_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/keylimit/count"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/sim/keynet"
)

// The explorer is a bounded model checker. It runs three real cores through every sequence of steps
// up to some length, breadth first. A step chooses a network state and one simultaneous event, and
// the cores then run until they are idle. So it covers every order of faults, but only one order of
// the packets within a step; the seeded campaign in chaos/keylimits varies that order.
//
// A core cannot be copied, so each sequence is replayed from the start. Sequences that end in the
// same state (see cluster.state) are continued only once.

var deep = flag.Bool("deep", false, "explore longer sequences of faults, for about a minute")

const (
	month = 30 * 24 * time.Hour
	// settleTime is long enough to declare an unresponsive peer dead, and to catch up.
	settleTime = 1500 * time.Millisecond
	backedUp   = 1 // the node whose disk is copied
)

// network describes which links are down. A paused node is disconnected, and also does not run.
type network struct {
	name   string
	cut    func(a, b int) bool
	paused int // the index of the paused node, or -1
}

func healthy() network { return network{"all are connected", func(int, int) bool { return false }, -1} }

func cutOff(i int) network {
	return network{fmt.Sprintf("n%d is cut off", i), func(a, b int) bool { return a == i || b == i }, -1}
}

func paused(i int) network { return network{fmt.Sprintf("n%d is paused", i), cutOff(i).cut, i} }

func linkDown(opposite int) network {
	return network{fmt.Sprintf("only n%d reaches both others", opposite), func(a, b int) bool { return a != opposite && b != opposite }, -1}
}

// event is the action of one step. do reports false if the action is impossible in the current
// state.
type event struct {
	name string
	do   func(*cluster) bool
}

type step struct {
	network
	event
}

func forEachNode[T any](f func(int) T) []T { return []T{f(0), f(1), f(2)} }

// world defines a search space: the networks and events that steps are chosen from.
type world struct {
	name        string
	limit       int64
	networks    []network
	events      []event
	depth, deep int
	// timerGivesUp enables the behaviour of v0.3.0, in which a node votes after 70 s regardless of
	// the limit's period.
	timerGivesUp bool
}

// cluster holds the cores after one sequence of steps, and the history that the checks need.
type cluster struct {
	*keynet.World
	world     *world
	net       network
	request   replication.Request
	admitted  int64
	rosters   [][]*keynet.Node
	lostState [3]bool // the node has lost its persisted state, and has not caught up since
	crashes   int
	excused   bool // a majority of a roster lost its state at once, so the limit is not guaranteed
	backup    *keynet.Node
	// backupState describes the backup. outdated marks the nodes that have seen the backed-up node
	// restart since the backup was taken.
	backupState string
	outdated    [3]bool
}

func newCluster(w *world) *cluster {
	c := &cluster{World: keynet.NewWorld(1, 3), world: w, net: healthy()}
	c.Slots, c.rosters = 1, [][]*keynet.Node{c.Nodes}
	c.request = replication.Request{ID: c.NewID(), Cost: 1, Rule: count.Rule{Strict: true, Limit: w.limit, Period: month}}
	c.Delay = func(from, to *keynet.Node) time.Duration {
		if c.net.cut(from.Index, to.Index) {
			return -1
		}
		return time.Millisecond
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.run(300 * time.Millisecond)
	return c
}

func (c *cluster) run(d time.Duration) {
	if c.net.paused >= 0 {
		c.Nodes[c.net.paused].Pause(d + time.Microsecond)
	}
	c.Run(d)
}

func (c *cluster) running() []*keynet.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n *keynet.Node) bool { return n.Index == c.net.paused })
}

func (c *cluster) apply(s step) bool {
	c.net = s.network
	if !s.do(c) {
		return false
	}
	for _, roster := range c.rosters {
		lost := slices.DeleteFunc(slices.Clone(roster), func(n *keynet.Node) bool { return !c.lostState[n.Index] })
		c.excused = c.excused || 2*len(lost) > len(roster)
	}
	c.run(settleTime)
	for i, n := range c.Nodes {
		c.lostState[i] = c.lostState[i] && !n.Core.CaughtUp()
		c.outdated[i] = c.backup != nil && (c.outdated[i] || i == backedUp || !c.net.cut(i, backedUp))
	}
	return true
}

// send sends one request to each of the nodes concurrently, and waits for the verdicts.
func (c *cluster) send(nodes ...*keynet.Node) bool {
	open := len(nodes)
	for _, n := range nodes {
		n.Request(c.request, func(v replication.Verdict, _ bool) {
			open--
			if v.OK {
				c.admitted++
			}
		})
	}
	for open > 0 {
		c.run(50 * time.Millisecond)
	}
	return true
}

func nothing() event { return event{"nothing else", func(*cluster) bool { return true }} }

func requestAt(i int) event {
	return event{fmt.Sprintf("then a request at n%d", i), func(c *cluster) bool {
		c.run(settleTime)
		return i != c.net.paused && c.send(c.Nodes[i])
	}}
}

func requestsAtAll() event {
	return event{"then a request at each node", func(c *cluster) bool { c.run(settleTime); return c.send(c.running()...) }}
}

func requestsAtOnce() event {
	return event{"a request at each node before it notices", func(c *cluster) bool { return c.send(c.running()...) }}
}

func losesDisk(i int) event {
	return event{fmt.Sprintf("n%d crashes and loses its disk", i), func(c *cluster) bool {
		n := c.Nodes[i]
		n.Disk = nil
		c.lostState[i] = true
		c.outdated[i] = false
		c.crashes++
		n.Start()
		return i != c.net.paused
	}}
}

func restartsCleanly(i int) event {
	return event{fmt.Sprintf("n%d restarts cleanly", i), func(c *cluster) bool { return c.restart(i, false) }}
}

func (c *cluster) restart(i int, backUp bool) bool {
	n := c.Nodes[i]
	if i == c.net.paused {
		return false
	}
	for n.Stop(true); n.Core != nil; {
		c.run(50 * time.Millisecond)
	}
	if backUp {
		c.backup = &keynet.Node{Disk: n.Disk, Marker: n.Marker}
		c.backupState = fmt.Sprint(len(n.Disk) > 0, n.Marker != nil)
	}
	n.Start()
	return true
}

func isBackedUp() event {
	return event{"n1 stops, is backed up, and starts", func(c *cluster) bool { return c.backup == nil && c.restart(backedUp, true) }}
}

// isRestored restores a node from its backup. It requires that the peers have seen a later
// incarnation, since otherwise only the file system could detect the copy.
func isRestored() event {
	return event{"n1 is restored from the backup", func(c *cluster) bool {
		if c.backup == nil || c.net.paused == backedUp || slices.Contains(c.outdated[:], false) {
			return false
		}
		n := c.Nodes[backedUp]
		n.Disk = c.backup.Disk
		n.Marker = c.backup.Marker
		c.lostState[backedUp] = true
		c.crashes++
		n.Start()
		return true
	}}
}

// minutesPass advances the time by pausing all nodes, which is cheaper than running them.
func minutesPass() event {
	return event{"two minutes pass", func(c *cluster) bool {
		c.run(settleTime)
		for _, n := range c.Nodes {
			n.Pause(2 * time.Minute)
		}
		c.run(2*time.Minute + time.Millisecond)
		longest := month
		if c.world.timerGivesUp {
			longest = 0
		}
		for _, n := range c.running() {
			n.With(func(core *replication.Core, now int64) { core.ResumeIfExpired(now, longest) })
		}
		return true
	}}
}

func rosterIs(members ...int) event {
	return event{fmt.Sprint("the roster is ", members), func(c *cluster) bool {
		var roster []*keynet.Node
		for _, i := range members {
			roster = append(roster, c.Nodes[i])
		}
		// Do not repeat a roster: only nodes that saw the intermediate one would recognize it as
		// new.
		if c.net.paused >= 0 || slices.ContainsFunc(c.rosters, func(r []*keynet.Node) bool { return slices.Equal(r, roster) }) {
			return false
		}
		c.rosters = append(c.rosters, roster)
		c.SetMembers(roster)
		return true
	}}
}

// shards returns each node's shards of the key. Their random tags are numbered by first appearance.
func (c *cluster) shards() (all [3]string) {
	var tags []uint32
	for i, n := range c.Nodes {
		var shards []string
		for _, s := range n.Core.ExportStrict(0, 0, nil) {
			if !slices.Contains(tags, s.Tag&^1) {
				tags = append(tags, s.Tag&^1)
			}
			shards = append(shards, fmt.Sprintf("%d.%d=%d", slices.Index(tags, s.Tag&^1), s.Tag&1, s.Used))
		}
		all[i] = strings.Join(slices.Sorted(slices.Values(shards)), " ")
	}
	return all
}

func (c *cluster) state() string {
	s := fmt.Sprint(c.net.name, c.admitted, c.lostState, c.crashes > 0, c.backupState, c.outdated, c.shards())
	for _, roster := range c.rosters {
		s += fmt.Sprint(keynet.Names(roster))
	}
	for _, n := range c.Nodes {
		s += n.Core.VotingState()
	}
	return s
}

// check returns a description of a violated guarantee, or "".
func (c *cluster) check() string {
	connected, sameRoster, shards := c.net.name == healthy().name, len(c.rosters) == 1, c.shards()
	serves := func(n *keynet.Node) bool { return n.Core.Stats().StrictServes }
	waits := func(n *keynet.Node) bool { return !n.Core.CaughtUp() }
	switch {
	case c.admitted > c.world.limit && !c.excused:
		return fmt.Sprintf("%d requests passed under a limit of %d", c.admitted, c.world.limit)
	case connected && sameRoster && slices.ContainsFunc(c.Nodes, waits):
		return "all nodes are connected, and one has no vote"
	case sameRoster && c.crashes == 0 && !slices.ContainsFunc(c.running(), serves):
		return "no node has crashed, and the majority has no quorum"
	case connected && sameRoster && c.crashes == 0 && (shards[0] != shards[1] || shards[1] != shards[2]):
		return fmt.Sprintf("all nodes are connected, and their counts differ: %q", shards)
	}
	return ""
}

// result is the outcome of an exploration. Its failure is one of the shortest failing sequences.
type result struct {
	states, sequences int
	exhausted         bool // longer sequences cannot reach a new state
	spent, refusing   int  // the number of states in which the key had used its limit, and of those in which no node had a quorum
	failure           string
}

func (w *world) replay(steps []step) *cluster {
	c := newCluster(w)
	for _, s := range steps {
		if !c.apply(s) {
			return nil
		}
	}
	return c
}

func (w *world) extensions(prefixes [][]step) (all [][]step) {
	for _, prefix := range prefixes {
		for _, n := range w.networks {
			for _, e := range w.events {
				all = append(all, append(slices.Clip(prefix), step{n, e}))
			}
		}
	}
	return all
}

func (w *world) explore(depth int) (r result) {
	seen, frontier := map[string]bool{}, [][]step{nil}
	for range depth {
		candidates := w.extensions(frontier)
		frontier = nil
		for _, steps := range candidates {
			c := w.replay(steps)
			if c == nil {
				continue
			}
			r.sequences++
			if r.failure = c.check(); r.failure != "" {
				for _, s := range steps {
					r.failure += "\n\t" + s.network.name + "; " + s.event.name
				}
				return r
			}
			if state := c.state(); !seen[state] && !c.excused {
				seen[state], frontier = true, append(frontier, steps)
				r.count(c)
			}
		}
	}
	r.exhausted = len(frontier) == 0
	return r
}

func (r *result) count(c *cluster) {
	r.states++
	if c.admitted == c.world.limit {
		r.spent++
	}
	if !slices.ContainsFunc(c.running(), func(n *keynet.Node) bool { return n.Core.Stats().StrictServes }) {
		r.refusing++
	}
}

func lostDisks() *world {
	return &world{
		name: "pauses and lost disks", limit: 1, depth: 2, deep: 4,
		networks: append(forEachNode(paused), healthy()),
		events:   append(forEachNode(losesDisk), nothing(), requestsAtAll(), minutesPass()),
	}
}

func worlds() []*world {
	partitions := append(forEachNode(cutOff), healthy())
	return []*world{lostDisks(), {
		name: "two owners", limit: 2, depth: 2, deep: 3,
		networks: slices.Concat(partitions, forEachNode(linkDown)),
		events:   append(forEachNode(requestAt), nothing(), requestsAtAll(), requestsAtOnce()),
	}, {
		name: "clean restarts", limit: 1, depth: 2, deep: 4,
		networks: partitions,
		events:   append(forEachNode(restartsCleanly), losesDisk(1), requestsAtAll()),
	}, {
		name: "a restored disk", limit: 1, depth: 2, deep: 5,
		networks: []network{healthy(), cutOff(0), cutOff(2)},
		events:   []event{isBackedUp(), isRestored(), restartsCleanly(2), requestsAtAll()},
	}, {
		name: "new rosters", limit: 1, depth: 2, deep: 4,
		networks: []network{healthy(), cutOff(0), cutOff(2)},
		events:   []event{rosterIs(1, 2), rosterIs(2), losesDisk(1), requestsAtAll(), minutesPass()},
	}}
}
