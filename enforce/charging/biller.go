// Package charging charges the requests of the HTTP frontend (package gate) to their budgets.
//
// Its API may change at any time.
//
//   - bill.go charges a request at admission; backends.go adds the charges of a backend, and
//     handles failover.
//   - await.go and queued.go describe a refused request to the wait queue and to package waiting.
//   - fetch.go lets it wait for tokens from peers.
//   - shadow.go lets charges in shadow mode wait without their request.
//   - measure.go corrects the charges from the response. Package cost has the arithmetic.
//   - keys.go applies the same costs to key limits.
//   - clearance.go finds out whether a clearance would help a request.
//   - model.go and streamusage.go apply only to calls to a language model.
//   - egress.go charges the bytes of the response.
//   - watch.go reports the backend's responses to adaptive limits.
//
// A [Biller] belongs to one configuration and one set of limiters. [Biller.Renew] passes its
// counters, cost estimates and hash seed on to the next.
//
// A Biller must be set up by a single goroutine. After that, from the first Bill on, it is safe for
// concurrent use.
package charging

import (
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/cost"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/queue"
)

// Config describes a biller.
type Config struct {
	Style answer.Style
	// ByAddress identifies early retries (repeats) by the client's address. ByRequest also uses the
	// method, host and URI. If neither is set, every request counts as new demand.
	ByAddress, ByRequest bool
	Log                  *slog.Logger
}

// Biller creates and pays the bills of one listener.
type Biller struct {
	cfg      Config
	classes  []*Class
	measured map[string]*Outcomes // by budget; only budgets with a variable cost in this configuration
	*sharedState
}

// sharedState is the state that a listener's billers share across reloads. Its maps are accessed
// only while a biller is being set up.
type sharedState struct {
	now           func() int64
	hash          func(string) uint64
	seed          maphash.Seed // secret, so that a client cannot craft a hash collision with another client
	waits         atomic.Int64
	egress        queue.Queue                 // of response pieces; separate from the node's queue, so that they evict no request
	predictions   queue.Queue                 // see tokenwait.Prediction
	decisions     map[[2]string]*cause.Counts // by budget and class
	outcomes      map[string]*Outcomes        // by budget
	variableCosts map[string]*VariableCost    // keyed by the %#v form of their Terms
}

// Outcomes counts completed requests with a measured cost, and their units, by outcome.
type Outcomes [cost.Outcomes]struct{ Requests, Units atomic.Int64 }

// New returns an empty biller, on which Renew must be called before use. now is the monotonic lease
// clock. hash hashes tenant names; nil selects a randomly seeded hash.
func New(now func() int64, hash func(string) uint64) *Biller {
	seed := maphash.MakeSeed()
	if hash == nil {
		hash = func(name string) uint64 { return keyed.Hash(seed, name) }
	}
	return &Biller{sharedState: &sharedState{
		now: now, hash: hash, seed: seed,
		decisions: map[[2]string]*cause.Counts{}, outcomes: map[string]*Outcomes{}, variableCosts: map[string]*VariableCost{},
	}}
}

// Renew returns a biller for a new configuration or new limiters. It shares b's counters and
// estimates, and has no classes yet.
func (b *Biller) Renew(cfg Config) *Biller {
	return &Biller{cfg: cfg, measured: map[string]*Outcomes{}, sharedState: b.sharedState}
}

// entry returns the counters in m for key, creating them on first use.
func entry[K comparable, C any](m map[K]*C, key K) *C {
	c := m[key]
	if c == nil {
		c = new(C)
		m[key] = c
	}
	return c
}

// Class is one class of one budget, as this listener uses it.
type Class struct {
	Budget, Name string
	Responses    *answer.Class
	Decisions    *cause.Counts

	limiter        *enforce.Limiter
	index, classes int // the class's index in the limiter, and the limiter's number of classes
}

// Class returns the named class, creating it on first use. index is its index in the limiter.
func (b *Biller) Class(budget, name string, limiter *enforce.Limiter, index int) *Class {
	for _, have := range b.classes {
		if have.Budget == budget && have.Name == name {
			return have
		}
	}
	c := &Class{
		Budget: budget, Name: name, Responses: b.cfg.Style.NewClass(budget, name),
		limiter: limiter, index: index, classes: limiter.Classes(), Decisions: entry(b.decisions, [2]string{budget, name}),
	}
	b.classes = append(b.classes, c)
	return c
}

// Terms has the same fields as gate.Charge, which documents them.
type Terms struct {
	Budget, Class string
	cost.Rule
	Timeout  time.Duration
	AskUsage bool
}

// VariableCost holds the terms of a charge whose cost varies per request, and the estimates
// collected under those terms.
type VariableCost struct {
	estimates          *cost.Tariff
	terms              Terms
	outcomes           *Outcomes
	rejectsUsageOption modelSet    // models that reject stream_options
	warned             atomic.Bool // a response without a cost has been logged
}

// VariableCost returns the state for a charge's terms, or nil if its cost is fixed. Equal terms
// share their state, also with earlier billers, so that the estimates survive a reload.
func (b *Biller) VariableCost(terms Terms) *VariableCost {
	if !terms.Varies() {
		return nil
	}
	key := fmt.Sprintf("%#v", terms)
	if b.variableCosts[key] == nil {
		b.variableCosts[key] = &VariableCost{estimates: cost.NewTariff(terms.Rule), terms: terms, outcomes: entry(b.outcomes, terms.Budget)}
	}
	b.measured[terms.Budget] = b.variableCosts[key].outcomes
	return b.variableCosts[key]
}

// Classes returns the classes in use. The caller must not change the list.
func (b *Biller) Classes() []*Class { return b.classes }

// Measured returns the outcome counters of each budget that has a variable cost. The caller must
// not change the map.
func (b *Biller) Measured() map[string]*Outcomes { return b.measured }

// Waits returns how many response chunks have had to wait for an egress budget.
func (b *Biller) Waits() int64 { return b.waits.Load() }
