package gossip

import (
	"context"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestALinkIsNotLossyAfterAnOutage(t *testing.T) {
	var rows rowLoss
	var pings pingLoss
	for i := range 100 {
		if i < 80 || i >= 95 {
			rows.add(uint16(i))
		}
		pings.add(i < 90 || i >= 95)
	}
	if lost, is := lossy(true, &rows, &pings); is || lost != 0 {
		t.Errorf("%d ppm are lost, and lossy is %v", lost, is)
	}
}

func TestAMissingSeedIsContactedByAFewNodesOfALargeCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 11)
		defer c.stop()
		k := &c.start(0, nil).joiner
		for _, test := range []struct{ missing, live, perRound int }{
			{0, 3, 0}, {2, 3, 2 * 3}, {1, callersPerSeed, callersPerSeed}, {10, 90, 10 * callersPerSeed}, {60, 2, 2 * maxCalls},
		} {
			const rounds = 100
			calls := 0
			for range rounds * test.live {
				calls += k.shareOfCalls(test.missing, test.live)
			}
			if want := rounds * test.perRound; calls < want*9/10 || calls > want*11/10 {
				t.Errorf("%+v: %d calls in %d rounds", test, calls, rounds)
			}
		}
	})
}

func TestANodeThatIsCutOffSendsABoundedNumberOfProbes(t *testing.T) {
	const nodes, seconds = 30, 4
	inMesh(t, nodes, onLAN, func(t *testing.T, m *mesh) {
		var cuts [][2]int
		for peer := 1; peer < nodes; peer++ {
			cuts = append(cuts, bothWays(0, peer)...)
		}
		before := probesOf(m.nodes[0].metrics)
		m.cut(cuts...)
		time.Sleep(seconds * time.Second)
		const free = (nodes - 1) * (fastRounds + 5 + 2*rankedPerRound + 1) // the direct probes, and two rounds of candidates
		if got, most := probesOf(m.nodes[0].metrics)-before, free+lateProbeBurst+seconds*candidateProbeRate; got > float64(most) {
			t.Errorf("%v probes, want at most %d", got, most)
		}
	})
}

func TestLongSearchesLeaveTheProbesOfNewOnesAndOfPathsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newExpress(nil)
		allowed := func(s *pathSearch, path string) (n int) {
			for n < 1000 && e.mayProbe(s, path) {
				n++
			}
			return n
		}
		for _, step := range []struct {
			name   string
			search pathSearch
			path   string
			want   int
		}{
			{"a candidate of a long search", pathSearch{rounds: earlyRounds + 1}, "r", lateProbeBurst},
			{"a candidate of a new search", pathSearch{rounds: earlyRounds}, "r", earlyProbeBurst},
			{"the direct path", pathSearch{rounds: 1}, "", 1000},
			{"the relay in use", pathSearch{rounds: 2, relay: "r"}, "r", 1000},
		} {
			if got := allowed(&step.search, step.path); got != step.want {
				t.Errorf("%s: %d probes at once, want %d", step.name, got, step.want)
			}
		}
	})
}

func TestANodeWhoseTimersAreLateWaitsInsteadOfProbing(t *testing.T) {
	const due = time.Second
	for _, test := range []struct {
		late   time.Duration
		probes int
		next   time.Duration
	}{
		{time.Millisecond, 1, directTimeout},
		{300 * time.Millisecond, 0, 300 * time.Millisecond},
		{time.Minute, 0, searchEveryMax},
	} {
		var used atomic.Bool
		used.Store(true)
		paths, next := new(pathSearch).roundOrWait(due+test.late, due, &used)
		if len(paths) != test.probes || next != test.next {
			t.Errorf("%v late: %d probes and a wait of %v, want %d and %v", test.late, len(paths), next, test.probes, test.next)
		}
	}
}

