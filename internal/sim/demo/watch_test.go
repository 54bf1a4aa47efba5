package demo

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/internal/sim/rig"
)

// statusWith returns a node status with the figures that a watcher reads.
func statusWith(uptime, share float64, admitted uint64) *api.Status {
	return &api.Status{Ready: true, Uptime: uptime, Budgets: []api.Budget{
		{Name: "other", Share: 1e9},
		{Name: rig.BudgetName, Base: 100, Ceiling: 100, Share: share, Classes: []api.Class{{Admitted: admitted}, {Admitted: 1}}},
	}}
}

func testWatcher(nodes int) *watcher {
	p := script(1000, 1)
	w := newWatcher(&p, make([]statusClient, nodes), nil, time.Now())
	w.enter(0)
	return w
}

func TestSumsAreTakenOverCompletePollsOnly(t *testing.T) {
	w := testWatcher(2)
	w.recordPoll(0, 1, []*api.Status{statusWith(1, 600, 0), statusWith(1, 300, 0)})
	w.recordPoll(2, 3, []*api.Status{statusWith(2, 1100, 0), nil}) // one node is missing, so this poll is ignored
	w.killedNode(1)
	w.recordPoll(4, 5, []*api.Status{statusWith(3, 950, 0), nil}) // the missing node is known to be dead, so this poll counts
	phases, _, _ := w.summary()
	if ph := phases[0]; ph.Polls != 3 || ph.PollsFull != 2 || ph.SharesPeak != 950 || ph.SharesSteady != 0 {
		t.Errorf("phase %+v, want 3 polls, 2 complete, peak 950", ph)
	}
	w.startedNode(1)
	w.recordPoll(6, 7, []*api.Status{statusWith(4, 950, 0), statusWith(0.1, 60, 0)})
	if phases, _, _ = w.summary(); phases[0].SharesPeak != 1010 || phases[0].SharesSteady != 900 {
		t.Errorf("phase %+v, want a single peak of 1010 and a steady 900", phases[0])
	}
}

func TestALoanThatMovesBetweenTwoSnapshotsCountsOnce(t *testing.T) {
	for name, c := range map[string]struct{ lenderShare, lent, want float64 }{
		"the lender's snapshot is from before the loan": {100, 0, 200},
		"both snapshots show the loan":                  {70, 30, 200},
		"the lender enforces more than it has kept":     {100, 30, 230},
	} {
		w, lender, borrower := testWatcher(2), statusWith(1, c.lenderShare, 0), statusWith(1, 130, 0)
		lender.Budgets[1].Lent, borrower.Budgets[1].Borrow = c.lent, 30
		w.recordPoll(0, 1, []*api.Status{lender, borrower})
		if phases, _, _ := w.summary(); phases[0].SharesPeak != c.want || w.liveView(0, 0).shares != c.want {
			t.Errorf("%s: the report has %v and the view %v, want %v", name, phases[0].SharesPeak, w.liveView(0, 0).shares, c.want)
		}
	}
}

func TestCountersGoOnOverARestart(t *testing.T) {
	w := testWatcher(1)
	w.recordPoll(0, 1, []*api.Status{statusWith(10, 0, 500)})
	w.killedNode(0)
	w.recordPoll(2, 3, []*api.Status{nil})
	w.recordPoll(2, 3, []*api.Status{statusWith(10.1, 0, 510)}) // this response was in flight when the node was killed
	w.startedNode(0)
	w.recordPoll(4, 5, []*api.Status{statusWith(0.2, 0, 800)}) // a higher count, but the lower uptime shows a restart
	w.recordPoll(6, 7, []*api.Status{statusWith(0.4, 0, 10)})  // a second restart
	if got, want := w.polls[4].admitted, uint64(501+801+11); got != want {
		t.Errorf("admitted %d, want %d", got, want)
	}
	if w.backAt != 5 || w.baseAt != 5 {
		t.Errorf("back at %d, base at %d, want both at 5", w.backAt, w.baseAt)
	}
}

func TestTheFullestWindowBetweenPollsIsFound(t *testing.T) {
	w := testWatcher(1)
	// With a limit of 1000/s, a burst of 1 s and 10 token buckets, 2,010 requests may be
	// admitted between the begin of one poll and the end of another 1 s later.
	at := func(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
	for _, p := range []struct {
		begin, end float64
		admitted   uint64
	}{{0, 0.01, 0}, {1, 1.01, 500}, {1.5, 1.51, 1720}, {3, 3.01, 1800}} {
		s := statusWith(p.end+1, 0, p.admitted)
		s.Time = w.start.Add(at(p.begin)) // the snapshot was taken when the poll began
		w.recordPoll(at(p.begin), at(p.end), []*api.Status{s})
	}
	phases, _, _ := w.summary()
	n := phases[0].Counters
	// The fullest window lasts from 1 s to 1.51 s. It has 1,220 admissions, and its bound is 1,520.
	if n.Peak != 1220 || n.Window != 510*time.Millisecond || n.Bound != 1520 {
		t.Errorf("fullest %+v, want 1220 of 1520 in 510ms", n)
	}
}

func TestASnapshotsTimestampIsUsedIfPlausible(t *testing.T) {
	w := testWatcher(1)
	for _, c := range []struct{ says, want time.Duration }{
		{2900 * time.Millisecond, 2900 * time.Millisecond}, // a cached snapshot
		{3050 * time.Millisecond, 3050 * time.Millisecond}, // a fresh snapshot, taken after the poll began
		{time.Hour, 1800 * time.Millisecond},               // the wall clock has jumped
		{-time.Hour, 1800 * time.Millisecond},
	} {
		s := &api.Status{Time: w.start.Add(c.says)}
		if got := w.snapshotTime(s, 3*time.Second, 3100*time.Millisecond); got != c.want {
			t.Errorf("snapshot of %v: taken at %v, want %v", c.says, got, c.want)
		}
	}
}

type fakeNode struct {
	status api.Status
	err    error
}

func (f fakeNode) Status(context.Context) (api.Status, error) { return f.status, f.err }

func TestANodeThatDoesNotAnswerIsNotUp(t *testing.T) {
	p := script(1000, 1)
	w := newWatcher(&p, []statusClient{fakeNode{status: *statusWith(1, 10, 5)}, fakeNode{err: errors.New("gone")}}, nil, time.Now())
	w.pollOnce(t.Context())
	s := w.liveView(1, time.Second)
	if s.nodes[0].state != "" || s.nodes[1].state != "no response" || s.shares != 10 || w.polls[0].complete {
		t.Errorf("view %+v", s)
	}
}
