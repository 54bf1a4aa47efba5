package enforce

import (
	"time"

	"github.com/subak-io/subak/enforce/bucket"
	"github.com/subak-io/subak/internal/queue"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// SharedBuckets adapts a Limiter to the sharedbucket.Buckets interface that the core uses.
type SharedBuckets Limiter

// Savings returns the interface through which the node exchanges stored tokens with its peers, for
// a budget whose bucket is shared by the cluster. It is for use by the node only.
func (l *Limiter) Savings() sharedbucket.Buckets { return (*SharedBuckets)(l) }

// SetRoom implements sharedbucket.Buckets.
func (s *SharedBuckets) SetRoom(now int64, r *sharedbucket.Capacity) { s.buckets.SetCapacity(now, r) }

// Rate implements sharedbucket.Buckets.
func (s *SharedBuckets) Rate(now int64, class int) int64 { return int64(s.buckets.At(now).Rate(class)) }

// Withdraw implements sharedbucket.Buckets.
func (s *SharedBuckets) Withdraw(now int64, class int, maximum, floor int64) int64 {
	return s.buckets.At(now).Withdraw(class, maximum, floor)
}

// Deposit implements sharedbucket.Buckets.
func (s *SharedBuckets) Deposit(now int64, class int, tokens int64) {
	s.buckets.At(now).Deposit(class, tokens)
}

// Spilled implements sharedbucket.Buckets.
func (s *SharedBuckets) Spilled(class int) int64 { return s.buckets.Spilled(class) }

// Level implements sharedbucket.Buckets.
func (s *SharedBuckets) Level(now int64, class int) (tokens, size int64) {
	v := s.buckets.At(now)
	return min(v.Tokens(class), v.Tokens(bucket.Budget)), v.Size(class)
}

// Spendable implements sharedbucket.Buckets.
func (s *SharedBuckets) Spendable(now int64, class int) int64 {
	return s.buckets.At(now).Spendable(class)
}

// Grantable implements sharedbucket.Buckets.
func (s *SharedBuckets) Grantable(now int64, class int) int64 {
	return s.buckets.At(now).Grantable(class)
}

// Want implements sharedbucket.Buckets.
func (s *SharedBuckets) Want(now int64, class int) (out sharedbucket.TokenDemand) {
	if !s.buckets.HoldsPeriod() {
		out.Claim, out.Claims = s.buckets.Waiters(class).Claimed()
		return out
	}
	w := &s.deficits[class]
	if now < w.shortUntil.Load() {
		out.Short = sizeFor(w.short.Load())
	}
	out.Claim, out.Claims = sizeFor(w.claimed(now)), w.claims.Load()
	return out
}

// SetObtainable implements sharedbucket.Buckets.
func (s *SharedBuckets) SetObtainable(class int, size int64) {
	s.buckets.Waiters(class).SetObtainable(size)
}

// Advise implements sharedbucket.Buckets.
func (s *SharedBuckets) Advise(class int, a sharedbucket.Advice) {
	if was := s.deficits[class].advice.Load(); was == nil || *was != a {
		s.deficits[class].advice.Store(new(a))
	}
}

// SetStandings implements sharedbucket.Buckets.
func (s *SharedBuckets) SetStandings(class int, of func(tenant string) sharedbucket.Standing) {
	s.deficits[class].standings.Store(&of)
}

// Waiting implements sharedbucket.Buckets.
func (s *SharedBuckets) Waiting(class int) (now, total int64) {
	return s.buckets.Waiters(class).Units()
}

// WaitingPreferred implements sharedbucket.Buckets.
func (s *SharedBuckets) WaitingPreferred(class int) int64 {
	return s.buckets.Waiters(class).Preferred()
}

// ShortestWait implements sharedbucket.Buckets.
func (s *SharedBuckets) ShortestWait(class int) time.Duration {
	return s.buckets.Waiters(class).ShortestWait()
}

// AllowWaiting implements sharedbucket.Buckets.
func (s *SharedBuckets) AllowWaiting(class int, limit sharedbucket.WaitLimit) {
	s.buckets.Waiters(class).Allow(limit)
	s.tenants[class].Fair().SetBatch(limit.Batch)
}

// Watch implements sharedbucket.Buckets.
func (s *SharedBuckets) Watch(signal *sharedbucket.Signal) bool { return s.buckets.Watch(signal) }

// Arrive implements sharedbucket.Buckets.
func (s *SharedBuckets) Arrive(now int64, a sharedbucket.Arrival) sharedbucket.Attempt {
	r := Request{Class: a.Class, Cost: a.Cost, Tenant: a.Tenant, Name: a.Name, Client: a.Client}
	at := &attempt{tickets: [1]Ticket{{Limiter: (*Limiter)(s), Request: r}}, most: a.Wait, wait: Wait{Explicit: a.Explicit}}
	at.tickets[0].UseLatest()
	at.wait.Follow(now, a.Wait)
	if a.Wait <= 0 {
		at.wait.GiveUp()
	}
	return at
}

// attempt is a simulated request.
type attempt struct {
	tickets [1]Ticket
	wait    Wait
	most    time.Duration
}

// Try implements sharedbucket.Attempt.
func (a *attempt) Try(now int64) (admitted, done bool) {
	return a.wait.Decide(now, a.tickets[:], func() time.Duration { return a.most })
}

// Retry implements sharedbucket.Attempt.
func (a *attempt) Retry(now int64, depth queue.Depth) (admitted bool, next queue.AttemptResult) {
	a.wait.Turn(depth)
	admitted, done := a.Try(now)
	next = a.wait.Retry()
	next.Done = done
	return admitted, next
}

// GiveUp implements sharedbucket.Attempt.
func (a *attempt) GiveUp() { a.wait.GiveUp() }

// SetCold implements sharedbucket.Buckets.
func (s *SharedBuckets) SetCold(cold bool) { s.buckets.SetCold(cold) }
