package keylimit

import (
	"context"
	"time"

	"github.com/subak-io/subak/enforce/internal/keyapi"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/internal/queue"
)

// waitingCheck is a check whose request waits while only earlier requests without a status refuse it.
type waitingCheck struct{ *keycheck.Check }

// PayFor implements keyapi.Check.
func (c waitingCheck) PayFor(ctx context.Context, r keyapi.Request) (keyapi.Result, bool) {
	result, ok := c.Check.PayFor(ctx, r, keycheck.Attempt{ForStatus: true})
	if ok || !c.Waiter().WillWait() {
		return result, ok
	}
	wait := waiting.Wait{
		Request: statusWaiter{ctx, c.Check}, Queue: c.Waiter().StatusQueue(), Entry: waiting.Entry(queue.Call{}, c.Check),
		Began: time.Now(), Max: keycheck.StatusWait, NoFinalAttempt: true,
	}
	end := wait.Run(ctx)
	if !end.Decided && !end.EarlyByKey {
		c.Waiter().GiveUp()
	}
	return c.Outcome().Result(), end.Decided
}

// statusWaiter implements [waiting.Request].
type statusWaiter struct {
	ctx   context.Context
	check *keycheck.Check
}

func (w statusWaiter) Try(attempt keycheck.Attempt) waiting.Outcome {
	switch {
	case w.check.Pay(w.ctx, attempt):
		return waiting.Decided
	case w.check.Waiter().AwaitsStatus():
		return waiting.Refused
	}
	return waiting.Hopeless
}

func (w statusWaiter) Refusal() waiting.Refusal { return waiting.Refusal{Keys: w.check, ByKey: true} }
