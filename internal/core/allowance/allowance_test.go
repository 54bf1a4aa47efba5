package allowance

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/base/calendar"
	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/model/epoch"
)

// testCluster runs Trackers over a network that can delay and lose rows.
type testCluster struct {
	*rand.Rand
	now           int64
	amount, spent int64
	nodes         []*member
	roster        []string
	root          uint64
	syncs         bool // whether sync messages are delivered; they arrive immediately
}

type member struct {
	*Tracker
	name     string
	inc      uint64
	disk     *Stored
	diskFull bool
	pending  bool // the member's epoch is not in force
	calendar calendar.Calendar
	inbox    map[string][]sentPart
}

type sentPart struct {
	from, to uint64 // incarnations
	part     []byte
}

func newTestCluster(seed uint64, nodes int, amount int64) *testCluster {
	l := &testCluster{Rand: rand.New(rand.NewPCG(seed, 1)), now: 1, root: seed<<32 | 1<<62, amount: amount}
	for i := range nodes {
		l.roster = append(l.roster, fmt.Sprint("n", i))
	}
	for _, name := range l.roster {
		m := &member{name: name, inbox: map[string][]sentPart{}}
		l.nodes = append(l.nodes, m)
		l.start(m)
	}
	return l
}

func (l *testCluster) start(m *member) {
	m.inc++
	m.Tracker = New(Config{Self: m.name, Root: l.root, Incarnation: func() uint64 { return m.inc }, Send: l.post(m), Stored: m.disk, First: m.inc == 1, Save: func(s Stored) error {
		if m.diskFull {
			return errors.New("disk full")
		}
		m.disk = &s
		return nil
	}})
	l.configure(m)
}

func (l *testCluster) configure(m *member) {
	m.SetCalendar(m.calendar)
	m.Configure([]Budget{{"b", []epoch.Allowance{{Amount: l.amount, Per: calendar.Month}}, &bucket.Allowance{}, 1, 1e6, false}}, Roster{Names: l.roster})
	l.step(m)
}

func (l *testCluster) step(m *member) {
	l.now += int64(200*time.Millisecond) / int64(len(l.nodes))
	m.Step(l.now, time.Unix(1_800_000_000, l.now), !m.pending)
	part := m.AppendPart(0, nil)
	for _, o := range l.nodes {
		if o != m {
			o.inbox[m.name] = append(o.inbox[m.name], sentPart{m.inc, o.inc, part})
		}
	}
}

// deliver drops up to skip queued rows, and delivers the next one.
func (l *testCluster) deliver(from, to *member, skip int) {
	if q := to.inbox[from.name]; len(q) > 0 {
		q = q[min(skip, len(q)-1):]
		to.Read(l.now, from.name, q[0].from, q[0].to == to.inc, q[0].part)
		to.inbox[from.name] = q[1:]
	}
}

func (l *testCluster) spend(m *member, cost int64) {
	if m.open[0].purse.Take(cost) {
		l.spent += cost
	}
}

// rounds runs n steps on a group of nodes, and delivers all their rows. The first nodes of the
// group receive requests; busy is their number.
func (l *testCluster) rounds(n int, group []*member, busy int) {
	for range n {
		for i, m := range group {
			for k := 0; i < busy && k < 50; k++ {
				l.spend(m, 1)
			}
			l.step(m)
			for _, o := range group {
				l.deliver(m, o, 1<<30)
			}
		}
	}
}

func TestNoScheduleExceedsTheAllowance(t *testing.T) {
	seeds, used := uint64(200), int64(0)
	if !tier.Full() {
		seeds = 30
	}
	for seed := range seeds {
		l := newTestCluster(seed, 2+int(seed%4), 1000)
		side := 0
		for range 2000 {
			i, j := l.IntN(len(l.nodes)), l.IntN(len(l.nodes))
			switch m, x := l.nodes[i], l.IntN(1000); {
			case x < 4:
				l.start(m)
			case x < 8:
				l.nodes[0].disk = nil
				l.start(l.nodes[0])
			case x < 16:
				side = l.IntN(32) * l.IntN(2)
			case x < 30:
				m.diskFull = l.IntN(4) == 0
			case x < 130:
				l.spend(m, 1+l.Int64N(1<<(seed%10)))
			case x < 330:
				l.step(m)
			case side>>i&1 == side>>j&1:
				l.deliver(m, l.nodes[j], l.IntN(3))
			}
			spendable := l.spent
			for _, m := range l.nodes {
				spendable += m.open[0].purse.Left()
			}
			if spendable > l.amount {
				t.Fatalf("seed %d: %d are spent or in purses", seed, spendable)
			}
		}
		used += l.spent
	}
	if used < int64(seeds)*200 {
		t.Errorf("only %d were spent on average, so the schedules prove little", used/int64(seeds))
	}
}

