package charging

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/httpserver"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/internal/queue"
)

// shadowWait is the wait that enforcement would allow a request. The zero value is none.
type shadowWait struct {
	request context.Context // only shows when the listener stops
	most    time.Duration
	node    *queue.Queue // only shows whether the node is cold; nil if the request waits only for fetched tokens
}

// QueuesFor states that a refused request would wait in the node's queue, with maxWait as in [waiting.Wait].
// Charges in shadow mode then wait in that way, without the request.
func (bill *Bill) QueuesFor(ctx context.Context, node *queue.Queue, maxWait time.Duration) {
	bill.shadowWait = shadowWait{request: ctx, most: maxWait, node: node}
}

// predict starts the wait of an admitted bill's deferred tickets, if it has any. m may be nil.
//
// A listener simulates at most 4,096 such waits at once.
func (b *Biller) predict(bill *Bill, m *Measurement) {
	tickets := bill.tickets()
	var p *tokenwait.Prediction
	var charges []Charge
	for i := range tickets {
		if !tickets[i].Deferred() {
			continue
		}
		if p == nil {
			p = new(tokenwait.Prediction)
		}
		to := bill.charges[i].To
		p.Add(tickets, tokenwait.Source{Index: i, Budget: to.Budget, Class: to.Name, Decisions: to.Decisions})
		charges = append(charges, bill.charges[i])
	}
	if p == nil {
		return
	}
	for i := range p.Tickets { // a measurement has added Extra to the cost already
		t := &p.Tickets[i]
		t.Request.Cost = max(t.Request.Cost-t.Extra, 1)
	}
	bill.Prediction = p
	b.startPrediction(bill, &Bill{charges: charges, several: p.Tickets, shadowWait: bill.shadowWait})
	if m != nil {
		m.prediction = p
		p.Correct(tickets, b.now)
	}
}

func (b *Biller) startPrediction(bill, detached *Bill) {
	call := detached.QueueCall()
	call.Most = bill.shadowWait.most
	call.Stop = httpserver.Leaving(bill.shadowWait.request)
	if bill.shadowWait.node == nil {
		bill.Prediction.Fetch(bill.tickets(), &b.predictions, call, b.now)
		return
	}
	q := &queuedPrediction{biller: b, bill: detached, call: call, began: time.Now()}
	bill.Prediction.Start(bill.tickets(), q.arrive, q.wait)
}

// queuedPrediction is the wait of detached tickets. It implements [waiting.Request].
type queuedPrediction struct {
	biller *Biller
	bill   *Bill
	call   queue.Call
	began  time.Time
}

func (q *queuedPrediction) arrive() (done bool) {
	if q.Try(keycheck.Attempt{Kind: keycheck.First}) == waiting.Decided {
		return true
	}
	if q.Refusal().Remaining(q.bill.shadowWait.most, 0) > 0 {
		return false
	}
	q.Try(keycheck.Attempt{Kind: keycheck.Final})
	return true
}

func (q *queuedPrediction) wait() {
	q.bill.NoRepeat()
	wait := waiting.Wait{
		Request: q, Budgets: detached{Queued{q.biller, q.bill}}, Queue: &q.biller.predictions,
		Entry: q.call, Began: q.began, Max: q.bill.shadowWait.most,
	}
	if wait.Run(context.Background()).End == queue.Stopped { // the prediction needs an outcome
		q.Try(keycheck.Attempt{Kind: keycheck.Final})
	}
}

func (q *queuedPrediction) Try(attempt keycheck.Attempt) waiting.Outcome {
	q.bill.SetAttempt(attempt)
	tickets := q.bill.tickets()
	for i := range tickets {
		tickets[i].UseLatest()
	}
	q.bill.Decided = q.biller.now()
	if enforce.DecideAll(q.bill.Decided, tickets) {
		return waiting.Decided
	}
	return waiting.Refused
}

func (q *queuedPrediction) Refusal() waiting.Refusal {
	return waiting.Refusal{Budgets: q.bill.Forecast(), Cold: q.bill.shadowWait.node.Cold()}
}

// detached is a queued bill whose outcome its prediction reports to the listener's counters.
type detached struct{ Queued }

func (d detached) RefuseFor(short queue.Shortfall) bool { return d.refuseTickets(short) }
