package gossip

import (
	"encoding/binary"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"
)

// A path check runs from when a peer stops responding until the direct path works again. It sends
// probes, which the peer returns on the path by which they came, so a reply proves a path in both
// directions.
//
//  1. The first round probes only the direct path. A reply ends the check, so a false alarm costs two packets.
//  2. Further rounds also probe a few relays, in the order of relaysTo. The first that replies is used.
//     Until then packets go directly, so a dead peer looks as it would without relays, and the rounds slow down.
//  3. While a relay is used, each round probes it and the direct path. If the relay stops replying, the
//     search begins again. When the direct path has replied several times in a row, the check ends.
//
// If a link is cut in one direction, only the receiving node notices. Its probes carry the silent
// flag, which makes the other node start a check too.
//
// The format of a probe and its reply is: silent(1) send time(8), on the prober's clock.
const probeBytes = 1 + 8

const (
	// When a peer stops responding, the node first probes only the direct path. It waits
	// directTimeout plus one round trip for a reply before it looks for a relay.
	directTimeout = 30 * time.Millisecond
	// While searching for a peer that can relay, each of the first fastRounds rounds of probes
	// lasts searchEvery. The interval then doubles with each round, up to searchEveryMax.
	searchEvery    = 100 * time.Millisecond
	fastRounds     = 6
	searchEveryMax = 2 * time.Second
	// rankedPerRound is the number of candidate relays probed in each round. Probing more than one
	// keeps a lost packet or a wrong latency estimate from delaying the search.
	rankedPerRound = 2
	// A relay that is in use is probed every keepEvery. It counts as failed if it has not replied
	// for relayTimeout plus one round trip, which allows for one lost probe.
	keepEvery    = 200 * time.Millisecond
	relayTimeout = 2*keepEvery + 50*time.Millisecond
	// healedAfter is the number of consecutive replies on the direct path after which the node
	// stops using a relay. A single reply may be luck on a bad link.
	healedAfter = 3
	// The node stops probing the paths to a peer when it has sent no data to that peer for
	// checkIdle.
	checkIdle = 10 * time.Second
	// A node that is cut off or short of CPU time searches for all its peers at once, and each probe of a candidate
	// relay costs the cluster four packets. So it sends only candidateProbeRate of them a second, beyond a burst.
	// The first earlyRounds of all searches have a budget of their own, so that the long searches for dead peers
	// do not delay a new one. Its burst is enough for over a hundred links that are cut together.
	earlyRounds                     = 3
	candidateProbeRate              = 20
	earlyProbeBurst, lateProbeBurst = 600, 200
	// waitsMax is how often one round may be postponed; see roundOrWait.
	waitsMax = 3
	// catchUpFor is how long a round is postponed while this node is behind with its socket.
	catchUpFor = 500 * time.Millisecond
	// maxProbeEvents is the length of a path check's event queue.
	maxProbeEvents = 16
)

// pathCheck is the shared state of a running search for a working path (direct or relayed) to one
// peer. The rest of the state is private to the goroutine that runs the search; see pathSearch.
type pathCheck struct {
	target target
	used   atomic.Bool // data was sent since the last round
	events chan probeEvent
}

// probeEvent is a reply to one of this node's probes, or a probe from the peer that arrived through
// a relay.
type probeEvent struct {
	relay string // "" for the direct path
	reply bool
	rtt   time.Duration // of a reply
}

// startCheck starts probing for a working path to the peer, direct or through a relay, unless such
// a check is already running. It never blocks.
func (e *express) startCheck(t target) {
	if t.route.check.Load() != nil {
		return
	}
	c := &pathCheck{target: t, events: make(chan probeEvent, maxProbeEvents)}
	if !t.route.check.CompareAndSwap(nil, c) {
		return
	}
	if !offer(e.checks, c) { // the next packet sent to the peer starts the check again
		t.route.check.Store(nil)
	}
}

func (r *route) report(s probeEvent) {
	if c := r.check.Load(); c != nil {
		offer(c.events, s) // if the queue is full, the probe counts as lost
	}
}

