package gossip

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyRoutineRowsArriveWithoutASignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		defer c.stop()
		c.startAll(2)
		c.within(time.Minute, "both are live", c.see(1))
		from, to := c.nodes[0], c.nodes[1]
		each := func(string, bool) []byte { return row("each", 1, 1) }
		for name, test := range map[string]struct {
			send    func()
			signals bool
		}{
			"an unchanged row for one peer": {func() { from.PublishEach(false, each) }, false},
			"a changed row for one peer":    {func() { from.PublishEach(true, each) }, true},
			"a row for all":                 {func() { from.Publish(row("all", 1, 1), false) }, true},
			"a unicast packet":              {func() { _ = from.SendTo(nameOf(1), row("one", 1, 1)) }, true},
		} {
			select {
			case <-to.Arrivals():
			default:
			}
			before := counter(to.metrics.received.WithLabelValues(Direct.String()))
			test.send()
			time.Sleep(2 * defaultDelay)
			if counter(to.metrics.received.WithLabelValues(Direct.String())) != before+1 {
				t.Errorf("%s has not arrived", name)
			}
			if signalled := len(to.Arrivals()) > 0; signalled != test.signals {
				t.Errorf("%s: signalled %v, want %v", name, signalled, test.signals)
			}
		}
	})
}

func TestRoutineRowsAreSignalledBeforeTheInboxIsFull(t *testing.T) {
	r := receiver{sharedState: &sharedState{metrics: newMetrics()}, inbox: make(chan Message, 8), arrivals: make(chan struct{}, 1)}
	for len(r.arrivals) == 0 && len(r.inbox) < cap(r.inbox) {
		r.enqueue(&frame{routine: true}, Direct)
	}
	if len(r.inbox) != cap(r.inbox)/2 {
		t.Errorf("signalled at %d of %d messages, want half", len(r.inbox), cap(r.inbox))
	}
}
