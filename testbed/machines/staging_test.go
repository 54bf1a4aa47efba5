//go:build linux && machines

package machines

import (
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
)

// withStaging runs a production cluster of a, b and c, whose seeds are a and b. Before it, d and e have
// formed a staging cluster with the same name and key and a tenth of the limit, which would win a merge.
// It returns the machine with the files of staging.
func withStaging(t *testing.T) (s *site, stagingFiles *fleet.Machine) {
	s = newSite(t, 5)
	production, staging := s.machines[:3], s.machines[3:]
	s.init(production, "--auto")
	stagingFiles = s.init(staging, "--auto", "--limit", "3/s")
	s.bootstrap(staging, "--gossip-key-file", s.productionKey())
	s.bootstrap(production, "--gossip-seeds", production[0].gossip()+","+production[1].gossip())
	return s, stagingFiles
}

func (s *site) productionKey() string { return s.machines[0].Path("gossip.keys") }

func TestAStagingNodeAtADeadNodesAddressChangesNoLimit(t *testing.T) {
	t.Parallel()
	for name, vacant := range map[string]time.Duration{"at once": 0, "later": 45 * time.Second} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, stagingFiles := withStaging(t)
			a, b, reused := s.machines[0], s.machines[1], s.machines[2]
			s.origin.checkSum(3)
			s.offer(a, b)
			reused.kill()
			time.Sleep(vacant)
			reused.Dir = stagingFiles.Dir
			reused.join("f", "--gossip-key-file", s.productionKey())
			time.Sleep(45 * time.Second)
			s.origin.expect(whole, "45 s after the address was reused")
			a.awaitStatus(0, "2 of 2 nodes live")
			reused.awaitStatus(0, "3 of 3 nodes live", "BUDGET api: 3/s")
		})
	}
}

func TestAMergeThatChangesALimitRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	s, _ := withStaging(t)
	a, c, d := s.machines[0], s.machines[2], s.machines[3]
	c.node.Stop(time.Minute)
	c.start("--gossip-seeds", a.gossip()+","+d.gossip())
	a.awaitStatus(patience, "5 of 5 nodes live", "BUDGET api: 3/s")
	t.Log(a.awaitStatus(5*time.Second, "ALARM", "limit 30/s -> 3/s"))
}
