package frontends

import (
	"bytes"
	"context"
	"fmt"

	"github.com/mediocregopher/radix/v3"

	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
)

const (
	limitAPIKeys = 100_000
	// limitAPIText is the limit and the frontend of a node, with a verb for the frontend's address.
	limitAPIText = "key_limits: [{name: api, limit: 100/min}]\nlimit_api: {listen: %q}\n"
	// windowScript counts a call in a window of ARGV[1] ms. It returns the count, which a client
	// compares with its limit, and the rest of the window.
	windowScript = `local used = redis.call("INCR", KEYS[1])
if used == 1 then redis.call("PEXPIRE", KEYS[1], ARGV[1]) end
return {used, redis.call("PTTL", KEYS[1])}`
)

// limitAPI compares a program that calls the limit API of three nodes, which replicate their
// counts, with one that calls a single Redis directly.
func (b *Bench) limitAPI() measure.Case {
	const id, body = "perkey/api", `{"name":"api","key":"` + placeholder + `"}`
	t := limitAPITarget(drive.HTTP, fmt.Appendf(nil,
		"POST /v1/limit HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body))
	c := measure.Case{
		ID: id, Batches: 2, Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy, measure.Mid, measure.Tail},
		What: fmt.Sprintf("limit API: one call under 100/min for one of 100,000 keys, %d in flight", t.Conns),
		Expectations: []measure.Expectation{
			reportOnly(atLeast(id, "limit API: calls/s at three nodes, beside a script in one Redis without a replica", 0, 1, 0)),
			reportOnly(atMost(id+"-cpu", "the CPU of all servers for each call, beside that", measure.CPU, 0)),
			reportOnly(atMost(id+"-p99", "the p99 beside that", measure.Tail, 0)),
		},
	}
	nodes := func(ctx context.Context, r *harness) (server, error) {
		return threeNodes(ctx, r, limitAPIText, 10*limitAPIKeys)
	}
	return b.withBackgroundCPU(c, t, contender{"three nodes", nodes}, contender{"Redis, called directly", redisWithScript})
}

func limitAPITarget(kind drive.Kind, request []byte) drive.Target {
	return drive.Target{Kind: kind, Conns: 16 * replicas, Request: request, Vary: bytes.LastIndex(request, []byte(placeholder)), Keys: limitAPIKeys}
}

func redisWithScript(ctx context.Context, r *harness) (server, error) {
	s, err := r.redis(ctx)
	if err != nil {
		return s, err
	}
	var digest string
	err = askRedis(s.addr, radix.Cmd(&digest, "SCRIPT", "LOAD", windowScript))
	s.requests = new(limitAPITarget(drive.Redis, drive.RedisCommand("EVALSHA", digest, "1", "api:"+placeholder, "60000")))
	return s, err
}
