package frontends

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/mediocregopher/radix/v3"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	limitAPIKeys = 100_000
	// limitAPIText is the limit and the frontend of a node, with a verb for the frontend's address.
	limitAPIText = "key_limits: [{name: api, limit: 100/min}]\nlimit_api: {listen: %q}\n"
	// keyCheckText is the same limit at a forward-auth listener.
	keyCheckText = "key_limits: [{name: api, per: {header: X-Api-Key}, limit: 100/min}]\n" +
		"listeners: [{name: edge, listen: %q, check: {enabled: true}, trusted_hops: 1}]\n"
		// windowScript counts a call in a window of ARGV[1] ms. It returns the count, which a client
	// compares with its limit, and the rest of the window.
	windowScript = `local used = redis.call("INCR", KEYS[1])
if used == 1 then redis.call("PEXPIRE", KEYS[1], ARGV[1]) end
return {used, redis.call("PTTL", KEYS[1])}`
)

// limitAPI compares the limit API and the forward-auth endpoint of three nodes with a script that
// a program runs directly in Redis. Both sides keep two copies of each count.
func (b *Bench) limitAPI() measure.Case {
	const id, body = "perkey/api", `{"name":"api","key":"` + placeholder + `"}`
	t := limitAPITarget(drive.HTTP, fmt.Appendf(nil,
		"POST /v1/limit HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
	c := measure.Case{
		ID: id, Batches: 2, RoundsDivisor: 2, Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy, measure.Mid, measure.Tail},
		What: fmt.Sprintf("one call under 100/min for one of 100,000 keys, %d in flight", t.Conns),
		Expectations: []measure.Expectation{
			atMost(id+"-cpu", "limit API: CPU of three nodes per call, beside a script in Redis with one replica", measure.CPU, 1.3),
			reportOnly(atMost(id+"-p99", "the p99 beside that", measure.Tail, 0)),
			{ID: id + "-check-cpu", What: "forward-auth: CPU of three nodes per check, beside that script", Metric: measure.CPU, Side: 2, Other: 1, Goal: 1.3},
		},
	}
	api := func(ctx context.Context, r *harness) (server, error) {
		return threeNodes(ctx, r, limitAPIText, 10*limitAPIKeys)
	}
	checks := func(ctx context.Context, r *harness) (server, error) {
		s, err := threeNodes(ctx, r, keyCheckText, 10*limitAPIKeys)
		s.requests = new(limitAPITarget(drive.HTTP, request("/v1/check", append(checkFields(), "X-Api-Key: "+placeholder)...)))
		return s, err
	}
	return b.withBackgroundCPU(c, t, contender{"limit API", api}, contender{"Redis and a replica", redisWithScript}, contender{"forward-auth", checks})
}

func limitAPITarget(kind drive.Kind, request []byte) drive.Target {
	return drive.Target{Kind: kind, Conns: 16 * replicas, Request: request, Vary: bytes.LastIndex(request, []byte(placeholder)), Keys: limitAPIKeys}
}

func redisWithScript(ctx context.Context, r *harness) (server, error) {
	s, err := r.replicatedRedis(ctx)
	if err != nil {
		return s, err
	}
	var digest string
	err = askRedis(s.addr, radix.Cmd(&digest, "SCRIPT", "LOAD", windowScript))
	s.requests = new(limitAPITarget(drive.Redis, drive.RedisCommand("EVALSHA", digest, "1", "api:"+placeholder, "60000")))
	return s, err
}

// replicatedRedis starts a Redis server with one replica, and waits until that is in sync.
func (r *harness) replicatedRedis(ctx context.Context) (server, error) {
	primary, err := r.redis(ctx, "--repl-diskless-sync-delay", "0")
	if err != nil {
		return primary, err
	}
	replica, err := r.redis(ctx, "--replicaof", host, strings.TrimPrefix(primary.addr, host+":"))
	if err != nil {
		return primary, err
	}
	primary.beside = &replica
	return primary, replica.process.Await(ctx, "replication", func() bool {
		var info string
		return askRedis(replica.addr, radix.Cmd(&info, "INFO", "replication")) == nil && strings.Contains(info, "master_link_status:up")
	})
}