func (e *express) replyToProbe(from target, relay string, probe []byte) {
	e.sendVia(relay, from, expressProbeReply, probe)
	if silent := probe[0] != 0; silent && relay != "" {
		//mutant:relay-around-cut/one-way drop
		e.startCheck(from)
		from.route.report(probeEvent{relay: relay})
	}
}

func (e *express) takeProbeReply(from target, relay string, reply []byte) {
	if rtt := e.now() - time.Duration(binary.BigEndian.Uint64(reply[1:])); rtt >= 0 && rtt <= maxRTT {
		from.route.report(probeEvent{relay: relay, reply: true, rtt: rtt})
	}
}

func (e *express) sendProbe(relay string, t target) {
	probe := binary.BigEndian.AppendUint64(make([]byte, 1, probeBytes), uint64(e.now()))
	if t.route.silent() {
		probe[0] = 1
	}
	if e.sendVia(relay, t, expressProbe, probe) {
		e.metrics.pathProbes.Inc()
	}
}

// checkLoop starts a goroutine for each path check.
func (e *express) checkLoop() {
	consume(e.ctx, e.checks, func(c *pathCheck) { e.wg.Go(func() { e.runCheck(c) }) })
}

func (e *express) runCheck(c *pathCheck) {
	name, r := c.target.name, c.target.route
	s := &pathSearch{
		directRTT: time.Duration(r.rtt.Load()), usedAt: e.now(),
		rank: func() []string { return e.relaysTo(name) }, random: func(n int) int { return int(e.random(time.Duration(n - 1))) },
	}
	round, due := time.NewTimer(0), e.now()
	defer round.Stop()
	warned := false
	for !s.done {
		select {
		case <-e.ctx.Done():
			return
		case seen := <-c.events:
			s.observe(e.now(), seen)
		case <-round.C:
			t, live := findTarget(*e.peers.targets.Load(), name)
			if !live || t.route != r {
				s.end()
				break
			}
			var paths []string
			next := catchUpFor
			if e.isBehind() {
				s.discount(e.now() - due + next)
			} else {
				paths, next = s.roundOrWait(e.now(), due, &c.used)
			}
			due = e.now() + next
			for _, relay := range paths {
				if e.mayProbe(s, relay) {
					e.sendProbe(relay, t)
				}
			}
			round.Reset(next)
		}
		r.setRelay(s.relay)
		if !warned && s.directPathFails() {
			warned = true
			e.logEvery("relay "+name, time.Minute, slog.LevelWarn,
				"a peer does not answer directly, so packets of key limits are relayed; check the network and firewalls between the two nodes", "peer", name, "relay", s.relay)
		}
	}
	if warned {
		e.logEvery("direct "+name, time.Minute, slog.LevelInfo, "packets of key limits to a peer are no longer relayed", "peer", name)
	}
	r.unanswered.Store(0)
	r.check.Store(nil)
}

// mayProbe reports whether a path of the search's current round is within the budgets for candidate relays.
func (e *express) mayProbe(s *pathSearch, path string) bool {
	switch {
	case path == "" || path == s.relay:
		return true
	case s.rounds <= earlyRounds:
		return e.earlyProbes.Allow()
	}
	return e.lateProbes.Allow()
}

func (r *route) setRelay(relay string) {
	switch relay {
	case r.relayName():
	case "":
		r.relay.Store(nil)
	default:
		r.relay.Store(new(relay))
	}
}

// pathSearch is the state machine that chooses between the direct path to one peer and a relay. It
// gets the time as an argument, and does no I/O.
type pathSearch struct {
	directRTT time.Duration
	rank      func() []string // the possible relays, the best first
	random    func(n int) int // from 0 to n-1

	relay string // the relay in use, or ""
	done  bool

	usedAt   time.Duration
	rounds   int      // rounds so far in the current search
	waits    int      // postponements of the next round
	ranked   []string // the candidate relays of the current search
	next     int      // index into ranked
	likely   string   // a relay that has worked lately, in one direction at least
	relayDue time.Duration
	directAt time.Duration // time of the last direct reply
	directs  int           // consecutive replies on the direct path
	// onlyRelayed counts the replies through the relay since the last direct one.
	onlyRelayed int
}

