//go:build recovery

package recovery

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
	"github.com/subak-io/subak/testbed/fleet"
)

var deploys = flag.Int("deploys", 1, "rolling deploys in the tests of allowances; the full size is 20")

const countsListener = `
listeners: [{name: door, listen: "$LISTENER", check: {enabled: true, path: /check}, trusted_peers: [127.0.0.0/8], tenant: {header: X-Tenant}, default: {budget: origin}}]
`

// pods is a cluster without disks whose 100 tenants have monthly allowances. Every second tenant
// has a small allowance and uses it up. The others have a large one.
type pods struct {
	*fleet.Fleet
	t       *testing.T
	tenants []string
	started int
}

const smallAllowance, largeAllowance = 4, 1000

func startPods(t *testing.T) *pods {
	p, named := &pods{t: t}, ""
	for i := range 100 {
		p.tenants = append(p.tenants, fmt.Sprint("t", i))
		named += fmt.Sprintf("{name: t%d, allowances: [%d/month]},", i, []int{smallAllowance, largeAllowance}[i%2])
	}
	p.Fleet = fleet.New(t, "nodes: auto\nmembership: {wait_for_successor: 40s}\n"+
		"budgets: [{name: origin, limit: 3000/s, tenants: {named: ["+named+"]}}]"+countsListener)
	p.AwaitReady(p.Start(fleet.Options{Flags: []string{"--bootstrap", "--founder", "first"}}, "first")...)
	p.add()
	p.add()
	return p
}

// add starts a pod, and checks that it serves once it is ready.
func (p *pods) add() {
	p.started++
	seeds := p.Running()
	n := p.Node(fmt.Sprintf("pod%03d", p.started)).Start(fleet.Options{Seeds: seeds})
	p.AwaitReady(n)
	if took := p.Await("a new node serves", func() bool { return n.Check(http.Header{"X-Tenant": {"t99"}})/100 == 2 }); took > 2*time.Second {
		p.t.Errorf("%s served only %v after it was ready", n.Name, took)
	}
}

// check ends the load, and compares what the cluster counts with what was admitted.
func (p *pods) check(load *fleet.Load, mayLose int) {
	p.Await("the small allowances are asked for twice", func() bool { return load.Counts().Offered > 200*smallAllowance })
	load.End()
	admitted, most := map[string]int{epoch.IDOf("t99").String(): p.started}, 0
	for name, count := range load.ByTenant() {
		admitted[epoch.IDOf(name).String()] += count
	}
	p.Await("the counts are those admitted", func() bool {
		var all struct {
			Allowances []struct {
				Tenant       string
				Amount, Used int
			}
		}
		_, body := p.Running()[0].Get("/v1/tenants")
		if json.Unmarshal([]byte(body), &all) != nil || len(all.Allowances) != len(p.tenants) {
			return false
		}
		most = 0
		for _, a := range all.Allowances {
			if admitted[a.Tenant] > a.Amount {
				p.t.Fatalf("%s got %d of %d", a.Tenant, admitted[a.Tenant], a.Amount)
			}
			if a.Used < admitted[a.Tenant] {
				return false
			}
			if a.Amount == largeAllowance || mayLose == 0 {
				most = max(most, a.Used-admitted[a.Tenant])
			}
		}
		return most <= mayLose
	})
	p.t.Logf("%d pods, %+v; no tenant lost more than %d of %d", p.started+1, load.Counts(), most, largeAllowance)
}

func TestAllowancesOutliveDeploysAndTheDeletionOfAllPods(t *testing.T) {
	t.Parallel()
	p := startPods(t)
	load := p.Offer(fleet.Traffic{Rate: 50, Tenants: p.tenants})
	for range *deploys {
		for _, old := range p.Running() {
			p.add()
			if code := old.Stop(time.Minute); code != 0 {
				t.Fatalf("%s ended with %d", old.Name, code)
			}
		}
	}
	old := p.Running()
	for _, n := range old {
		_ = n.Process().Signal(syscall.SIGTERM)
	}
	p.Await("only the last member is left", func() bool { return len(p.Running()) == 1 })
	for range 3 {
		p.add()
	}
	for _, n := range old {
		n.Wait()
	}
	p.check(load, 0)
}

func TestThreeCrashesCostLittleOfAnAllowance(t *testing.T) {
	t.Parallel()
	p := startPods(t)
	load := p.Offer(fleet.Traffic{Rate: 50, Tenants: p.tenants})
	for range 3 {
		p.Running()[0].Kill()
		p.add()
	}
	p.check(load, largeAllowance*3/100)
}

func allowanceTrio(amount int) string {
	return fmt.Sprintf("nodes: [{name: a}, {name: b}, {name: c}]\nbudgets: [{name: origin, limit: 300/s, allowances: [%d/month]}]", amount) + fleet.ListenerConfig
}

// awaitSpent waits until want requests are admitted and 100 more are refused.
func awaitSpent(t *testing.T, f *fleet.Fleet, load *fleet.Load, want int) {
	t.Helper()
	f.Await(fmt.Sprint(want, " are admitted"), func() bool { return load.Counts().Admitted >= want })
	refused := load.Counts().Refused
	f.Await("more are refused", func() bool { return load.Counts().Refused > refused+100 || load.Counts().Admitted > want })
	if got := load.Counts().Admitted; got != want {
		t.Fatalf("admitted %d, want %d", got, want)
	}
}

func TestACanaryRaisesNoAllowanceAndAnOperatorCorrectsIt(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, allowanceTrio(100))
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitShared(nodes...)
	load := f.Offer(fleet.Traffic{Rate: 50})
	awaitSpent(t, f, load, 100)
	nodes[0].MustRun("apply", "-f", f.File("budgets: [{name: origin, limit: 300/s, allowances: [30000/month]}]"), "--canary", "a", "--trial", "5m")
	awaitSpent(t, f, load, 100)
	t.Log(nodes[1].MustRun("correct", "--used", "40"))
	awaitSpent(t, f, load, 160)
	if out, code := nodes[1].Run("correct", "--used", "0", "--tenant", "nobody"); code == 0 || !strings.Contains(out, "no such allowance") {
		t.Errorf("exit code %d: %s", code, out)
	}
}

func TestANodeWhoseDirectoryIsDeletedServesOnWithinTheAllowance(t *testing.T) {
	t.Parallel()
	f := fleet.New(t, allowanceTrio(200))
	nodes := f.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "a", "b", "c")
	f.AwaitShared(nodes...)
	nodes[0].LoseDisk()
	admitted := 0
	f.Await("the node admits the whole allowance", func() bool {
		for range 5 {
			if nodes[0].Check(nil)/100 == 2 {
				admitted++
			}
		}
		return admitted >= 200
	})
	for range 50 {
		if n := nodes[admitted%3]; admitted > 200 || n.Check(nil)/100 == 2 {
			t.Fatalf("more than 200 were admitted")
		}
	}
	t.Log(nodes[0].Status().Alarms)
}
