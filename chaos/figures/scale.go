package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/gossip/wire"
	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/internal/sim"
	"github.com/subak-io/subak/internal/sim/engine"
	"github.com/subak-io/subak/internal/sim/report"
)

const (
	tick = 200 * time.Millisecond
	term = 3 * time.Second
	// Typical lengths of a node name and a cluster name.
	nameBytes    = 6
	clusterBytes = 5
	// overhead is the number of bytes that the gossip layer adds to a packet: memberlist's label (2
	// plus the cluster name), AES-GCM's version, nonce and tag (29), checksum (5), type (1), and
	// Subak's frame (13 plus the sender's name).
	overhead = 2 + clusterBytes + 29 + 5 + 1 + 13 + nameBytes
	// udp is the size of the IPv4 and UDP headers, which are reported separately.
	udp = 28
)

// scaleCase is a cluster that scale measures, and its regression bounds.
type scaleCase struct {
	nodes         int
	lossPPM       int64
	floods        int
	quietBound    float64 // Mbit/s
	reactionBound float64 // ms
}

// scaleUpTo measures the published clusters that have at most maxNodes, and returns a row for each.
func scaleUpTo(maxNodes int) (t report.Table, all []figure) {
	t.Add("Nodes", "Packet loss", "Floods", "Mbit/s sent per node, without / with floods", "The same with UDP and IP headers",
		"Largest datagram", "Reaction time, mean / worst", "Goal without floods")
	for _, c := range []scaleCase{
		{22, 0, 6, 0.2, 460},
		{22, 50_000, 6, 0.2, 580},
		{100, 0, 6, 0.38, 480},
		{100, 50_000, 6, 0.38, 880},
		// At this size, each flood takes long to simulate.
		{330, 0, 2, 1.5, 550},
	} {
		if c.nodes > maxNodes {
			break
		}
		fmt.Fprintln(os.Stderr, "figures: simulating", c)
		row, figures := scale(c)
		t.Add(row...)
		all = append(all, figures...)
	}
	return t, all
}

func (c scaleCase) String() string {
	return fmt.Sprintf("%d nodes at %d %% packet loss", c.nodes, c.lossPPM/10_000)
}

// sender is a node's outbox that counts bytes. Like the gossip layer, it sends each peer a separate
// row, and sends large packets over a stream.
type sender struct {
	*engine.Host
	all  []*engine.Host
	sent *traffic
	// lossy stands for the estimate of package gossip, which is the same for all peers here.
	lossy bool
}

// traffic counts what the nodes sent.
type traffic struct {
	datagrams int
	bytes     int // including the packet overhead, excluding UDP and IP headers
	largest   int // bytes in the largest datagram
}

// setup spreads nodes of unequal weights over the cities.
func setup(nodes int, limit int64) engine.Setup {
	s := engine.DefaultSetup(5, limit, delays(nodes))
	s.Jitter = int64(2 * time.Millisecond)
	s.JitterPercent = 0
	s.RhoPPM = 0
	s.TurnLag = int64(2 * time.Millisecond)
	if nodes > 100 {
		s.TurnLag = int64(10 * time.Millisecond)
	}
	s.SingleRequest, s.RequestInterval = true, tick
	for i := range nodes {
		s.Weights[i] = int64(20 + i*37%75)
	}
	s.Amend = func(d *epoch.Document) {
		for i := range d.Nodes {
			d.Nodes[i].Name = fmt.Sprintf("n%0*d", nameBytes-1, i)
		}
	}
	return s
}

// await runs w for up to ten seconds, polls done once a millisecond, and reports whether it
// became true.
func await(w *engine.World, done func() bool) bool {
	for asked, end := w.Now, w.Now+int64(10*time.Second); w.Step(end); {
		if w.Now-asked >= int64(time.Millisecond) {
			asked = w.Now
			if done() {
				return true
			}
		}
	}
	return false
}

