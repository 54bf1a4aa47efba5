package quota

import (
	"math"

	pb "github.com/envoyproxy/go-control-plane/envoy/service/rate_limit_quota/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
)

const (
	ms  = int64(1_000_000)
	sec = 1000 * ms
)

// envoySim simulates Envoy's quota filter (global_client_impl.cc), including its bugs. It truncates
// fill intervals and times to live to whole seconds. It ignores a new bucket whose interval differs
// from the old one's only in the seconds. A replacement bucket starts at the previous bucket's fill
// level, rounded down, and a first bucket starts full. Counts are lost if their report cannot be
// sent.
type envoySim struct {
	domain  string
	refills bool // every new bucket starts full, which is the worst case for exceeding the budget
	buckets map[string]*bucketSim
	lastID  *pb.BucketId // caches the last request's id, because identify is too slow to run for each
	lastKey string
}

type bucketSim struct {
	id              *pb.BucketId
	allowed, denied uint64
	reported        int64

	strategy *typev3.RateLimitStrategy // nil: no assignment
	expires  int64
	tokens   float64
	rate     float64
	at       int64
}

func newEnvoySim(domain string) *envoySim {
	return &envoySim{domain: domain, buckets: map[string]*bucketSim{}}
}

// request decides one request. first is true if its bucket is new, which Envoy reports immediately.
// Without an assignment the request is refused (no_assignment_behavior is DENY_ALL).
func (e *envoySim) request(now int64, id *pb.BucketId) (ok, first bool) {
	if id != e.lastID {
		e.lastID = id
		e.lastKey, _, _ = identify(id)
	}
	b := e.buckets[e.lastKey]
	if b == nil {
		b = &bucketSim{id: id, reported: now}
		e.buckets[e.lastKey] = b
		first = true
	}
	if ok = b.admit(now); ok {
		b.allowed++
	} else {
		b.denied++
	}
	return ok, first
}

func (b *bucketSim) expire(now int64) {
	if b.strategy != nil && now >= b.expires {
		b.strategy = nil
	}
}

func (b *bucketSim) admit(now int64) bool {
	b.expire(now)
	if b.strategy == nil {
		return false
	}
	if b.strategy.GetTokenBucket() == nil {
		return b.strategy.GetBlanketRule() == typev3.RateLimitStrategy_ALLOW_ALL
	}
	b.tokens = math.Min(b.tokens+b.rate*float64(now-b.at)/1e9, float64(b.strategy.GetTokenBucket().MaxTokens))
	b.at = now
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

// enforced returns the bucket's current rate, in requests per second.
func (b *bucketSim) enforced(now int64) float64 {
	b.expire(now)
	switch {
	case b.strategy == nil:
		return 0
	case b.strategy.GetTokenBucket() == nil:
		if b.strategy.GetBlanketRule() == typev3.RateLimitStrategy_ALLOW_ALL {
			return math.Inf(1)
		}
		return 0
	}
	return b.rate
}

func (e *envoySim) apply(now int64, r *pb.RateLimitQuotaResponse) {
	for _, a := range r.BucketAction {
		key, _, _ := identify(a.BucketId)
		b := e.buckets[key]
		if b == nil {
			continue
		}
		if a.GetAbandonAction() != nil {
			delete(e.buckets, key)
			continue
		}
		b.expire(now)
		q := a.GetQuotaAssignmentAction()
		if tb := q.RateLimitStrategy.GetTokenBucket(); tb != nil && !sameToEnvoy(tb, b.strategy.GetTokenBucket()) {
			full := 1.0
			if old := b.strategy.GetTokenBucket(); old != nil && !e.refills {
				full = min(1, (b.tokens+b.rate*float64(now-b.at)/1e9)/float64(old.MaxTokens))
			}
			b.tokens, b.at = math.Floor(full*float64(tb.MaxTokens)), now
			b.rate = float64(tb.TokensPerFill.GetValue()) / float64(tb.FillInterval.Seconds) // an interval of 0 gives Inf, as in Envoy
		}
		b.strategy = proto.Clone(q.RateLimitStrategy).(*typev3.RateLimitStrategy)
		b.expires = now + q.AssignmentTimeToLive.Seconds*sec
	}
}

func sameToEnvoy(a, b *typev3.TokenBucket) bool {
	return b != nil && a.MaxTokens == b.MaxTokens && a.TokensPerFill.GetValue() == b.TokensPerFill.GetValue() &&
		a.FillInterval.GetNanos() == b.FillInterval.GetNanos()
}

// report returns the counts and resets them, whether or not the report is delivered.
func (e *envoySim) report(now int64, only string) *pb.RateLimitQuotaUsageReports {
	r := &pb.RateLimitQuotaUsageReports{Domain: e.domain}
	for key, b := range e.buckets {
		if only != "" && key != only {
			continue
		}
		r.BucketQuotaUsages = append(r.BucketQuotaUsages, &pb.RateLimitQuotaUsageReports_BucketQuotaUsage{
			BucketId: b.id, NumRequestsAllowed: b.allowed, NumRequestsDenied: b.denied,
			TimeElapsed: &durationpb.Duration{Seconds: (now - b.reported) / sec},
		})
		b.allowed = 0
		b.denied = 0
		b.reported = now
	}
	return r
}
