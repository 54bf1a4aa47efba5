package charging

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/enforce/internal/tokenwait"
	"github.com/subak-io/subak/internal/queue"
)

// shadowWait is the wait that enforcement would allow a request. The zero value is none.
type shadowWait struct {
	request context.Context // only shows when the listener stops
	most    time.Duration
	node    *queue.Queue // only shows whether the node is cold; nil if the request waits only for fetched tokens
}

// QueuesFor states that a refused request would wait in the node's queue, with maxWait as in [Refusal].
// Charges in shadow mode then wait in that way, without the request.
func (bill *Bill) QueuesFor(ctx context.Context, node *queue.Queue, maxWait time.Duration) {
	bill.shadowWait = shadowWait{request: ctx, most: maxWait, node: node}
}

// predict starts the wait of an admitted bill's deferred tickets, if it has any. m may be nil.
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

// queuedPrediction is the wait of detached tickets by the rules of retry.go.
type queuedPrediction struct {
	biller *Biller
	bill   *Bill
	call   queue.Call
	began  time.Time
}

func (q *queuedPrediction) arrive() (done bool) {
	q.bill.SetWaits(true)
	if q.decide() {
		return true
	}
	if q.call.Most = q.refusal().RemainingWait(q.bill, nil); q.call.Most > 0 {
		return false
	}
	q.bill.SetWaits(false)
	q.decide()
	return true
}

func (q *queuedPrediction) wait() {
	ctx, admitted := context.Background(), false
	q.bill.NoRepeat()
	if q.bill.shadowWait.most > 0 {
		q.call.Needs = q.bill.AppendNeeds(nil)
	}
	ending, short := q.bill.Await(ctx, &q.biller.predictions, q.call, func(wait *admit.Wait) queue.AttemptResult {
		if admitted = q.decide(); admitted {
			return queue.AttemptResult{Done: true}
		}
		return q.biller.NextAttempt(ctx, q.bill, nil, q.refusal(), wait)
	})
	q.bill.SetWaits(false)
	refusedEarly := ending == queue.Infeasible && q.biller.refuseTickets(q.bill, short)
	if !admitted && !refusedEarly {
		q.decide()
	}
}

func (q *queuedPrediction) decide() (admitted bool) {
	tickets := q.bill.tickets()
	for i := range tickets {
		tickets[i].UseLatest()
	}
	q.bill.Decided = q.biller.now()
	return admit.DecideAll(q.bill.Decided, tickets)
}

func (q *queuedPrediction) refusal() Refusal {
	w := q.bill.shadowWait
	return Refusal{Cold: w.node.Cold(), MaxWait: w.most, Waited: time.Since(q.began)}
}