func TestTheLastUnitIsSpentWhereverRequestsArrive(t *testing.T) {
	for _, c := range []struct {
		nodes, busy int
		amount      int64
	}{{1, 1, 1000}, {3, 1, 1}, {3, 3, 1}, {5, 1, 3000}, {5, 5, 3000}, {22, 7, 10_000}} {
		l := newTestCluster(1, c.nodes, c.amount)
		l.rounds(150, l.nodes, c.busy)
		if s := l.nodes[0].Status(l.now)[0]; l.spent != c.amount || s.Used != c.amount || !s.Spent {
			t.Errorf("%+v: spent %d, status %+v", c, l.spent, s)
		}
	}
}

func TestANodeThatLostItsStateDoesNotCountTowardsAMajority(t *testing.T) {
	l := newTestCluster(1, 3, 1000)
	l.rounds(60, l.nodes[:2], 1)
	l.nodes[1].disk = nil
	l.start(l.nodes[1])
	l.rounds(60, l.nodes[1:], 2)
	if l.spent != 1000 || !l.nodes[2].Status(l.now)[0].Waiting {
		t.Errorf("spent %d, status %+v", l.spent, l.nodes[2].Status(l.now))
	}
}

func TestAMajorityOfANewRosterLearnsTheOldClaimsFirst(t *testing.T) {
	l := newTestCluster(1, 5, 1000)
	l.rounds(60, l.nodes[2:], 3)
	l.roster = l.roster[:3]
	for _, m := range l.nodes {
		l.configure(m)
	}
	l.rounds(60, l.nodes[:2], 2)
	l.rounds(60, l.nodes[:3], 3)
	if s := l.nodes[0].Status(l.now)[0]; l.spent != 1000 || s.Used != 1000 {
		t.Errorf("spent %d, status %+v", l.spent, s)
	}
}

func TestAChangedAmountCountsWhatWasSpent(t *testing.T) {
	l := newTestCluster(1, 3, 1_000_000)
	l.rounds(10, l.nodes, 1)
	for _, l.amount = range []int64{1000, 1500} {
		for _, m := range l.nodes {
			l.configure(m)
		}
		l.rounds(80, l.nodes, 3)
		if l.spent != l.amount {
			t.Errorf("spent %d of %d", l.spent, l.amount)
		}
	}
}

func TestACleanRestartLosesNothingAndACrashLittle(t *testing.T) {
	for clean, lost := range map[bool]int64{true: 0, false: 500} { // a crash loses the units for two seconds of requests
		l := newTestCluster(1, 3, 5000)
		l.rounds(30, l.nodes, 1)
		if clean {
			l.nodes[0].Close()
		}
		l.start(l.nodes[0])
		l.rounds(150, l.nodes, 1)
		if l.spent > 5000 || l.spent < 5000-lost {
			t.Errorf("clean %v: spent %d", clean, l.spent)
		}
	}
}

func TestAnIdleClusterStopsSaving(t *testing.T) {
	for _, amount := range []int64{1, 7, 100, 1e9} {
		l := newTestCluster(1, 5, amount)
		l.rounds(40, l.nodes, 0)
		disk := l.nodes[0].disk
		l.rounds(40, l.nodes, 0)
		if disk != l.nodes[0].disk {
			t.Errorf("an allowance of %d is still being saved", amount)
		}
	}
}

