package gossip

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
)

const (
	// heartbeat is how often the key limit subsystem sends a packet to an idle peer.
	heartbeat = 200 * time.Millisecond
	// relayWithin is the documented maximum time, on a LAN, from the failure of a direct link until
	// packets flow again through a relay.
	relayWithin = 3*heartbeat + 200*time.Millisecond
	lanDelay    = time.Millisecond
)

// mesh is a cluster in which every node sends numbered express packets to every other.
type mesh struct {
	*cluster
	delay func(a, b int) time.Duration
	cuts  map[[2]int]bool // modified within net.Change

	mu     sync.Mutex
	heard  map[[2]string]time.Time // by sender and receiver
	gaps   map[[2]string]time.Duration
	seen   map[string]bool
	paused bool // no packets are sent
}

func inMesh(t *testing.T, size int, delay func(a, b int) time.Duration, test func(t *testing.T, m *mesh)) {
	synctest.Test(t, func(t *testing.T) {
		m := &mesh{cluster: newCluster(t, 1), delay: delay, cuts: map[[2]int]bool{}, heard: map[[2]string]time.Time{}, gaps: map[[2]string]time.Duration{}, seen: map[string]bool{}}
		defer m.stop()
		index := map[string]int{}
		for i := range size {
			index[addrOf(i)] = i
		}
		m.net.SetLinks(func(src, dst string) memnet.Link {
			return memnet.Link{Delay: delay(index[src], index[dst]), Cut: m.cuts[[2]int{index[src], index[dst]}]}
		})
		for i := range size {
			n := m.start(i, func(cfg *Config) { cfg.Keys = keysOf("k") })
			n.OnExpress(func(from string, packet []byte) { m.receive(from, nameOf(i), packet) })
		}
		m.within(time.Minute, "all are live", m.see(size-1))
		for _, n := range m.nodes {
			go m.beat(n)
		}
		time.Sleep(20 * time.Second)
		m.locked(func() { clear(m.gaps) })
		test(t, m)
	})
}

func onLAN(int, int) time.Duration { return lanDelay }

func (m *mesh) locked(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *mesh) beat(n *node) {
	for number := uint64(0); n.pause(heartbeat); number++ {
		var paused bool
		m.locked(func() { paused = m.paused })
		for _, to := range *n.peers.targets.Load() {
			if !paused {
				n.SendExpress(to.name, binary.BigEndian.AppendUint64(make([]byte, MaxPacket-8, MaxPacket), number))
			}
		}
	}
}

func (m *mesh) receive(from, to string, packet []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	pair, id := [2]string{from, to}, fmt.Sprint(from, to, string(packet[MaxPacket-8:]))
	if m.seen[id] {
		m.t.Errorf("a packet from %s has reached %s twice", from, to)
	}
	m.seen[id] = true
	m.gaps[pair] = max(m.gaps[pair], time.Since(m.heard[pair]))
	m.heard[pair] = time.Now()
}

// cut blocks traffic for each given (sender, receiver) pair of nodes, and unblocks all other pairs.
func (m *mesh) cut(directions ...[2]int) {
	m.net.Change(func() {
		clear(m.cuts)
		for _, d := range directions {
			m.cuts[d] = true
		}
	})
}

func bothWays(a, b int) [][2]int { return [][2]int{{a, b}, {b, a}} }

// expectFlow checks the longest gap between packets of nodes 0 and 1 since the last call.
func (m *mesh) expectFlow(maximum time.Duration) {
	m.t.Helper()
	var longest time.Duration
	m.locked(func() {
		for _, pair := range [][2]string{{nameOf(0), nameOf(1)}, {nameOf(1), nameOf(0)}} {
			longest = max(longest, m.gaps[pair], time.Since(m.heard[pair]))
		}
		clear(m.gaps)
	})
	if longest > maximum {
		m.t.Fatalf(`checker "silence" objects at a peak of %d ppm: no packet passed for %v, want at most %v`, 1e6*longest/maximum, longest, maximum)
	}
}

// relay returns the name of the node through which node 0 currently sends to node 1, or "".
func (m *mesh) relay() string {
	member, _ := m.nodes[0].member(nameOf(1))
	return member.Relay
}

func (m *mesh) total(of func(*metrics) float64) (sum float64) {
	for _, n := range m.nodes {
		if n != nil {
			sum += of(n.metrics)
		}
	}
	return sum
}

func probesOf(m *metrics) float64    { return counter(m.pathProbes) }
func forwardedBy(m *metrics) float64 { return counter(m.relayedForwarded) }

func TestRuleRelayAroundCut_PacketsPassAndReturnToTheDirectPath(t *testing.T) {
	for name, cuts := range map[string][][2]int{"both ways": bothWays(0, 1), "one way": {{0, 1}}} {
		t.Run(name, func(t *testing.T) {
			inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
				m.cut(cuts...)
				time.Sleep(time.Minute)
				m.expectFlow(relayWithin + heartbeat) // the first packet is sent up to one heartbeat after the relay is found
				m.cut()
				time.Sleep(time.Second)
				forwarded, probes := m.total(forwardedBy), m.total(probesOf)
				time.Sleep(10 * time.Second)
				m.expectFlow(heartbeat + 10*lanDelay)
				if m.relay() != "" || m.total(forwardedBy) != forwarded || m.total(probesOf) != probes {
					t.Fatal(`checker "detour" objects at a peak of 0 ppm: the relay is still used after the link has healed`)
				}
			})
		})
	}
}

