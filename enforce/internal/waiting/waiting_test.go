package waiting_test

import (
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/internal/waiting"
	"github.com/subak-io/subak/internal/keylimit"
	"github.com/subak-io/subak/internal/keylimit/keylimittest"
	"github.com/subak-io/subak/internal/keylimit/policy"
	"github.com/subak-io/subak/internal/queue"
)

const ms = time.Millisecond

func now() int64 { return time.Now().UnixNano() }

// frontend has one budget, and optionally a key limit. It must be created in a synctest bubble.
type frontend struct {
	limiter *enforce.Limiter
	keys    *keycheck.Checker
	queue   queue.Queue
	gauge   atomic.Int64
}

// newFrontend returns a frontend whose budget is empty, and earns the given units per second.
func newFrontend(rate allocator.Rate) *frontend {
	f := &frontend{limiter: enforce.NewLimiter(enforce.LimiterConfig{Classes: 1}, now())}
	f.setRate(rate)
	return f
}

func (f *frontend) setRate(rate allocator.Rate) {
	f.limiter.Schedule().Set(now(), []bucket.Step{{Until: math.MaxInt64, Total: rate * allocator.Unit, Classes: []allocator.Rate{rate * allocator.Unit}}})
}

// limitKeys allows each key one request a minute.
func (f *frontend) limitKeys(t *testing.T) {
	m := keylimittest.Three(t, ms)[0]
	m.Set(keylimit.NewLimits([]policy.Limit{keylimittest.Limit(1)}, keylimit.Environment{Counter: m.Counter, Wall: time.Now}))
	f.keys = keycheck.New(&m.Service, answer.Plain)
}

// request implements waiting.Request and waiting.Budgets for one unit of a frontend's budget.
type request struct {
	*frontend
	key      string
	outcome  waiting.Outcome // replaces Refused
	tickets  []enforce.Ticket
	check    *keycheck.Check
	byKey    bool
	attempts []keycheck.Attempt
}

func (r *request) Try(a keycheck.Attempt) waiting.Outcome {
	r.attempts = append(r.attempts, a)
	if r.key != "" {
		r.check.Close()
		r.check = r.keys.Open()
		_ = r.check.AddCall(keycheck.Call{Limit: "per-key", Cost: 1}, []string{r.key})
	}
	r.byKey = !r.check.Pay(context.Background(), a)
	enforce.Mode{Waits: a.WillRetry(), Queued: a.IsRetry()}.Apply(r.tickets)
	if r.byKey {
		return r.outcome
	}
	admitted := enforce.DecideAll(now(), r.tickets)
	r.check.Finish(admitted)
	if admitted {
		return waiting.Decided
	}
	return r.outcome
}

func (r *request) Refusal() waiting.Refusal {
	refusal := waiting.Refusal{Keys: r.check, ByKey: r.byKey, Cold: r.queue.Cold()}
	if !r.byKey {
		refusal.Budgets = enforce.OutlookOf(now(), r.tickets)
	}
	return refusal
}

func (r *request) AppendNeeds(to []queue.Need) []queue.Need {
	return append(to, enforce.Needs(r.tickets)...)
}

func (r *request) AppendSupplies(to []queue.Supply) []queue.Supply {
	return r.tickets[0].AppendSupplies(to, now())
}

func (r *request) Lead(w *enforce.Wait, o enforce.Outlook, waited time.Duration) queue.AttemptResult {
	return w.Lead(now(), r.tickets, o, waited)
}

func (r *request) EndWait() {}

func (r *request) RefuseFor(short queue.Shortfall) bool {
	enforce.Mode{}.Apply(r.tickets)
	enforce.RefuseAll(now(), r.tickets, 0, cause.Cause(short.Cause))
	return true
}

// run makes a request's first attempt, and lets it wait with the given settings if that is refused.
func (f *frontend) run(ctx context.Context, r *request, w *waiting.Wait) waiting.Result {
	r.frontend, r.tickets = f, []enforce.Ticket{{Limiter: f.limiter, Request: enforce.Request{Cost: 1}}}
	if r.Try(keycheck.Attempt{Kind: keycheck.First}) == waiting.Decided {
		return waiting.Result{Decided: true}
	}
	w.Request, w.Budgets, w.Queue, w.Gauge = r, r, &f.queue, &f.gauge
	w.Entry, w.Began = waiting.Entry(w.Entry, r.check), time.Now()
	return w.Run(ctx)
}

