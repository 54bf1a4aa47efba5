//go:build linux && machines

package machines

import (
	"flag"
	"slices"
	"testing"
	"time"
)

//nolint:gochecknoglobals // flags
var (
	turnoverEvery = flag.Duration("turnover", 12*time.Second, "the time between two losses of a machine")
	turnoverFor   = flag.Duration("turnover-for", time.Minute, "how long machines are lost")
)

func TestAClusterOutlivesItsMachines(t *testing.T) {
	t.Parallel()
	const size = 5
	s := newSite(t, size+int(*turnoverFor / *turnoverEvery))
	files := s.init(s.machines[:size], "--auto")
	s.bootstrap(s.machines[:size], "--gossip-seeds", seedName)
	s.origin.checkSum(size)
	s.offer(s.machines...)
	s.origin.expect(whole, "before the first loss")
	var percents []int
	var lastLoss time.Time
	for oldest, m := range s.machines[size:] {
		s.machines[oldest].kill()
		s.cut(s.machines[:oldest+1]...) // a machine that has vanished sends no resets
		lastLoss = time.Now()
		m.CopyFrom(t, files)
		m.join(m.Name, "--gossip-seeds", seedName)
		for time.Since(lastLoss) < *turnoverEvery {
			percents = append(percents, s.origin.percent(time.Second))
		}
	}
	t.Logf("percent of the limit in each second: %v", percents)
	if slices.Min(percents) == 0 {
		t.Error("the origin got nothing for a second")
	}
	time.Sleep(time.Until(lastLoss.Add(30 * time.Second)))
	s.origin.expect(whole, "30 s after the last loss")
	s.machines[len(s.machines)-1].awaitStatus(0, "5 of 5 nodes live")
}

// It is not parallel, because it has as many nodes as several other tests.
func TestOnlyOneSideOfElevenNodesBehindOneNameRegroups(t *testing.T) {
	const size, smaller = 11, 5 // the smaller side has most of the name's first eight addresses
	s := newSite(t, size)
	s.init(s.machines, "--auto")
	s.bootstrap(s.machines, "--gossip-seeds", seedName, "--membership-without-majority", "regroup")
	s.offer(s.machines[smaller:]...)
	s.offer(s.machines[:smaller]...)
	s.cut(s.machines[:smaller]...)
	time.Sleep(35 * time.Second)
	// With regroup, the smaller side keeps its bases, while the larger one removes it and uses them too.
	got, most := s.origin.percent(10*time.Second), 100+100*smaller/size+5
	t.Logf("in the partition, the origin gets %d %% of the limit", got)
	if got < whole || got > most {
		t.Errorf("want %d to %d %%", whole, most)
	}
	s.machines[0].expectNot(s.machines[0].status(), "5 of 5 nodes live")
	s.cut()
	s.machines[0].awaitStatus(patience, "ready     yes", "11 of 11 nodes live")
	time.Sleep(5 * time.Second)
	if got := s.origin.percent(10 * time.Second); got > 105 {
		t.Errorf("after the partition, the origin gets %d %% of the limit", got)
	}
}

func TestMembersDoesNotCallTheKeysOfAnUnreachableNodeDifferent(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	a, c := s.machines[0], s.machines[2]
	s.init(s.machines)
	s.bootstrap(s.machines)
	a.filter("ip saddr " + c.host.V4.String() + " drop")
	time.Sleep(10 * time.Second)
	a.expectNot(a.subak("members"), "NOT the same")
	a.removeFirewall()
	c.kill()
	a.awaitStatus(patience, "2 of 3 nodes live")
	members := a.await(0, func() string { return a.subak("members") }, "gossip keys")
	t.Log(members)
	a.expectNot(members, "NOT the same")
}