func TestRuleRelayAroundCut_AnotherRelayReplacesOneThatFails(t *testing.T) {
	inMesh(t, 4, onLAN, func(t *testing.T, m *mesh) {
		m.cut(bothWays(0, 1)...)
		time.Sleep(5 * time.Second)
		m.expectFlow(relayWithin + heartbeat)
		m.kill(slices.IndexFunc(m.nodes, func(n *node) bool { return n.cfg.Name == m.relay() }))
		time.Sleep(5 * time.Second)
		m.expectFlow(relayWithin + heartbeat)
	})
}

func TestABusyLinkIsRelayedBeforeAnOwnerCountsAsSilent(t *testing.T) {
	inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
		m.nodes[1].OnExpress(func(string, []byte) {})
		m.cut(bothWays(0, 1)...)
		time.Sleep(2 * lanDelay)                                                      // let packets in flight arrive
		for start := time.Now(); m.relay() == ""; time.Sleep(30 * time.Millisecond) { // the interval at which a request is retried
			m.nodes[0].SendExpress(nameOf(1), nil)
			if time.Since(start) >= 120*time.Millisecond {
				t.Fatal("there is no relay after 120 ms")
			}
		}
	})
}

func TestProbesEndWhenNothingIsSent(t *testing.T) {
	inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
		m.cut(bothWays(0, 1)...)
		time.Sleep(5 * time.Second)
		m.locked(func() { m.paused = true })
		time.Sleep(3 * checkIdle)
		probes := m.total(probesOf)
		time.Sleep(checkIdle)
		if m.total(probesOf) != probes {
			t.Error("idle nodes go on probing")
		}
	})
}

func TestARecordedPacketIsRelayedOnlyOnce(t *testing.T) {
	inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
		a, b, relay := m.nodes[0], m.nodes[1], m.nodes[2]
		record := func(from *node, kind expressKind, other int, number byte) []byte {
			packet := append(binary.BigEndian.AppendUint64(nil, uint64(nodeIDOf(nameOf(other)))), byte(expressData))
			from.express.sendMu.Lock()
			defer from.express.sendMu.Unlock()
			return slices.Clone(from.express.sealLocked(kind, append(packet, slices.Repeat([]byte{number}, MaxPacket)...)))
		}
		firstHop, secondHop := record(a, expressToRelay, 1, 1), record(relay, expressFromRelay, 0, 2)
		for range 3 {
			m.net.Endpoint(addrOf(0)).WriteTo(firstHop, addrOf(2))
			m.net.Endpoint(addrOf(2)).WriteTo(secondHop, addrOf(1))
		}
		time.Sleep(time.Second)
		if counter(b.metrics.relayedReceived) != 2 {
			t.Errorf("%v packets were delivered, want 2", counter(b.metrics.relayedReceived))
		}
	})
}

func TestAStreamTakesTheRelayToo(t *testing.T) {
	inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
		request := make([]byte, 3*maxRecord)
		answerWithName(m.nodes[1].Gossip, len(request))
		m.cut(bothWays(0, 1)...)
		time.Sleep(2 * time.Second)
		s, err := m.nodes[0].OpenStream(t.Context(), nameOf(1))
		if err != nil {
			t.Fatal(err)
		}
		if got := exchangeOn(s, request); !slices.Equal(got, append([]byte(nameOf(0)), request...)) {
			t.Errorf("%d bytes came back as %d", len(request), len(got))
		}
		time.Sleep(time.Second)
		relayed := &m.nodes[2].relayedStreams
		relayed.mu.Lock()
		defer relayed.mu.Unlock()
		if len(relayed.used) != 0 {
			t.Error("the relay keeps the stream open")
		}
	})
}

func TestARelayIsAWarningOnlyIfTheDirectPathKeepsFailing(t *testing.T) {
	const warning = "does not answer directly"
	inMesh(t, 3, onLAN, func(t *testing.T, m *mesh) {
		m.cut(bothWays(0, 1)...)
		m.within(relayWithin, "a relay is used", func() bool { return m.relay() != "" })
		m.cut()
		time.Sleep(5 * time.Second)
		if got := m.nodes[0].logs.count(warning) + m.nodes[0].logs.count("no longer relayed"); got != 0 {
			t.Errorf("%d lines about a relay that was needed for a moment", got)
		}
		m.cut(bothWays(0, 1)...)
		time.Sleep(2 * time.Second)
		m.cut()
		time.Sleep(2 * time.Second)
		if logs := m.nodes[0].logs; logs.count(warning) != 1 || logs.count("no longer relayed") != 1 {
			t.Errorf("want one warning and its end:\n%s", &logs.b)
		}
	})
}
