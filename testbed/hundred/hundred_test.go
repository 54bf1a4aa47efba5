//go:build linux && hundred

package hundred

import (
	"cmp"
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/nameserver"
	"github.com/subak-io/subak/testbed/wan"
)

var (
	size        = flag.Int("nodes", 0, "the number of nodes, at least 6; by default, as many as two cores can take through each test")
	tick        = flag.Duration("tick", 2*time.Second, "gossip.tick; gossip.term is 15 ticks, so 200ms gives the defaults of both")
	phaseLength = flag.Duration("phase", 30*time.Second, "the length of each phase without a fault")
	batches     = flag.Int("batches", 4, "the number of batches in which the deploy restarts the nodes")
	patience    = flag.Duration("patience", 3*time.Minute, "how long the cluster may take to form or to heal")
)

func sizeOr(byDefault int) int { return cmp.Or(*size, byDefault) }

func term() time.Duration { return 15 * *tick }

// settling is the time after a change of the network from which a conserved limit holds again
// (docs/reference/keys-file.md).
func (s *scenario) settling() time.Duration {
	return 5*time.Second + time.Duration(max(0, s.job.nodes-40))*70*time.Millisecond
}

func TestMain(m *testing.M) { fleet.Main(m, wan.Isolate, nameserver.UseFirstHost) }

// Some tests have fewer than a hundred nodes, which would saturate two cores. The heartbeats of key limits do not slow
// down with the tick. Rows take another path from 64 nodes on. In a mixed cluster, every second node runs the last release.

func TestBudget(t *testing.T)      { play(t, budgetJob(sizeOr(100)), fleet.Binary()) }
func TestEdge(t *testing.T)        { play(t, edgeJob(sizeOr(66)), fleet.Binary()) }
func TestMixedBudget(t *testing.T) { play(t, budgetJob(sizeOr(66)), fleet.Released(t)) }
func TestMixedEdge(t *testing.T)   { play(t, edgeJob(sizeOr(40)), fleet.Released(t)) }

func TestEdgeWithoutFaults(t *testing.T) {
	s := newScenario(t, edgeJob(sizeOr(100)), fleet.Binary())
	defer s.timeline.judge()
	s.form()
	s.startTraffic()
}

// scenario takes one cluster through all phases.
type scenario struct {
	t        *testing.T
	job      job
	cluster  *cluster
	traffic  *traffic
	timeline *timeline
	limit    int // in force, in requests/s
}

// newScenario prepares the machines. The binary older writes the files, and runs on every second node until the deploy.
func newScenario(t *testing.T, j job, older string) *scenario {
	if j.nodes < 6 || *batches < 3 {
		t.Fatal("the faults and the deploy must leave a majority, which needs at least 6 nodes and 3 batches")
	}
	c := newCluster(t, j.nodes)
	o := newOrigin(t, c)
	c.install(j, older)
	s := &scenario{t: t, job: j, cluster: c, limit: j.limit, timeline: newTimeline(t, o)}
	t.Logf("%d nodes with a tick of %v", j.nodes, *tick)
	s.traffic = newTraffic(t, j, c, s.timeline)
	return s
}

// play runs all phases. The deploy comes last, so a mixed cluster meets all faults, and the changed limit must survive it.
func play(t *testing.T, j job, older string) {
	s := newScenario(t, j, older)
	defer s.timeline.judge() // also if the cluster does not heal
	c := s.cluster

	s.form()
	c.expectVersions(older)
	s.startTraffic()
	s.cutPower()
	s.calm("after the power cut", steady)
	s.partition()
	s.calm("after the partition", steady)
	s.lowerLimit()
	s.calm("with the lower limit", steady)
	s.deploy()
	c.expectVersions(fleet.Binary())
	s.calm("after the deploy", steady)
}

func (s *scenario) begin(name string, during condition) *phase {
	return s.timeline.begin(name, s.limit, s.job.bound(s.limit, during))
}

// calm is a phase without a fault. It ends only when its pages have, so that the next fault breaks none.
func (s *scenario) calm(name string, during condition) {
	s.begin(name, during).calm = true
	time.Sleep(*phaseLength)
	s.timeline.awaitPages()
	s.cluster.checkNoCrash()
}

// changeNetwork makes a change, and returns once the steady bound applies again. Meanwhile it calls await.
func (s *scenario) changeNetwork(name string, change, await func()) {
	s.begin(name+", first seconds", networkSettles)
	change()
	settled := make(chan struct{})
	time.AfterFunc(s.settling(), func() {
		s.begin(name, steady)
		close(settled)
	})
	defer func() { <-settled }()
	await()
}

func (s *scenario) form() {
	p := s.begin("forming", steady)
	s.cluster.start(s.cluster.machines)
	s.cluster.awaitWhole()
	s.timeline.took("forming", p.from)
	s.traffic.logIn()
}

func (s *scenario) startTraffic() {
	s.traffic.startVisitors()
	s.calm("pages", steady)
	s.traffic.startFlood(s.cluster.flooded())
	s.timeline.flooded = true
	s.calm("pages and a flood", floodStarts)
}

// suffer waits until the loans of the lost nodes have expired, and checks that the fault has had an effect.
func (s *scenario) suffer(lost []*machine) {
	time.Sleep(max(term(), s.settling()) + *phaseLength/3)
	s.cluster.expectLost(lost)
}

func (s *scenario) heal(name string, change func()) {
	began := time.Now()
	s.changeNetwork(name, change, func() {
		s.cluster.awaitWhole()
		s.timeline.took(name, began)
	})
}

// cutPower takes a tenth of the machines. Nodes send in the order of names, so it takes early ones, whose
// blocked sends could delay the others.
func (s *scenario) cutPower() {
	c := s.cluster
	lost := c.machines[1 : 1+max(2, s.job.nodes/10)]
	s.changeNetwork("power cut", func() { c.cutPower(lost) }, func() { s.suffer(lost) })
	s.heal("power returns", func() {
		c.separate(nil)
		c.start(lost)
	})
}

// partition cuts off a third of the machines. One of them is flooded too, or their side would never reach its
// part of the bound.
func (s *scenario) partition() {
	c := s.cluster
	minority := c.machines[s.job.nodes-s.job.nodes/3:]
	var stopFlood func()
	s.changeNetwork("partition", func() {
		c.separate(minority)
		stopFlood = s.traffic.startFlood(minority[0])
	}, func() { s.suffer(minority) })
	s.heal("partition heals", func() {
		c.separate(nil)
		stopFlood()
	})
}

// lowerLimit runs the command at a node without a flood. In a mixed cluster, that node runs the last release.
func (s *scenario) lowerLimit() {
	p := s.begin("lowering the limit", steady)
	lowered := s.limit * 3 / 4
	s.cluster.machines[1].MustRun(s.t, s.job.setLimit(lowered)...)
	s.timeline.took("lowering the limit", p.from)
	s.limit = lowered
}

// deploy follows docs/operate/upgrade.md, but with a batch of nodes in each step.
func (s *scenario) deploy() {
	p := s.begin("deploy", floodStarts) // the flooded node restarts
	c := s.cluster
	for batch := range slices.Chunk(c.machines, (s.job.nodes+*batches-1) / *batches) {
		began := time.Now()
		c.stop(batch)
		for _, m := range batch {
			m.Install(s.t, fleet.Binary())
		}
		c.start(batch)
		c.awaitReady(batch)
		s.t.Logf("%s to %s were replaced in %.1f s", batch[0].Name, batch[len(batch)-1].Name, time.Since(began).Seconds())
	}
	c.awaitWhole()
	s.timeline.took("the deploy", p.from)
}