func TestDamagedPartsDoNotPanic(t *testing.T) {
	for seed := range uint64(100) {
		l := newTestCluster(seed, 3, 1000)
		for range 10 {
			l.rounds(1, l.nodes, 3)
			part := l.nodes[1].AppendPart(0, nil)
			part[l.IntN(len(part))] = byte(l.Uint32())
			l.nodes[0].Read(l.now, "n1", 1, true, part[:l.IntN(len(part)+1)])
		}
	}
	if newTestCluster(1, 2, 1).nodes[0].Read(1, "n1", 1, true, []byte{1, 2, 3}) {
		t.Error("three bytes passed as a table")
	}
}

func TestANodeThatCannotSaveSpendsNothingTwice(t *testing.T) {
	l := newTestCluster(1, 1, 1000)
	l.nodes[0].diskFull = true
	l.rounds(40, l.nodes, 1)
	l.nodes[0].diskFull = false
	l.start(l.nodes[0])
	l.rounds(40, l.nodes, 1)
	if l.spent != 1000 {
		t.Errorf("spent %d", l.spent)
	}
}

func TestAnOldRowIsNoVoteForANodeThatLostItsState(t *testing.T) {
	l := newTestCluster(1, 2, 1000)
	old, m := l.nodes[1].AppendPart(0, nil), l.nodes[0]
	l.rounds(60, l.nodes, 1)
	m.disk = nil
	l.start(m)
	m.Read(l.now, "n1", 1, false, old)
	l.step(m)
	if m.open[0].Complete {
		t.Error("the empty table counts as complete")
	}
}

func TestTheCountOutlivesAllNodesThatAreReplacedInTurn(t *testing.T) {
	l := newTestCluster(1, 3, 20_000)
	for i := range 20 {
		l.rounds(10, l.nodes, 1)
		l.nodes[0].cfg.Save = nil // as without a disk
		l.nodes[0].Leave()
		l.rounds(1, l.nodes, 0)
		fresh := &member{name: fmt.Sprint("pod", i), inc: 1, inbox: map[string][]sentPart{}}
		l.nodes, l.roster = append(l.nodes[1:], fresh), append(l.roster[1:], fresh.name)
		l.start(fresh)
		for _, m := range l.nodes {
			l.configure(m)
		}
	}
	l.rounds(200, l.nodes, 3)
	if l.spent != l.amount {
		t.Errorf("spent %d of %d", l.spent, l.amount)
	}
}

func TestNodesThatClaimTheLastUnitsTogetherDoNotCollideForEver(t *testing.T) {
	for seed := range uint64(20) {
		l := newTestCluster(seed, 3, 1000)
		for round := 0; l.spent < l.amount; round++ {
			if round == 300 {
				t.Fatalf("seed %d: only %d were spent", seed, l.spent)
			}
			l.now += int64(time.Second) // a slow tick
			for _, m := range l.nodes { // all nodes step before any receives the others' rows
				for range 50 {
					l.spend(m, 1)
				}
				l.step(m)
			}
			for _, from := range l.nodes {
				for _, to := range l.nodes {
					l.deliver(from, to, 1<<30)
				}
			}
		}
	}
}

func TestClaimsRiseWhileAChangeOfTheRosterIsPending(t *testing.T) {
	l := newTestCluster(1, 3, 100_000)
	l.rounds(10, l.nodes, 0)
	l.roster = l.roster[:2]
	for _, m := range l.nodes[:2] {
		m.pending, m.cfg.Save = true, nil
		l.configure(m)
	}
	const rounds = 200
	l.rounds(rounds, l.nodes[:2], 2)
	if l.spent < rounds*100*95/100 {
		t.Errorf("%d of %d requests passed", l.spent, rounds*100)
	}
}

func TestAMemberThatIsBeingRemovedConfirmsNothing(t *testing.T) {
	l := newTestCluster(1, 3, 10_000)
	l.rounds(10, l.nodes, 0)
	m := l.nodes[0]
	l.roster, m.pending = []string{"n0", "n2"}, true
	l.configure(m)
	granted := m.open[0].Granted
	l.rounds(100, l.nodes[:2], 1)
	if l.spent > granted {
		t.Errorf("%d were spent, of which the other member that stays knows %d", l.spent, granted)
	}
}
