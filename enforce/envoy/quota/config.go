package quota

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
)

// Config describes one quota service. Name and Matcher are required.
type Config struct {
	// Name distinguishes the quota services of one node, each of which delegates its own part of a
	// class's rate. It labels metrics. Renew cannot change it.
	Name string
	// Matcher says which class a bucket id belongs to.
	Matcher *envoy.Matcher
	// OnUnknown says what happens to a bucket id that belongs to no class, or to
	// one that this node does not have: gate.UnknownAllow lets it pass, anything
	// else refuses it.
	OnUnknown gate.Unknown
	// Shadow counts, and lets everything pass.
	Shadow bool
	// TTL is how long an assignment lasts unless renewed. It must be whole seconds, since Envoy
	// truncates it, from 1 s to TTLMax; 0 means 2 s. With a higher value, assignments survive
	// longer stalls of this node, but capacity moves more slowly. If the node's share depends on
	// loans (capacity leases) that end sooner, assignments last 1 s.
	TTL time.Duration
	// Transit is the longest delay with which Envoy applies or expires an assignment, at most a
	// quarter of TTL. 0 means 250 ms. A higher value tolerates slower networks and busier Envoys,
	// but capacity that is being reassigned stays idle for that much longer.
	Transit time.Duration
	// Idle is the time without requests after which a bucket is abandoned; Envoy reports it
	// again with its next request. 0 means 5 min.
	Idle time.Duration
	// Streams, Buckets and AllBuckets bound the number of streams, of buckets per stream and of
	// buckets in total; 0 means 1024, 1024 and 16384. A bucket takes about 1 kB plus its id.
	Streams, Buckets, AllBuckets int
}

// TTLMax is the longest time to live.
const TTLMax = 10 * time.Second

func (c Config) withDefaults() Config {
	c.TTL = cmp.Or(c.TTL, 2*time.Second)
	c.Transit = cmp.Or(c.Transit, 250*time.Millisecond)
	c.Idle = cmp.Or(c.Idle, 5*time.Minute)
	c.Streams, c.Buckets, c.AllBuckets = cmp.Or(c.Streams, 1024), cmp.Or(c.Buckets, 1024), cmp.Or(c.AllBuckets, 1<<14)
	return c
}

// Validate returns every error in the configuration that does not depend on the
// limiters.
func (c Config) Validate() error {
	c = c.withDefaults()
	var errs []error
	if c.Matcher == nil {
		errs = append(errs, errors.New("matcher: missing"))
	}
	if c.TTL < time.Second || c.TTL > TTLMax || c.TTL%time.Second != 0 {
		errs = append(errs, fmt.Errorf("ttl: %v: want whole seconds, 1s to %v", c.TTL, TTLMax))
	}
	if c.Transit < 10*time.Millisecond || c.Transit > c.TTL/4 {
		errs = append(errs, fmt.Errorf("transit: %v: want 10ms to a quarter of ttl", c.Transit))
	}
	if c.Idle < time.Second || c.Streams < 0 || c.Buckets < 0 || c.AllBuckets < 0 {
		errs = append(errs, errors.New("idle, streams or buckets: out of range"))
	}
	return errors.Join(errs...)
}

// Hold returns the longest time for which an assignment may be used after it is sent. A starting
// node leaves its base rate unused for that long, because assignments from its previous incarnation
// may still be in use. Hold must not exceed the term of loans (capacity leases), so that a dead
// node's Envoys stop before its peers take over its capacity.
func (c Config) Hold() time.Duration {
	c = c.withDefaults()
	t := timing{int64(c.TTL), int64(c.Transit)}
	return time.Duration(t.reservedFor(t.ttl) + t.grid())
}

// Deps are a service's dependencies.
type Deps struct {
	Limits enforce.Limits
	// Now reads the lease clock, which is the clock that the limiters' schedules use.
	Now func() int64
	// Hash hashes a tenant's name in the same way as the node's other frontends. If nil, tenants
	// are not counted.
	Hash func(string) uint64
	// Log is not used.
	Log *slog.Logger
	// Note, if set, persists the assignments so that they survive a restart of the node. It is
	// called before a change is sent, and once a second. Nothing is sent while it returns false.
	Note func([]Assignment) bool
	// Former holds the assignments last passed to Note before the restart, at the lease clock time
	// FormerAt. The limiters must reserve these rates (enforce.Limiter.Reserve).
	Former   []Assignment
	FormerAt int64
	// AnswerFrom is the time by which the quotas issued before the restart have expired. Until then
	// proxies get an error instead of a rate of 0, and so keep their assignments or their fallback.
	AnswerFrom int64
	// Limit returns a budget's limit over all nodes. If it is set, each usage report is capped to
	// what its sender could have spent. OnCut, if set, is then called unless a fallback explains
	// the excess. Neither function may call the service.
	Limit func(budget string) allocator.Rate
	OnCut func(Cut)
}
