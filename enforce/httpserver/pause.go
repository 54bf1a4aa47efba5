package httpserver

import (
	"container/list"
	"context"
	"hash/maphash"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// A connection that gets more than Config.Refusals is paused: conn.Read holds back the next input that
// arrives. That is below TLS, and so works for HTTP/1 and HTTP/2 alike. Because the pause follows the
// read, a connection whose client has stopped sending is not paused, and is seen to close.
//
// A pause must not leave a limit unused. But if every pause ended before the limit's bucket is full,
// each connection would get all of its streams refused several times a second. So the paused
// connections of a limit form a queue, and are resumed early only while that limit refuses nobody:
// first one, and then resumeGrowth times as many in each step, until the next refusal shows that the
// bucket is empty again. A resumed connection keeps its debt, and is read until it is refused.

const (
	// resumeSteps is how many steps fit into the time in which a limit's bucket fills.
	resumeSteps  = 4
	resumeGrowth = 4
	// resumeStepMin gives the resumed connections time to be refused before more are resumed.
	resumeStepMin = 25 * time.Millisecond
	// unansweredMax is how many bytes an HTTP/2 connection may send after a pause without an admission.
	// net/http discards cancelled and excess streams before they can be refused.
	unansweredMax = 32 << 10
	// withheldMax keeps the sum over all connections from overflowing.
	withheldMax = 1 << 36
)

// LimitID identifies a limit within a listener.
type LimitID struct {
	Budget, Class string
	Key           uint64
}

// Refusal describes why a request was refused. The zero value is for a request that no later
// capacity would admit.
type Refusal struct {
	Limit LimitID
	// Fill is the time after which the limit's capacity is lost unless it is used. Retry is the time
	// before which it has none.
	Fill, Retry time.Duration
	// Withheld, if not nil, is a sum to which the connection adds while it is paused: the requests per
	// second that its client would send, times Cost.
	Withheld *atomic.Int64
	Cost     int64
}

// pauses holds the paused connections of a server.
type pauses struct {
	// The longest pause. Only HTTP/1 has a timeout for a request's head, which may be half read.
	longestHTTP1, longestHTTP2 time.Duration

	begin   time.Time
	leaving <-chan struct{}
	paused  atomic.Int64
	turns   *turns

	mu     sync.Mutex // guards the following fields, and those of each resumeQueue and Pauser
	rate   refusalRate
	floods floods
	queues map[LimitID]*resumeQueue
}

func (s *Server) newPauses() *pauses {
	return &pauses{
		longestHTTP1: min(s.cfg.PauseMax, s.cfg.HeaderTimeout/2), longestHTTP2: s.cfg.PauseMax,
		begin: s.conns.begin, leaving: s.leaving.Done(), turns: newTurns(),
		rate: newRefusalRate(s.cfg.Refusals), floods: floods{seed: maphash.MakeSeed()}, queues: map[LimitID]*resumeQueue{},
	}
}

// resumeQueue holds the paused connections that one limit has refused. It exists while there are any.
type resumeQueue struct {
	conns     list.List // of *Pauser, the longest paused first
	due, step time.Duration
	batch     int // how many connections to resume when due
	timer     *time.Timer
}

// Pauser counts the requests and refusals of one connection, and pauses it. It is safe for concurrent
// use.
type Pauser struct {
	of          *pauses
	conn        *conn
	requests    atomic.Int64
	until       atomic.Int64  // the end of the pause, in nanoseconds after pauses.begin; 0 for none
	large       atomic.Bool   // true only if account.large is
	admittedAt  atomic.Int64  // the time of the latest admission, like until
	admittedFor atomic.Uint64 // the destination of the latest admission that service knows
	mustClose   atomic.Bool   // see MustClose
	unanswered  atomic.Int64  // 1 + the bytes read since the last pause; 0 after an admission
	transfers   atomic.Int32  // see BeginTransfer
	served      atomic.Bool   // the latest request was admitted, or the connection is a visitor's and not due to close
	multiplexed atomic.Bool   // the connection uses HTTP/2
	openedAt    atomic.Int64  // when multiplexed was set, like until
	wake        chan struct{} // the pause may have to end; capacity 1

	// Guarded by pauses.mu.
	account   refusalAccount
	service   service
	spared    int // the refusals of a visitor that would have begun a pause
	client    clientRate
	last      Refusal // the latest one with a limit
	refusedAt time.Duration
}

// PauserOf returns the Pauser of a request's connection, or nil if that connection is never paused.
func PauserOf(request context.Context) *Pauser {
	if wrapped, ok := request.Value(connKey{}).(net.Conn); ok {
		if c := connOf(wrapped); c != nil {
			return c.pauser.Load()
		}
	}
	return nil
}

// Admitted counts a request that was not refused.
func (p *Pauser) Admitted(r Request) {
	now, destination := time.Since(p.of.begin), r.destination(p.of.floods.seed)
	afterQuiet := r.followsQuiet(now, time.Duration(p.admittedAt.Swap(int64(now))))
	p.unanswered.Store(0)
	p.served.Store(true)
	p.requests.Add(1)
	if p.large.Load() && p.admittedFor.Load() == destination && !afterQuiet {
		return
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	if p.account.admit(now, &p.of.rate) {
		p.service.admit(destination, afterQuiet)
		p.admittedFor.Store(destination)
		p.large.Store(true)
	}
}

// MustClose reports whether the next refusal must close the connection. It is false if p is nil.
func (p *Pauser) MustClose() bool { return p != nil && p.mustClose.Load() }

// BeginTransfer explains the connection's input until EndTransfer: it may be a request's body, or the
// flow control of a response. Both methods do nothing if p is nil.
func (p *Pauser) BeginTransfer() {
	if p != nil {
		p.transfers.Add(1)
	}
}

// EndTransfer ends what BeginTransfer has begun.
func (p *Pauser) EndTransfer() {
	if p != nil {
		p.transfers.Add(-1)
	}
}

// Refused counts a refused request, whose HTTP version is protoMajor. On HTTP/1 it may wait.
func (p *Pauser) Refused(r Refusal, request Request, protoMajor int) {
	s := p.of
	requests := p.requests.Add(1)
	longest := p.of.longestHTTP1
	p.served.Store(false)
	if protoMajor == 2 {
		longest = s.longestHTTP2
	} else {
		p.hold(p.conn.interrupted) // a pause that is still due means that the request was pipelined, and so was read before it
	}
	defer p.conn.settlePlace()
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Since(s.begin)
	first := p.account.paidAt <= now // the first refusal of a flood
	if first {
		p.client = clientRate{since: now, before: requests}
	}
	p.service.observe(request.destination(s.floods.seed), first && request.followsQuiet(now, time.Duration(p.admittedAt.Load())))
	p.account.visitor = p.service.visitor
	until := p.account.refuse(now, longest, &s.rate, r.Fill > 0 && s.floods.refuse(now, r.Limit))
	p.large.Store(p.account.large)
	if p.service.visitor && p.spareLocked(until > now) || until <= now {
		return
	}
	p.until.Store(int64(until))
	if r.Fill <= 0 {
		return
	}
	p.last, p.refusedAt = r, now
	if q := s.queues[r.Limit]; q != nil {
		was := q.due
		q.restart(now, &r)
		if q.due < was { // a timer that fires too early sets itself again
			q.timer.Reset(q.due - now)
		}
	}
}

// spareLocked handles a refusal on a visitor's connection, and reports whether the connection stays
// unpaused. A client that gets more refusals than it can have had in flight has evaded the close.
func (p *Pauser) spareLocked(overdrawn bool) (spared bool) {
	p.mustClose.Store(overdrawn)
	if !overdrawn {
		p.spared = 0
		p.served.Store(true)
		return true
	}
	p.unanswered.CompareAndSwap(0, 1) // net/http discards the streams that follow GOAWAY
	p.spared++
	return p.spared <= streamsMax
}

func (q *resumeQueue) restart(refusedAt time.Duration, r *Refusal) {
	q.due = refusedAt + max(r.Retry, r.Fill/resumeSteps)
	q.step, q.batch = max(r.Fill/resumeSteps, resumeStepMin), 1
}

// read counts n bytes of input. It begins the longest pause if a connection that is still in debt keeps
// sending after a pause, while nothing is admitted or transferred.
func (p *Pauser) read(n int) {
	was := p.unanswered.Load()
	if was == 0 || !p.multiplexed.Load() || p.transfers.Load() > 0 || !p.unanswered.CompareAndSwap(was, was+int64(n)) || was <= unansweredMax {
		return
	}
	s := p.of
	s.mu.Lock()
	defer s.mu.Unlock()
	p.unanswered.Store(0)
	if now := time.Since(s.begin); p.account.paidAt > now {
		p.account.paidAt, p.last = now+p.account.burst(&s.rate)+s.longestHTTP2, Refusal{}
		p.until.Store(int64(now + s.longestHTTP2))
	}
}

// delay holds back input that has just been read, and reports whether the connection was paused.
func (p *Pauser) delay(interrupted func() bool) (paused bool) {
	if !p.isPaused() {
		p.awaitTurn() // first, because refusals of the earlier input may begin a pause meanwhile
	}
	if paused = p.hold(interrupted); paused {
		p.awaitTurn()
	}
	return paused
}

// awaitTurn does nothing after an admission. The first request on HTTP/1 needs no turn either, because
// it comes alone.
func (p *Pauser) awaitTurn() {
	switch isNew := p.requests.Load() == 0; {
	case p.served.Load(), isNew && !p.multiplexed.Load():
	case !isNew:
		p.of.turns.await(refusedReader)
	case time.Since(p.of.begin)-time.Duration(p.openedAt.Load()) > promptMax:
		p.of.turns.await(lateReader)
	default:
		p.of.turns.await(promptReader)
	}
}

// beginHTTP2 records that the connection has turned out to use HTTP/2.
func (p *Pauser) beginHTTP2() {
	p.openedAt.Store(int64(time.Since(p.of.begin)))
	p.multiplexed.Store(true)
}

// hold waits until the connection's pause is over, or until interrupted reports true after a signal.
// It returns false if there was no pause.
func (p *Pauser) hold(interrupted func() bool) (paused bool) {
	until := p.until.Load()
	if until == 0 {
		return false
	}
	left := time.Duration(until) - time.Since(p.of.begin)
	if left <= 0 {
		p.until.CompareAndSwap(until, 0)
		return false
	}
	p.unanswered.Store(1)
	defer p.enter()()
	// The connections of a flood are paused at about the same time, and must not all resume together.
	// The rest of the debt lengthens the next pause.
	timer := time.NewTimer(left - rand.N(left)/2)
	defer timer.Stop()
	for p.until.Load() != 0 && !interrupted() {
		select {
		case <-p.wake:
		case <-timer.C:
			p.until.Store(0)
		case <-p.of.leaving:
			return true
		}
	}
	return true
}

// enter records the connection as paused, until leave is called.
func (p *Pauser) enter() (leave func()) {
	s := p.of
	s.mu.Lock()
	defer s.mu.Unlock()
	now, r := time.Since(s.begin), p.last
	withheld := min(p.client.pause(now, p.requests.Load()), withheldMax/max(r.Cost, 1)) * r.Cost
	s.paused.Add(1)
	if r.Withheld != nil {
		r.Withheld.Add(withheld)
	}
	dequeue := func() {}
	if r.Fill > 0 {
		dequeue = s.enqueueLocked(p, now)
	}
	return func() {
		s.paused.Add(-1)
		if r.Withheld != nil {
			r.Withheld.Add(-withheld)
		}
		dequeue()
	}
}

// enqueueLocked adds a connection to the queue of the limit that has last refused it.
func (s *pauses) enqueueLocked(p *Pauser, now time.Duration) (dequeue func()) {
	id := p.last.Limit
	q := s.queues[id]
	if q == nil {
		q = &resumeQueue{}
		q.restart(p.refusedAt, &p.last)
		q.timer = time.AfterFunc(q.due-now, func() { s.resume(q) })
		s.queues[id] = q
	}
	entry := q.conns.PushBack(p)
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		q.conns.Remove(entry)
		if q.conns.Len() == 0 {
			q.timer.Stop()
			delete(s.queues, id)
		}
	}
}

// resume ends the pauses of the next batch of connections, if it is due.
func (s *pauses) resume(q *resumeQueue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q.conns.Len() == 0 {
		return
	}
	now := time.Since(s.begin)
	if now >= q.due && s.turns.backlogged() { // the limit refuses nobody only because requests are waiting to be read
		q.due = now + q.step
	} else if now >= q.due {
		for entry, n := q.conns.Front(), 0; entry != nil && n < q.batch; entry, n = entry.Next(), n+1 {
			p := entry.Value.(*Pauser)
			p.last = Refusal{}
			p.until.Store(0)
			p.signal()
		}
		q.due, q.batch = now+q.step, min(q.batch, q.conns.Len())*resumeGrowth
	}
	q.timer.Reset(q.due - now)
}

func (p *Pauser) isPaused() bool {
	return p != nil && p.until.Load() != 0 && p.until.Load() > int64(time.Since(p.of.begin))
}

func (p *Pauser) signal() {
	if p != nil {
		select {
		case p.wake <- struct{}{}:
		default:
		}
	}
}

// debt returns how long the connection needs to pay for all of its refusals, and how many of them are
// beyond its burst.
func (p *Pauser) debt() (d time.Duration, excess int) {
	if p == nil {
		return 0, 0
	}
	p.of.mu.Lock()
	defer p.of.mu.Unlock()
	d = max(p.account.paidAt-time.Since(p.of.begin), 0)
	return d, int(max(d-p.account.burst(&p.of.rate), 0) / p.of.rate.interval)
}