// scale measures a cluster with one budget: a node's bandwidth under steady low load and while a
// flood moves from node to node, and the time until the flooded node has 99 % of its new target.
func scale(c scaleCase) (row []string, figures []figure) {
	nodes := c.nodes
	limit := int64(nodes) * 10_000
	const idle = 1_000_000 // load of each class, in milli-units/s
	w, r := engine.New(setup(nodes, limit)), sim.NewRand(5)
	budget := w.Budgets[0]
	var t traffic
	for _, h := range w.Hosts {
		h.Outbox, h.Load[0] = &sender{h, w.Hosts, &t, c.lossPPM >= 50_000}, []int64{idle, idle}
	}
	// mbit returns the mean outgoing Mbit/s of a node since the last call, without and with UDP/IP headers.
	var since int64
	mbit := func() (bare, whole float64) {
		each := 8 / 1e6 / float64(nodes) / time.Duration(w.Now-since).Seconds()
		bare, whole = float64(t.bytes)*each, float64(t.bytes+t.datagrams*udp)*each
		t, since = traffic{}, w.Now
		return bare, whole
	}
	w.Start()
	w.Run(2*term + 1500*time.Millisecond) // wait until start-up no longer affects the size of gossip messages
	t = traffic{}
	since = w.Now
	w.Net.Loss = c.lossPPM
	w.Run(2400 * time.Millisecond)
	quiet, quietUDP := mbit()
	want := (budget.Limit - allocator.Rate(nodes-1)*2000*allocator.Unit) * 99 / 100
	var took []float64
	for range c.floods {
		busy := w.Hosts[r.IntN(nodes)]
		w.RunUntil(w.Now + r.Int64N(int64(tick)))
		start := w.Now
		busy.Feed()
		busy.Load[0][1] = 3 * limit * 1000
		if !await(w, func() bool { return busy.Share(budget.Name) >= want }) {
			must(cmp.Or(w.Err(), fmt.Errorf("%d nodes: the busy one enforces %d of %d", nodes, busy.Share(budget.Name), want)))
		}
		took = append(took, float64(w.Now-start)/1e6)
		busy.Feed()
		busy.Load[0][1] = idle
		w.Run(1500 * time.Millisecond)
	}
	must(w.Err())
	largest := t.largest
	flooded, floodedUDP := mbit()
	bandwidth := figure{c.String() + ", traffic without floods", "%.2f Mbit/s", quiet, atMost(1.5), atMost(c.quietBound)}
	reaction := figure{name: c.String() + ", mean reaction time", format: "%.0f ms", value: meanOf(took), bound: atMost(c.reactionBound)}
	return []string{
		fmt.Sprint(nodes),
		fmt.Sprintf("%d %%", c.lossPPM/10_000),
		fmt.Sprint(c.floods),
		fmt.Sprintf("%.2f / %.2f", quiet, flooded),
		fmt.Sprintf("%.2f / %.2f", quietUDP, floodedUDP),
		fmt.Sprintf("%d bytes", largest),
		fmt.Sprintf("%.0f / %.0f ms", reaction.value, slices.Max(took)),
		bandwidth.verdict(),
	}, []figure{bandwidth, reaction}
}

func (s *sender) Lossy() bool { return s.lossy }

func (s *sender) Publish(packet []byte, _ bool) { s.Spread(slices.Clone(packet)) }

func (s *sender) PublishEach(_ bool, packet func(name string, lossy bool) []byte) {
	for _, to := range s.all {
		if to != s.Host {
			s.send(to, slices.Clone(packet(to.Name, s.lossy)))
		}
	}
}

func (s *sender) Spread(packet []byte) {
	for _, to := range s.all {
		s.send(to, packet)
	}
}

func (s *sender) SendTo(name string, packet []byte) error {
	for _, to := range s.all {
		if to.Name == name {
			s.send(to, packet)
		}
	}
	return nil
}

func (s *sender) send(to *engine.Host, packet []byte) {
	if to == s.Host || packet == nil {
		return
	}
	s.sent.bytes += len(packet) + overhead
	if len(packet) > wire.MaxPacket {
		s.Stream(to, packet)
		return
	}
	s.sent.datagrams++
	s.sent.largest = max(s.sent.largest, len(packet)+overhead)
	s.Send(to, packet)
}
