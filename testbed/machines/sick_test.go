//go:build linux && machines

package machines

import (
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/internal/cpulimit"
)

func TestAHangingDiskCostsNoCapacityAndIsNamed(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		path  string // of the disk, in the node's directory
		busy  int    // the machine that gets the requests
		flags []string
	}{
		{"data at the borrower", "data", 0, nil},
		{"data at a lender", "data", 1, nil},
		{"data and logs", ".", 0, nil},
		{"key counts and usage", "data", 0, []string{"--each", "100k/month"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, 3)
			a, b := s.machines[0], s.machines[1]
			freeze := a.mountDisk(tc.path)
			s.init(s.machines, tc.flags...)
			s.bootstrap(s.machines)
			s.origin.checkSum(3)
			s.offer(s.machines[tc.busy])
			time.Sleep(5 * time.Second)
			thaw := freeze()
			s.origin.expect(95, "as the hang begins")
			s.origin.expect(95, "during the hang")
			t.Log(a.readyz(), a.awaitStatus(30*time.Second, "ALARM", "the disk hangs", "disk of cluster.data_dir"))
			atPeer := b.awaitStatus(10*time.Second, "ALARM", "the disk of a")
			t.Log(atPeer)
			b.expectNot(atPeer, "network")
			s.origin.expect(95, "after the alarm")
			thaw()
			s.origin.expect(whole, "after the hang")
			time.Sleep(5 * time.Second) // key counts are saved every 10 s
			for _, m := range s.machines {
				m.expectNot(m.status(), "ALARM")
			}
			a.expectNot(a.await(0, a.log, "the disk hangs"), "too little CPU")
		})
	}
}

func TestAHangingDiskUnderTheLogsCostsNothing(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	a, b := s.machines[0], s.machines[1]
	freeze := a.mountDisk(".")
	workstation := s.init(s.machines)
	a.node.Without("-c")
	a.node.Line += " -c " + workstation.Path("subak.yaml") + " --cluster-data-dir " + workstation.Path("data")
	s.bootstrap(s.machines)
	s.origin.checkSum(3)
	s.offer(a)
	time.Sleep(5 * time.Second)
	thaw := freeze()
	// The node logs each of these events, and the reload opens a file on the disk.
	b.subak("limit", "api", "29/s")
	b.subak("limit", "api", "30/s")
	workstation.Edit(t, "subak.yaml", strings.NewReplacer("access_log: {", "access_log: {file: "+a.Path("new.log")+", ").Replace)
	s.must(a.node.Signal(syscall.SIGHUP))
	time.Sleep(5 * time.Second)
	s.origin.expect(whole, "during the hang")
	t.Log(a.awaitStatus(10*time.Second, "3 of 3 nodes live", "ALARM", "the access log cannot be written", "new.log: the disk hangs"))
	b.expectNot(b.status(), "ALARM At b")
	thaw()
	a.await(10*time.Second, a.log, "29/s")
	time.Sleep(2 * time.Second) // a status may be a second old
	a.expectNot(a.status(), "ALARM")
}

func TestAThrottledNodeCostsAtMostItsBaseAndIsNamed(t *testing.T) {
	withEachRoster(t, func(t *testing.T, flags []string) {
		s := newSite(t, 3)
		a, b := s.machines[0], s.machines[1]
		s.init(s.machines, append(flags, "--each", "100k/month")...)
		s.bootstrap(s.machines)
		s.origin.checkSum(3)
		s.offer(a)
		s.offer(b)
		_, lift, err := cpulimit.Apply(a.node.Process, 1)
		s.must(err)
		lift = sync.OnceValue(lift)
		t.Cleanup(func() { s.must(lift()) })
		for range 3 {
			s.origin.expect(whole*2/3, "with 1 % of a core at one node")
		}
		t.Log(b.status())
		atNode := a.awaitStatus(30*time.Second, "CPU")
		t.Log(atNode)
		a.expectNot(atNode+a.log(), "the disk")
		s.must(lift())
		b.awaitStatus(time.Minute, "3 of 3 nodes live")
		time.Sleep(10 * time.Second)
		s.origin.expect(whole, "without the quota")
	})
}

func TestASuspendedMachineCostsAtMostItsBaseAndRejoins(t *testing.T) {
	withEachRoster(t, func(t *testing.T, flags []string) {
		s := newSite(t, 3)
		a, b := s.machines[0], s.machines[1]
		s.init(s.machines, append(flags, "--each", "100k/month")...)
		s.bootstrap(s.machines)
		s.origin.checkSum(3)
		s.offer(a)
		time.Sleep(5 * time.Second) // a borrows the whole limit
		s.must(a.node.Pause())
		stop := s.offer(b)
		time.Sleep(5 * time.Second)
		for range 3 {
			s.origin.expect(whole*2/3, "during the suspension")
		}
		t.Log(b.status(), a.awaitStatus(0, "paused"))
		s.must(a.node.Resume())
		if first := a.status(); fleet.HasText(first, "network") || fleet.HasText(first, "gossip port") {
			t.Log(a.await(0, func() string { return first }, "was paused"))
		}
		time.Sleep(10 * time.Second)
		stop()
		time.Sleep(10 * time.Second)
		s.origin.expect(whole, "20 s after the suspension")
		for _, m := range s.machines {
			m.expectNot(m.awaitStatus(0, "ready     yes", "3 of 3 nodes live"), "ALARM")
		}
		a.await(0, a.log, "the process was paused")
	})
}
