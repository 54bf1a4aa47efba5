//go:build slow

package gossip

import (
	"testing"
	"time"
)

func TestHealthyLinksCostNoProbes(t *testing.T) {
	inMesh(t, 4, func(a, b int) time.Duration { return time.Duration(1+40*(a+b)) * time.Millisecond }, func(t *testing.T, m *mesh) {
		probes := m.total(probesOf)
		time.Sleep(time.Minute)
		if got := m.total(probesOf) - probes + m.total(forwardedBy); got != 0 {
			t.Errorf("%v packets were probes or relayed", got)
		}
	})
}

func TestADeadPeerCostsATrickleOfProbesAndNoRelayedData(t *testing.T) {
	inMesh(t, 8, onLAN, func(t *testing.T, m *mesh) {
		m.kill(1)
		time.Sleep(time.Minute)
		probes := counter(m.nodes[0].metrics.pathProbes)
		t.Logf("%v probes", probes)
		if probes == 0 || probes > 60 || m.total(forwardedBy) != 0 {
			t.Errorf("%v probes were sent and %v packets relayed", probes, m.total(forwardedBy))
		}
		time.Sleep(time.Minute)
		if counter(m.nodes[0].metrics.pathProbes) != probes {
			t.Error("probes go on after the peer was declared dead")
		}
	})
}

func TestTheRelayNearestToBothEndsIsChosen(t *testing.T) {
	// The nodes are placed on a line, and distance is latency. Nodes 2 and 3 are the nearest to
	// node 0, but lie in the opposite direction from node 1, so they are poor relays.
	at := []int{0, 100, -10, -15, 160, 50, 190}
	distance := func(a, b int) time.Duration { return time.Duration(max(at[a]-at[b], at[b]-at[a])) * time.Millisecond }
	inMesh(t, len(at), distance, func(t *testing.T, m *mesh) {
		m.locked(func() { m.paused = true })
		time.Sleep(3 * time.Minute) // the coordinates converge
		m.locked(func() { m.paused = false })
		m.cut(bothWays(0, 1)...)
		time.Sleep(5 * time.Second)
		if m.relay() != nameOf(5) {
			t.Errorf("the relay is %q, want %s; the ranking is %v", m.relay(), nameOf(5), m.nodes[0].relaysTo(nameOf(1)))
		}
	})
}

func TestAThirdSiteIsFoundWhenTheLinkBetweenTwoIsCut(t *testing.T) {
	const size, third = 11, 10
	delay := func(a, b int) time.Duration {
		if a == third || b == third {
			return 10 * lanDelay
		}
		return lanDelay
	}
	inMesh(t, size, delay, func(t *testing.T, m *mesh) {
		var cuts [][2]int
		for a := 0; a < third; a += 2 {
			for b := 1; b < third; b += 2 {
				cuts = append(cuts, bothWays(a, b)...)
			}
		}
		m.cut(cuts...)
		time.Sleep(3 * time.Second)
		m.expectFlow(relayWithin + heartbeat + size/rankedPerRound*searchEvery)
	})
}