func (s *pathSearch) end() { s.relay, s.done = "", true }

// directPathFails reports whether the peer keeps replying through the relay alone. One such reply proves nothing,
// because a peer that has just started, or was busy, replies on whichever path it reads first.
func (s *pathSearch) directPathFails() bool { return s.relay != "" && s.onlyRelayed > healedAfter }

// roundOrWait is round for a timer that was set for the time due. If the timer is late, this node is short of CPU
// time. The missing replies are then probably in its own socket, and more probes would keep it short. So it waits,
// but only waitsMax times in a row, because every timer of a throttled container may be late.
func (s *pathSearch) roundOrWait(now, due time.Duration, used *atomic.Bool) (paths []string, next time.Duration) {
	if late := now - due; late > directTimeout {
		var wait time.Duration
		if s.waits < waitsMax {
			wait = min(late, searchEveryMax)
		}
		s.discount(late + wait)
		if wait > 0 {
			s.waits++
			return nil, wait
		}
	}
	s.waits = 0
	return s.round(now, used.Swap(false))
}

// discount keeps a time without probes from counting against the relay in use, or against the direct path.
func (s *pathSearch) discount(d time.Duration) {
	s.relayDue += d
	s.directAt += d
}

// round returns the paths to probe now, with "" for the direct one, and the time until the next round.
func (s *pathSearch) round(now time.Duration, used bool) (paths []string, next time.Duration) {
	if used {
		s.usedAt = now
	}
	if now-s.usedAt > checkIdle {
		s.end()
		return nil, 0
	}
	//mutant:relay-around-cut/failover set false
	if s.relay != "" && now >= s.relayDue {
		s.likely = s.relay
		s.relay = ""
		s.rounds = 1
		s.ranked = nil
	}
	if s.relay != "" {
		return []string{"", s.relay}, min(keepEvery, max(s.relayDue-now, directTimeout))
	}
	if s.rounds++; s.rounds == 1 {
		return []string{""}, s.directRTT + directTimeout
	}
	slowdown := min(max(s.rounds-fastRounds, 0), 8)
	return append([]string{""}, s.candidates()...), min(searchEvery<<slowdown, searchEveryMax)
}

// candidates returns the relays to probe in one round of the search. It takes the next ones by
// estimated latency, and after the first round adds a random one. The random one is needed when the
// link between two sites is cut: the relays with the lowest latency are in those two sites, and
// cannot cross the cut either.
func (s *pathSearch) candidates() (relays []string) {
	first := s.ranked == nil
	if s.next >= len(s.ranked) {
		s.ranked, s.next = s.rank(), 0
	}
	end := min(s.next+rankedPerRound, len(s.ranked))
	relays = slices.Clone(s.ranked[s.next:end])
	s.next = end
	if !first && len(s.ranked) > 0 {
		relays = append(relays, s.ranked[s.random(len(s.ranked))])
	}
	if s.likely != "" {
		relays = append(relays, s.likely)
		s.likely = ""
	}
	slices.Sort(relays)
	return slices.Compact(relays)
}

func (s *pathSearch) observe(now time.Duration, seen probeEvent) {
	switch {
	case !seen.reply:
		s.likely = seen.relay
	case seen.relay == "":
		if now-s.directAt > keepEvery*3/2 {
			s.directs = 0
		}
		s.directAt, s.directs = now, s.directs+1
		s.onlyRelayed = 0
		//mutant:relay-around-cut/heal set false at 2
		if s.relay == "" || s.directs >= healedAfter {
			s.end()
		}
	case s.relay == "" || s.relay == seen.relay:
		s.relay, s.relayDue = seen.relay, now+relayTimeout+seen.rtt
		s.onlyRelayed++
	}
}
