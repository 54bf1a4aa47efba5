package quota

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/envoy"
	"github.com/subak-io/subak/enforce/gate"
	"github.com/subak-io/subak/internal/sharedbucket"
)

// Config describes one quota service. Name and Matcher are required.
type Config struct {
	// Name distinguishes the quota services of one node, each of which delegates its own part of a
	// class's rate. It labels metrics. Renew cannot change it.
	Name string
	// Matcher says which class a bucket id belongs to.
	Matcher *envoy.Matcher
	// OnUnknown says what happens to requests whose bucket id maps to no class that exists on this
	// node. gate.UnknownAllow admits them; any other value refuses them.
	OnUnknown gate.Unknown
	// Shadow makes the Envoys admit every request; their usage reports are still counted.
	Shadow bool
	// TTL is how long an assignment lasts unless renewed, from 1 s to TTLMax; 0 means 2 s. It must
	// be whole seconds, since Envoy truncates it. With a higher value, assignments survive longer
	// stalls of this node, but capacity moves between Envoys more slowly. Assignments last only 1 s
	// while the node's share depends on loans (capacity leases from peers) that end before TTL.
	TTL time.Duration
	// Transit is the longest delay with which Envoy applies or expires an assignment, at most a
	// quarter of TTL. 0 means 250 ms. A higher value tolerates slower networks and busier Envoys,
	// but capacity that is being reassigned stays idle for that much longer.
	Transit time.Duration
	// Idle is the time without requests after which a bucket is abandoned; Envoy reports it
	// again with its next request. 0 means 5 min.
	Idle time.Duration
	// Streams, Buckets and AllBuckets bound the number of streams, of buckets per stream and of
	// buckets in total; 0 means 1024, 1024 plus 4 for each class in use, and 16384 plus 64 for each
	// class in use. A bucket takes about 1 kB plus its id.
	Streams, Buckets, AllBuckets int
}

// TTLMax is the longest time to live.
const TTLMax = 10 * time.Second

func (c Config) withDefaults() Config {
	c.TTL = cmp.Or(c.TTL, 2*time.Second)
	c.Transit = cmp.Or(c.Transit, 250*time.Millisecond)
	c.Idle = cmp.Or(c.Idle, 5*time.Minute)
	c.Streams = cmp.Or(c.Streams, 1024)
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
// node leaves its base (guaranteed) rate unused for that long, because assignments sent before the
// restart may still be in use. Hold must not exceed the duration of a loan (a capacity lease
// between nodes), so that a dead node's Envoys stop admitting before its peers take over its
// capacity.
func (c Config) Hold() time.Duration {
	c = c.withDefaults()
	t := timing{int64(c.TTL), int64(c.Transit)}
	return time.Duration(t.reservedFor(t.ttl) + t.grid())
}

// Deps are a service's dependencies.
type Deps struct {
	Limits enforce.Limits
	// Now returns the time in nanoseconds on the lease clock, the clock that the limiters' rate
	// schedules use.
	Now func() int64
	// Hash hashes a tenant's name in the same way as the node's other frontends. If nil, tenants
	// are not counted.
	Hash func(string) uint64
	// Note, if set, persists the assignments so that they survive a restart of the node, and
	// reports whether it succeeded. It is called before a changed assignment is sent, and once a
	// second. No assignment is sent while Note returns false.
	Note func([]Assignment) bool
	// Former holds the assignments that were last passed to Note before the node restarted, and
	// FormerAt is the time of that call on the lease clock. The limiters must reserve the rates of
	// these assignments (delegation.Schedule.Reserve).
	Former   []Assignment
	FormerAt int64
	// AnswerFrom is the time by which all quotas issued before the node's restart have expired.
	// Until then, a proxy that cannot ask gets an error instead of a rate of 0, so that it keeps using its
	// previous quota or its fallback limit.
	AnswerFrom int64
	// Limit returns a budget's limit over all nodes. If Limit is set, the admitted count in each
	// usage report is capped to what its sender could have spent. OnCut, if set, is called for each
	// capped report, unless the sender may have admitted the excess under its fallback for having
	// no assignment. Neither function may call the service.
	Limit func(budget string) allocator.Rate
	OnCut func(Cut)
	// OnFull, if set, is called when a proxy or one of its buckets gets no quota because of a bound
	// of Config. It must not call the service.
	OnFull func(problem string)
	// WholeBursts is set by a node whose limiters share their buckets with peers. Others leave it nil.
	WholeBursts *sharedbucket.WholeBursts
}
