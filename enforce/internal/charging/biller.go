// Package charging makes a request of the HTTP door pay: its charges at admission (bill.go),
// their correction from what the answer shows (measure.go), and the bytes of the answer
// (egress.go). Package cost has the arithmetic of estimates and corrections.
//
// A [Biller] belongs to one configuration and one set of limiters. Its counters and
// estimates pass on to the next, and so does the key by which repeats are known.
//
// One goroutine sets a Biller up. From the first Bill on it is safe for concurrent use.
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
	"github.com/subak-io/subak/enforce/internal/admit"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/keyed"
)

// Config describes a biller.
type Config struct {
	Style answer.Style
	// Repeats are known by the client's address, and with ByRequest by method, host and URI
	// too. With neither, every request is demand.
	ByAddress, ByRequest bool
	Log                  *slog.Logger
}

// Biller makes the bills of one listener.
type Biller struct {
	cfg      Config
	classes  []*Class
	measured map[string]*Outcomes // by budget, of the tariffs in use
	*sharedState
}

// sharedState is what all billers of a listener share. Only their setting up uses the maps.
type sharedState struct {
	now           func() int64
	hash          func(string) uint64
	seed          maphash.Seed // secret, so that nobody can aim at another client's slot
	waits         atomic.Int64
	decisions     map[[2]string]*cause.Counts // by budget and class
	outcomes      map[string]*Outcomes        // by budget
	variableCosts map[string]*VariableCost    // by their terms
}

// Outcomes are the measured requests that have ended, and what they paid.
type Outcomes [cost.Outcomes]struct{ Requests, Units atomic.Int64 }

// New returns a biller to renew. now is the lease clock. hash hashes the names of tenants; nil
// means a random one.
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

// Renew returns the biller for another configuration or other limiters. It has no classes yet.
func (b *Biller) Renew(cfg Config) *Biller {
	return &Biller{cfg: cfg, measured: map[string]*Outcomes{}, sharedState: b.sharedState}
}

// entry returns the counter of key, making it on first use.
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

	limiter        *admit.Limiter
	index, classes int    // its place in the limiter, and of how many
	pacer          *pacer // for the answers whose bytes it pays for
}

// Class finds or makes a class. index is its place in the limiter.
func (b *Biller) Class(budget, name string, limiter *enforce.Limiter, index int) *Class {
	for _, have := range b.classes {
		if have.Budget == budget && have.Name == name {
			return have
		}
	}
	c := &Class{
		Budget: budget, Name: name, Responses: b.cfg.Style.NewClass(budget, name),
		limiter: admit.Of(limiter), index: index, classes: limiter.Classes(), Decisions: entry(b.decisions, [2]string{budget, name}),
	}
	c.pacer = newPacer(c.limiter, index, b.now, &b.waits)
	b.classes = append(b.classes, c)
	return c
}

// Terms are a gate.Charge, which explains the fields.
type Terms struct {
	Budget, Class string
	cost.Rule
	Timeout  time.Duration
	AskUsage bool
}

// VariableCost is the terms of a charge whose cost varies, with what was learned under them.
type VariableCost struct {
	estimates          *cost.Tariff
	terms              Terms
	outcomes           *Outcomes
	rejectsUsageOption modelSet // that refuse stream_options
}

// VariableCost returns nil for a fixed cost. Equal terms share a tariff, also with earlier billers,
// so that a reload keeps the estimates.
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

// Measured returns the outcomes of each budget that has a tariff in use, likewise.
func (b *Biller) Measured() map[string]*Outcomes { return b.measured }

// Waits returns how many pieces of answers have waited for egress.
func (b *Biller) Waits() int64 { return b.waits.Load() }