func (r *request) finals() (n int) {
	for _, a := range r.attempts {
		if a.Kind == keycheck.Final {
			n++
		}
	}
	return n
}

func (f *frontend) counts() enforce.Counts {
	var counts [1]enforce.Counts
	f.limiter.Counts(counts[:])
	return counts[0]
}

func TestAWaitEndsInTimeAndItsRequestIsCountedOnceUnlessNobodyIsLeftToRespondTo(t *testing.T) {
	stopped := make(chan struct{})
	close(stopped)
	for name, c := range map[string]struct {
		rate    allocator.Rate
		wait    *waiting.Wait
		outcome waiting.Outcome
		cancel  time.Duration
		end     queue.EndReason
		took    time.Duration
		finals  int
	}{
		"admitted":             {rate: 4, wait: &waiting.Wait{Max: time.Second}, took: 250 * ms},
		"too late":             {wait: &waiting.Wait{Max: 333 * ms}, end: queue.TimedOut, took: 333 * ms, finals: 1},
		"an earlier timeout":   {wait: &waiting.Wait{Max: time.Second, Timeout: 33 * ms}, end: queue.TimedOut, took: 33 * ms, finals: 1},
		"no final attempt":     {wait: &waiting.Wait{Max: 333 * ms, NoFinalAttempt: true}, end: queue.TimedOut, took: 333 * ms},
		"the frontend is busy": {wait: &waiting.Wait{Max: 333 * ms}, outcome: waiting.Busy, end: queue.TimedOut, took: 333 * ms, finals: 1},
		"hopeless":             {wait: &waiting.Wait{Max: time.Second}, outcome: waiting.Hopeless, finals: 1},
		"canceled":             {wait: &waiting.Wait{Max: time.Second}, cancel: 33 * ms, end: queue.Canceled, took: 33 * ms},
		"stopped":              {wait: &waiting.Wait{Max: time.Second, Entry: queue.Call{Stop: stopped}}, end: queue.Stopped},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if c.cancel > 0 {
				time.AfterFunc(c.cancel, cancel)
			}
			f, r := newFrontend(c.rate), &request{outcome: c.outcome}
			got := f.run(ctx, r, c.wait)
			if got.End != c.end || got.Took <= 0 || (got.Took-c.took).Abs() > 2*ms || got.Decided != (c.rate > 0) || r.finals() != c.finals {
				t.Errorf("%s: got %+v and %d final attempts", name, got, r.finals())
			}
			registered, _ := f.limiter.Savings().Waiting(0)
			if counted := got.Decided || c.finals > 0; (f.counts().Offered == 1) != counted || registered != 0 || f.gauge.Load() != 0 {
				t.Errorf("%s: got %+v, with %d units registered and %d in the queue", name, f.counts(), registered, f.gauge.Load())
			}
		})
	}
}

// Four requests may wait for 2.5 s at a budget that earns one unit a second.
func TestARequestThatCannotBeAdmittedInTimeIsRefusedEarlyUnlessTheNodeIsCold(t *testing.T) {
	for cold, wantEarly := range map[bool]int{false: 2, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			f, results := newFrontend(1), make([]waiting.Result, 4)
			f.queue.SetCold(cold)
			var all sync.WaitGroup
			for i := range results {
				all.Go(func() {
					r := &request{}
					results[i] = f.run(t.Context(), r, &waiting.Wait{Max: 2500 * ms, Timeout: 2500 * ms})
					if results[i].EarlyByBudget && (r.finals() > 0 || results[i].Took > 500*ms || results[i].EarlyByKey) {
						t.Errorf("got %+v with %d final attempts", results[i], r.finals())
					}
				})
				synctest.Wait()
			}
			time.Sleep(500 * ms)
			if got := f.gauge.Load(); got != int64(4-wantEarly) || f.limiter.Awaited(now(), 0).Cold != cold {
				t.Errorf("cold %t: %d requests wait, which the node sees as %+v", cold, got, f.limiter.Awaited(now(), 0))
			}
			all.Wait()
			if !results[0].Decided || !results[1].Decided || results[3].EarlyByBudget == cold || f.counts() != (enforce.Counts{Offered: 4, Admitted: 2, Refused: 2}) {
				t.Errorf("cold %t: got %+v and %+v", cold, results, f.counts())
			}
		})
	}
}

