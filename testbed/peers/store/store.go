// Package store is the conventional per-key limiter that Subak is benchmarked against: a rate limit
// service that counts in Redis. It uses the same gRPC server as a node, so that only the counting
// differs. It uses Redis as envoyproxy/ratelimit does, with the same client and a pipeline of
// INCRBY and EXPIRE for each request. It has none of that service's rules, statistics and logs.
package store

import (
	"context"
	"net"
	"strconv"
	"time"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/mediocregopher/radix/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/subak-io/subak/enforce/envoy"
)

const (
	// PerMinute is every key's limit. It is too high for any benchmark to reach, so no response is
	// served from a cached refusal.
	PerMinute = 100_000_000
	// poolSize is envoyproxy/ratelimit's default, and batchWindow is the value that its manual
	// suggests for batching.
	poolSize    = 10
	batchWindow = 150 * time.Microsecond
)

// Serve serves a rate limit service that counts in the Redis at addr. If batched is set, the
// commands of concurrent requests share a write.
func Serve(l net.Listener, addr string, batched bool) error {
	window := time.Duration(0)
	if batched {
		window = batchWindow
	}
	pool, err := radix.NewPool("tcp", addr, poolSize, radix.PoolPipelineWindow(window, 0), radix.PoolOnEmptyWait())
	if err != nil {
		return err
	}
	defer func() { _ = pool.Close() }()
	return envoy.NewServer(envoy.ServerConfig{}, &service{pool: pool, batched: batched}).Serve(l)
}

// ServeUncounted is like Serve without Redis. It reports a count of 0 for every key.
func ServeUncounted(l net.Listener) error {
	return envoy.NewServer(envoy.ServerConfig{}, &service{}).Serve(l)
}

type service struct {
	ratelimit.UnimplementedRateLimitServiceServer
	pool    *radix.Pool
	batched bool
}

// Register implements [envoy.Part].
func (s *service) Register(r grpc.ServiceRegistrar) { ratelimit.RegisterRateLimitServiceServer(r, s) }

// Key returns the Redis key that holds a client key's count for the minute that contains now.
func Key(domain, key string, now time.Time) string {
	return domain + "_api_key_" + key + "_" + strconv.FormatInt(now.Unix()/60*60, 10)
}

// ShouldRateLimit increments the count for the api_key entry of every descriptor.
func (s *service) ShouldRateLimit(_ context.Context, r *ratelimit.RateLimitRequest) (*ratelimit.RateLimitResponse, error) {
	out, now := &ratelimit.RateLimitResponse{OverallCode: ratelimit.RateLimitResponse_OK}, time.Now()
	for _, d := range r.GetDescriptors() {
		var used uint32
		for _, e := range d.GetEntries() {
			if e.GetKey() != "api_key" || s.pool == nil {
				continue
			}
			if err := s.count(Key(r.GetDomain(), e.GetValue(), now), &used); err != nil {
				return nil, err
			}
		}
		status := &ratelimit.RateLimitResponse_DescriptorStatus{
			Code:               ratelimit.RateLimitResponse_OK,
			CurrentLimit:       &ratelimit.RateLimitResponse_RateLimit{RequestsPerUnit: PerMinute, Unit: ratelimit.RateLimitResponse_RateLimit_MINUTE},
			LimitRemaining:     PerMinute - min(used, PerMinute),
			DurationUntilReset: &durationpb.Duration{Seconds: 60 - now.Unix()%60},
		}
		if used > PerMinute {
			status.Code = ratelimit.RateLimitResponse_OVER_LIMIT
			out.OverallCode = ratelimit.RateLimitResponse_OVER_LIMIT
		}
		out.Statuses = append(out.Statuses, status)
	}
	return out, nil
}

func (s *service) count(key string, used *uint32) error {
	add, expire := radix.Cmd(used, "INCRBY", key, "1"), radix.Cmd(nil, "EXPIRE", key, "60")
	if !s.batched {
		return s.pool.Do(radix.Pipeline(add, expire))
	}
	if err := s.pool.Do(add); err != nil { // the client batches only single commands
		return err
	}
	return s.pool.Do(expire)
}