func TestASearchWhoseTimersAreAllLateStillFindsTheRightPath(t *testing.T) {
	const late = 150 * time.Millisecond
	for _, test := range []struct {
		name    string
		working []string // the paths on which probes get a reply
		relay   string
		done    bool
	}{
		{"a working relay stays", []string{"r"}, "r", false},
		{"a dead relay is replaced", []string{"other"}, "other", false},
		{"the direct path is taken again", []string{"", "r"}, "", true},
	} {
		s := &pathSearch{relay: "r", relayDue: relayTimeout, rounds: 2, rank: func() []string { return []string{"other"} }, random: func(int) int { return 0 }}
		var used atomic.Bool
		for due := time.Duration(0); due < 10*time.Second && !s.done; {
			now := due + late
			used.Store(true)
			paths, next := s.roundOrWait(now, due, &used)
			for _, path := range paths {
				if slices.Contains(test.working, path) && !s.done {
					s.observe(now, probeEvent{relay: path, reply: true})
				}
			}
			due = now + next
		}
		if s.relay != test.relay || s.done != test.done {
			t.Errorf("%s: the relay is %q, and done is %v", test.name, s.relay, s.done)
		}
	}
}

func TestAPeerThatIsSlowToProveItsSessionGetsFewChallengesAndNoProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		defer c.stop()
		a := c.start(0, nil)
		c.start(1, nil)
		c.within(time.Minute, "both are live", c.see(1))
		peer, _ := findTarget(*a.peers.targets.Load(), nameOf(1))
		var neverProven session
		for range 100 {
			peer.route.unanswered.Add(1)
			a.express.bufferLocked(&neverProven, peer, bufferedPacket{})
			time.Sleep(40 * time.Millisecond)
		}
		if sent := a.express.number; sent < 5 || sent > 10 {
			t.Errorf("%d challenges for 100 packets in 4 s, want 5 to 10", sent)
		}
		if peer.route.silent() {
			t.Error("the peer counts as silent, although its packets arrive")
		}
	})
}

func TestOnlySomeNodesContactAMissingAddressOfAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes, rounds = 4 * callersPerSeed, 20
		c := newCluster(t, 12)
		defer c.stop()
		var addresses []netip.Addr
		for i := range nodes + 1 { // nothing runs at the last
			addresses = append(addresses, netip.MustParseAddrPort(addrOf(i)).Addr())
		}
		var lookups atomic.Int64 // each contact begins with one
		for i := range nodes {
			c.start(i, func(cfg *Config) {
				cfg.Seeds, cfg.RejoinInterval = []string{"peers.test:7946"}, maxRejoin
				cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) {
					lookups.Add(1)
					return addresses, nil
				}
			})
		}
		c.within(time.Minute, "all see all", c.see(nodes-1))
		time.Sleep(2 * eagerTries * eagerEvery)
		lookups.Store(0)
		time.Sleep(rounds * eagerEvery)
		if got := lookups.Load() / rounds; got == 0 || got > 2*callersPerSeed {
			t.Errorf("%d nodes look up the name in each round, want about %d", got, callersPerSeed)
		}
	})
}

func TestTheEarlyContactsGoToASeedThatIsNoMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 13)
		defer c.stop()
		const seed = "balancer.test:7946"
		balancer := netip.MustParseAddrPort(addrOf(9))
		var lookups atomic.Int64
		n := c.start(0, func(cfg *Config) {
			cfg.Seeds = nil
			cfg.Lookup = func(context.Context, string) ([]netip.Addr, error) {
				lookups.Add(1)
				return []netip.Addr{balancer.Addr()}, nil
			}
		})
		c.start(1, nil)
		c.within(time.Minute, "both are live", c.see(1))
		time.Sleep(2 * eagerTries * eagerEvery)
		k := &n.joiner
		n.SetSeeds([]string{seed})
		k.seeds.resolved(seed, []netip.AddrPort{balancer})
		k.seeds.beginCall(balancer)
		k.seeds.endCall(balancer, true) // it has responded
		k.exchangeState(2)
		if lookups.Load() == 0 {
			t.Error("the contact went to a peer instead of the seed")
		}
	})
}
