package charging

import (
	"context"
	"fmt"
	"time"

	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/httpserver"
	"github.com/subak-io/subak/internal/queue"
)

// This file has what is special about a request from a proxy with quotas.

// PayWhileCold replaces [Bill.PayOrFetch] at a node that has just started. The request waits for the
// node's first tokens. If none come within w.Most, it stays undecided and uncounted, and its proxy
// sends it again.
func (b *Biller) PayWhileCold(ctx context.Context, bill *Bill, w *FetchWait, pay func() (admitted bool)) (admitted, undecided bool) {
	bill.NoRepeat()
	bill.SetWaits(true)
	bill.QueuesFor(ctx, w.Queue, 0)
	if pay() {
		return true, false
	}
	call, began := bill.QueueCall(), time.Now()
	call.Most, call.Stop = w.Most, httpserver.Leaving(ctx)
	w.Waiting.Add(1)
	w.Ending, _ = bill.Await(ctx, w.Queue, call, func(wait *admit.Wait) queue.AttemptResult {
		admitted = pay()
		if admitted {
			return queue.AttemptResult{Done: true}
		}
		return b.NextAttempt(ctx, bill, nil, Refusal{Cold: true, Waited: time.Since(began)}, wait)
	})
	w.Waiting.Add(-1)
	w.Took = max(time.Since(began), 1)
	if w.Ending == queue.TimedOut {
		return false, true
	}
	bill.SetWaits(false)
	return admitted || pay(), false
}

// FloodMark returns the text that lets a proxy repeat the bill's refusal for other requests, or "" if it may
// not. The text has the seconds for which it may, and the budget, class and cost of those requests.
func (bill *Bill) FloodMark(onArrival bool) string {
	if len(bill.charges) != 1 {
		return ""
	}
	lasts, charge := bill.tickets()[0].FloodedFor(onArrival), &bill.charges[0]
	if lasts == 0 {
		return ""
	}
	return fmt.Sprintf("%.3f %s/%s/%d", lasts.Seconds(), charge.To.Budget, charge.To.Name, charge.Cost)
}
