package envoy

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync/atomic"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/proto"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/internal/cause"
	"github.com/subak-io/subak/enforce/internal/keycheck"
	"github.com/subak-io/subak/enforce/keyed"
	"github.com/subak-io/subak/internal/base/observe"
	"github.com/subak-io/subak/internal/queue"
)

// Service decides rate limit calls by the rules of one configuration.
type Service struct {
	cfg         Config
	deps        Deps
	seed        maphash.Seed // for hashing descriptors
	matcher     *Matcher
	targets     []boundTarget // by Target.at
	classes     []*class
	counters    *counters
	matched     []*observe.Counter // in the order of ruleIdentities
	successor   observe.Successor
	keys        *keycheck.Checker
	queue       *queue.Queue // of the calls that wait for tokens from peers; survives Renew
	predictions *queue.Queue // likewise, of the tickets that wait in shadow mode

	suspect  atomic.Uint64 // hash of the descriptor whose cost was last refused; see detectLateCosts
	unbooked atomic.Pointer[string]
}

// boundTarget is a Target whose budget and class names have been resolved to a limiter. class is
// nil if no limiter has that class.
type boundTarget struct {
	class  *class
	cost   int64
	tenant *tenantKeys
}

// class is one class of one budget, as this service uses it.
type class struct {
	budget, name string
	label        string // budget/name
	limiter      *enforce.Limiter
	index        int
	answers      *answer.Class
	counts       *cause.Counts // of descriptors
}

// counters holds the service's metrics. It survives Renew.
type counters struct {
	admitted, refused, shadowed            atomic.Int64 // calls
	unknownDomain, unknownDescriptor, bare atomic.Int64
	limits, negative                       atomic.Int64 // limit overrides and negative hits, which are ignored
	peeks                                  atomic.Int64
	malformed, oversized, panics           atomic.Int64
	warned                                 atomic.Bool // the warning about CostsAfterwards has been logged
	// decisions is keyed by budget and class. Only New and Renew use the map.
	decisions map[[2]string]*cause.Counts
}

// New compiles a configuration against the limiters. It returns every error.
func New(cfg Config, deps Deps) (*Service, error) {
	if deps.Hash == nil {
		seed := maphash.MakeSeed()
		deps.Hash = func(name string) uint64 { return keyed.Hash(seed, name) }
	}
	return compile(cfg, deps, &Service{
		seed: maphash.MakeSeed(), counters: &counters{decisions: map[[2]string]*cause.Counts{}},
		queue: new(queue.Queue), predictions: new(queue.Queue),
	})
}

// Renew returns a service for another configuration or other limiters, with the same
// counters. s finishes its calls. Renew must not be called concurrently.
func (s *Service) Renew(cfg Config, limits enforce.Limits) (*Service, error) {
	deps := s.deps
	deps.Limits = limits
	return compile(cfg, deps, s)
}

// compile returns a service that takes over the seed, the counters and the queues of before.
func compile(cfg Config, deps Deps, before *Service) (*Service, error) {
	m, err := NewMatcher(cfg)
	if err != nil {
		return nil, err
	}
	s := &Service{
		cfg: cfg, deps: deps, matcher: m, keys: keycheck.New(deps.Keys, answer.Plain),
		seed: before.seed, counters: before.counters, queue: before.queue, predictions: before.predictions,
	}
	s.matched, s.successor = before.successor.Next(ruleIdentities(cfg.Domains))
	var errs []error
	for _, to := range m.Targets() {
		c, err := s.class(to)
		errs = append(errs, err)
		s.targets = append(s.targets, boundTarget{c, to.Cost, &tenantKeys{to.Tenant, to.TenantKey, to.TenantPriority}})
	}
	if err := errors.Join(errs...); err != nil {
		return nil, err
	}
	return s, nil
}

// class returns the service's state for a target's budget class, creating it on first use. If no
// limiter has the class, it calls Deps.Missing, and returns the class that stands in for it, or nil.
func (s *Service) class(to *Target) (*class, error) {
	for _, have := range s.classes {
		if have.budget == to.Budget && have.name == to.Class {
			return have, nil
		}
	}
	lim, k, ok := s.deps.Limits.Limiter(to.Budget, to.Class)
	if !ok || lim == nil {
		if s.deps.Missing == nil {
			return nil, fmt.Errorf("no class %q in budget %q", to.Class, to.Budget)
		}
		s.deps.Missing(*to)
		if other := s.cfg.OnUnknown.ClassFor(s.deps.Limits, to.Budget, to.Class); other != to.Class {
			return s.class(&Target{Budget: to.Budget, Class: other})
		}
		return nil, nil
	}
	key := [2]string{to.Budget, to.Class}
	n := s.counters.decisions[key]
	if n == nil {
		n = &cause.Counts{}
		s.counters.decisions[key] = n
	}
	c := &class{
		budget: to.Budget, name: to.Class, label: to.Budget + "/" + to.Class,
		limiter: lim, index: k, answers: answer.NewClass(to.Budget, to.Class), counts: n,
	}
	s.classes = append(s.classes, c)
	return c, nil
}

// ShouldRateLimit decides one call, charging all of its descriptors or none. Without Deps.RateLimit
// it never returns an error, because an Envoy that fails open would then let the request pass.
func (s *Service) ShouldRateLimit(ctx context.Context, r *ratelimitv3.RateLimitRequest) (*ratelimitv3.RateLimitResponse, error) {
	c := call{request: request{maxRead: s.maxDescriptorsRead()}}
	var err error
	if c.raw, err = (proto.MarshalOptions{AllowPartial: true}).Marshal(r); err != nil {
		return nil, err
	}
	if err := c.decode(); err != nil {
		return nil, err
	}
	if err := s.serveAny(ctx, &c); err != nil {
		return nil, err
	}
	res := &ratelimitv3.RateLimitResponse{}
	return res, proto.Unmarshal(c.out, res)
}
