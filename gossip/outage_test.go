package gossip

import (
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
		if got, most := probesOf(m.nodes[0].metrics)-before, free+candidateProbeBurst+seconds*candidateProbeRate; got > float64(most) {
			t.Errorf("%v probes, want at most %d", got, most)
		}
	})
}