func TestRequestsWaitForTheirKeyInOrderAndOnlyAsManyAsItCanAdmit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, results := newFrontend(100), make([]waiting.Result, 4)
		f.limitKeys(t)
		var all sync.WaitGroup
		for i, key := range []string{"a", "a", "a", "b"} {
			all.Go(func() { results[i] = f.run(t.Context(), &request{key: key}, &waiting.Wait{Max: 90 * time.Second}) })
			time.Sleep(time.Second)
		}
		all.Wait()
		if second := results[1]; !second.Decided || second.Took < 58*time.Second || second.Took > 61*time.Second {
			t.Errorf("the second request: got %+v", second)
		}
		if third := results[2]; !third.EarlyByKey || third.EarlyByBudget || third.Took > time.Second || results[3] != (waiting.Result{Decided: true}) {
			t.Errorf("the third request: got %+v, and another key %+v", third, results[3])
		}
	})
}

func TestARequestKeepsNoTokensFromOthersWhileItsKeyRefusesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFrontend(0)
		f.limitKeys(t)
		var all sync.WaitGroup
		all.Go(func() { f.run(t.Context(), &request{key: "a"}, &waiting.Wait{Max: 90 * time.Second}) })
		time.Sleep(time.Second + ms/2)
		before, _ := f.limiter.Savings().Waiting(0)
		for began := time.Now(); ; time.Sleep(ms) {
			other := f.keys.Open()
			if err := other.AddCall(keycheck.Call{Limit: "per-key", Cost: 1}, []string{"a"}); err != nil || time.Since(began) > time.Minute {
				t.Fatalf("another request cannot spend the key: %v", err)
			}
			if other.Pay(t.Context(), keycheck.Attempt{}) {
				break
			}
		}
		time.Sleep(time.Second)
		if after, _ := f.limiter.Savings().Waiting(0); before != 1 || after != 0 {
			t.Errorf("%d units are registered, and %d once the key is spent", before, after)
		}
		f.setRate(10)
		all.Wait()
	})
}

func TestOnlyAConfiguredWaitIsOrderedAcrossNodes(t *testing.T) {
	for name, c := range map[string]struct {
		wait *waiting.Wait
		want bool
	}{
		"configured":    {&waiting.Wait{Max: time.Second}, true},
		"for its class": {&waiting.Wait{Max: time.Second, ForClass: true}, false},
		"only cold":     {&waiting.Wait{}, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f, r := newFrontend(0), &request{key: "a"}
			f.limitKeys(t)
			f.queue.SetCold(true)
			f.run(t.Context(), r, c.wait)
			queued := r.attempts[slices.IndexFunc(r.attempts, func(a keycheck.Attempt) bool { return a.Kind == keycheck.Queued })]
			if queued.Ordered != c.want || (queued.Place != nil) != c.want || queued.ForClass != c.wait.ForClass {
				t.Errorf("%s: got %+v", name, queued)
			}
		})
	}
}

func TestARequestMayWaitForTheLongestOfItsReasons(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		refusal   waiting.Refusal
		max, want time.Duration // after it has waited for a second
	}{
		"configured":             {waiting.Refusal{}, 3 * s, 2 * s},
		"its time is over":       {waiting.Refusal{}, s / 2, 0},
		"a fetch":                {waiting.Refusal{Budgets: enforce.Outlook{FetchWait: 5 * s}}, 3 * s, 4 * s},
		"a cold node":            {waiting.Refusal{Cold: true}, 0, 3 * s},
		"longer than that":       {waiting.Refusal{Cold: true}, 9 * s, 8 * s},
		"a key at a cold node":   {waiting.Refusal{Cold: true, ByKey: true}, 0, 0},
		"a key":                  {waiting.Refusal{ByKey: true}, 3 * s, 2 * s},
		"a key and an allowance": {waiting.Refusal{ByKey: true, Budgets: enforce.Outlook{Earliest: time.Hour}}, 3 * s, 0},
		"a key and a huge cost":  {waiting.Refusal{ByKey: true, Budgets: enforce.Outlook{Never: true}}, 3 * s, 0},
	} {
		if got := c.refusal.Remaining(c.max, s); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
