package tokenwait

import (
	"context"
	"sync"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/internal/queue"
)

// Prediction finds out what enforcement would have done with a request that shadow mode lets pass at
// once. Copies of the request's tickets wait without it, and are counted with their final outcome.
//
// A prediction overstates the refusals of work that waiting would have paced: that of a client which sends its
// next request only after a response, of egress, and of Wait in Go.
//
// Call Add for each ticket, and then Fetch or Start. Predictions need a queue of their own, in which they
// neither delay nor evict a request. That queue bounds their number.
type Prediction struct {
	// Tickets belong to the wait until it ends, and then to the functions passed to Then.
	Tickets []enforce.Ticket
	sources []Source // by ticket

	mu    sync.Mutex // guards what follows, and is held while the functions run
	ended bool
	then  []func()
}

// Source says where a ticket of a prediction comes from, and where its outcome is reported.
type Source struct {
	Index         int // among the request's tickets
	Budget, Class string
	Decisions     *cause.Counts // may be nil
}

// Add adds a copy of one of the request's tickets, which must be neither paid nor counted.
func (p *Prediction) Add(request []enforce.Ticket, s Source) {
	p.Tickets = append(p.Tickets, request[s.Index].Detach())
	p.sources = append(p.sources, s)
}

// Fetch starts a wait for tokens from peers of at most call.Most. Its result is that of Start.
func (p *Prediction) Fetch(request []enforce.Ticket, q *queue.Queue, call queue.Call, now func() int64) (refused bool) {
	var wait enforce.Wait
	try := func() (done bool) {
		_, done = wait.Decide(now(), p.Tickets, func() time.Duration { return call.Most })
		return done
	}
	return p.Start(request, try, func() { Block(context.Background(), q, call, &wait, try) })
}

// Start makes the first attempt, and unless that is final, calls wait in a new goroutine. It reports whether
// the tickets were refused on arrival. Otherwise it removes the provisional causes from the request's tickets.
func (p *Prediction) Start(request []enforce.Ticket, first func() (done bool), wait func()) (refused bool) {
	if first() {
		p.end()
		if p.Refused() {
			return true
		}
	} else {
		go func() {
			wait()
			p.end()
		}()
	}
	for _, s := range p.sources {
		request[s.Index].Restore(cause.None, -1)
	}
	return false
}

func (p *Prediction) end() {
	for i, s := range p.sources {
		if s.Decisions != nil {
			s.Decisions[p.Tickets[i].Cause()].Add(1)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ended = true
	for _, f := range p.then {
		f()
	}
}

// Then calls f once the outcome is known, which may be now.
func (p *Prediction) Then(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ended {
		f()
	} else {
		p.then = append(p.then, f)
	}
}

// Refused reports whether enforcement would have refused the request. The outcome must be known.
func (p *Prediction) Refused() bool {
	t, _ := p.Refusal()
	return t != nil
}

// Refusal returns a ticket for which Refused is true, or nil.
func (p *Prediction) Refusal() (*enforce.Ticket, Source) {
	for i := range p.Tickets {
		if t := &p.Tickets[i]; t.Refuses() {
			return t, p.sources[i]
		}
	}
	return nil, Source{}
}

// Correct charges the costs that the request's tickets have now, if and when the copies are admitted.
func (p *Prediction) Correct(request []enforce.Ticket, now func() int64) {
	costs := make([]int64, len(p.sources))
	for i, s := range p.sources {
		costs[i] = request[s.Index].Request.Cost
	}
	p.Then(func() { enforce.AdjustAll(now(), p.Tickets, costs) })
}
