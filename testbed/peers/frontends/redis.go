package frontends

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/mediocregopher/radix/v3"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/peers/drive"
	"github.com/subak-io/subak/testbed/peers/measure"
	"github.com/subak-io/subak/testbed/peers/store"
)

const (
	replicas     = 3
	zipfKeys     = 1_000_000
	zipfExponent = 1.1
)

func zipfTarget() drive.Target {
	t := rpcTarget(zipfKeys)
	t.Conns, t.Zipf = 2*replicas, zipfExponent
	return t
}

// versusRedis compares three nodes that enforce a key limit with three servers that count in one
// Redis.
func (b *Bench) versusRedis() measure.Case {
	const id = "perkey/redis"
	t := zipfTarget()
	contenders := append(nodesAndRedis(), ofRedis("the same, requests batched", "redis-batched"))
	cpu := func(id, what string, side int) measure.Expectation {
		return measure.Expectation{ID: id, What: what, Metric: measure.CPU, Side: side, Sense: measure.AtLeast, Goal: 1.5}
	}
	batchedTail := reportOnly(atMost(id+"-batched-p99", "the p99 beside that", measure.Tail, 0))
	batchedTail.Other = 2
	c := measure.Case{
		ID: id, Batches: 2, RoundsDivisor: 2, Show: []measure.Metric{measure.Rate, measure.CPU, measure.Busy, measure.Mid, measure.Tail},
		What: fmt.Sprintf("RLS: one call for one of a million keys, by Zipf's law, %d in flight", t.Conns*t.Streams),
		Expectations: []measure.Expectation{
			cpu(id, "key limits: decisions for each CPU second of all processes, beside counting in Redis", 1),
			// At saturation, the p99 latency mostly measures waiting for the shared core. So it is
			// only reported here, and the case perkey/same-rate bounds it at a lower load.
			reportOnly(atMost(id+"-p99", "key limits: the p99 beside that", measure.Tail, 0)),
			reportOnly(cpu(id+"-batched", "the same beside a client that batches concurrent requests", 2)), batchedTail,
		},
	}
	return b.withBackgroundCPU(c, t, contenders...)
}

func nodesAndRedis() []contender {
	nodes := func(ctx context.Context, r *harness) (server, error) { return keyNodes(ctx, r, "min", 4*zipfKeys) }
	return []contender{{"three nodes", nodes}, ofRedis("three servers and Redis", "redis")}
}

// withoutCounting repeats versusRedis with servers that count nothing. It shows the p99 that three
// busy processes on one core have without any limiter.
func (b *Bench) withoutCounting() measure.Case {
	const id = "perkey/no-counting"
	t := zipfTarget()
	c := measure.Case{
		ID: id, Batches: 2, RoundsDivisor: 3, Show: []measure.Metric{measure.Rate, measure.CPU, measure.Mid, measure.Tail},
		What:         "RLS: the calls of perkey/redis, at servers that count nothing",
		Expectations: []measure.Expectation{reportOnly(atMost(id+"-p99", "the p99 of servers that count nothing, beside counting in Redis", measure.Tail, 0))},
	}
	return b.withBackgroundCPU(c, t, contender{"three servers alone", uncounted}, nodesAndRedis()[1])
}

// atOneRate compares the Subak nodes and the Redis-backed servers at the same request rate: half of
// the maximum throughput of the Redis-backed servers.
func (b *Bench) atOneRate() measure.Case {
	const id = "perkey/same-rate"
	t := zipfTarget()
	r := &harness{bench: b}
	contenders := nodesAndRedis()
	t.Conns, t.Streams = t.Conns*t.Streams, 1
	span := b.Scale.Batch * time.Duration(b.Scale.Batches)
	c := measure.Case{
		ID: id, Batches: 2, Open: r.opener(t, contenders...), Show: []measure.Metric{measure.Rate, measure.Mid, measure.Tail},
		What: "RLS: the calls of perkey/redis, at half of the rate that the side of Redis can serve",
		Expectations: []measure.Expectation{
			atMost(id+"-p99", "key limits: the p99 at the same rate, beside counting in Redis", measure.Tail, 1),
			reportOnly(atMost(id+"-p50", "the median beside that", measure.Mid, 0)),
		},
	}
	var rate int64
	for i, v := range contenders {
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: func(context.Context) (measure.Reading, error) {
			if rate == 0 {
				most, err := r.gen.Drive(drive.Order{Index: r.servers[1].target, Span: span})
				if err != nil {
					return most, err
				}
				rate = max(most.Ops, 2) * int64(time.Second) / int64(span) / 2
			}
			return r.gen.Drive(drive.Order{Index: r.servers[i].target, Span: span, Rate: rate})
		}})
	}
	return c
}

// withBackgroundCPU adds the contenders to a case, and charges each batch all CPU time used since
// the previous batch. Nodes replicate counts, return tokens and sweep their tables after a batch
// ends, and that work must count too.
func (b *Bench) withBackgroundCPU(c measure.Case, t drive.Target, contenders ...contender) measure.Case {
	r := &harness{bench: b}
	c.Open = r.opener(t, contenders...)
	for i, v := range contenders {
		var before time.Duration
		c.Sides = append(c.Sides, measure.Side{Name: v.name, Batch: func(context.Context) (_ measure.Reading, err error) {
			s := r.servers[i]
			if before == 0 {
				before, err = s.cpu()
			}
			batch, err1 := r.gen.Drive(drive.Order{Index: s.target, Span: b.Scale.Batch * time.Duration(b.Scale.Batches)})
			after, err2 := s.cpu()
			batch.CPU = after - before
			before = after
			return batch, cmp.Or(err, err1, err2)
		}})
	}
	return c
}

// together combines several servers into one that has all their addresses and the sum of their CPU
// time.
func together(all []server) server {
	var addrs []string
	for i := range all {
		addrs = append(addrs, all[i].addr)
		if i > 0 {
			all[i-1].beside = &all[i]
		}
	}
	all[0].addr = strings.Join(addrs[:replicas], ",")
	return all[0]
}

// keyNodeText is the configuration of one of three nodes, without its limit and frontend.
const keyNodeText = `cluster: {name: peers, data_dir: ""}
node: {name: %s, key_table: %d}
gossip: {listen: %q, seeds: [%q, %q, %q], keys: [%q], profile: lan, term: 2s}
admin: {listen: %q}
log: {level: warn}
nodes: [{name: n0}, {name: n1}, {name: n2}]
`

// envoyKeyLimit returns a key limit and an Envoy frontend, with a verb for the frontend's address.
func envoyKeyLimit(period string) string {
	return fmt.Sprintf("key_limits: [{name: api, per: {descriptor: api_key}, limit: %d/%s}]\nenvoy: [{name: envoys, listen: %%q}]\n", store.PerMinute, period)
}

func keyNodeFile(name string, i int, key, limit string, table int, gossip, admin, frontend []string) string {
	return fmt.Sprintf(keyNodeText+limit, name, table, gossip[i], gossip[0], gossip[1], gossip[2], key, admin[i], frontend[i])
}

func keyNodes(ctx context.Context, r *harness, period string, table int) (server, error) {
	return threeNodes(ctx, r, envoyKeyLimit(period), table)
}

func threeNodes(ctx context.Context, r *harness, limit string, table int) (server, error) {
	ports, err := rig.FreePorts(host, 3*replicas)
	if err != nil {
		return server{}, err
	}
	gossip := ports
	admin := ports[replicas:]
	frontend := ports[2*replicas:]
	key := rig.NewKey()
	var all []server
	for i := range replicas {
		n, err := r.rig.Node(fmt.Sprintf("n%d-%d", len(r.servers), i), admin[i], timeout)
		if err == nil {
			err = n.Configure(keyNodeFile(fmt.Sprint("n", i), i, key, limit, table, gossip, admin, frontend))
		}
		if err == nil {
			err = n.Launch(r.bench.launch("", r.bench.Place.Server, r.bench.Node, "run", "--config", n.File, "--bootstrap"))
		}
		if err != nil {
			return server{}, err
		}
		all = append(all, server{process: n.Process(), addr: frontend[i], node: n})
	}
	for _, s := range all {
		if err := s.process.Await(ctx, "readiness", s.node.Ready); err != nil {
			return server{}, err
		}
	}
	return together(all), nil
}

// keyOwnerGCFlag makes a server collect garbage as rarely as a busy node that owns keys.
const keyOwnerGCFlag = "--gogc=1600"

// uncounted starts the three servers of ofRedis without Redis.
func uncounted(ctx context.Context, r *harness) (_ server, err error) {
	all := make([]server, replicas)
	for i := 0; i < replicas && err == nil; i++ {
		all[i], err = r.baseline(ctx, "uncounted", keyOwnerGCFlag)
	}
	return together(all), err
}

// ofRedis returns a contender of three servers of the given kind that share one Redis.
func ofRedis(name, kind string) contender {
	return contender{name, func(ctx context.Context, r *harness) (_ server, err error) {
		all := make([]server, replicas+1)
		all[replicas], err = r.redis(ctx)
		for i := 0; i < replicas && err == nil; i++ {
			all[i], err = r.baseline(ctx, kind, keyOwnerGCFlag, all[replicas].addr)
		}
		return together(all), err
	}}
}

// redis starts a Redis server without persistence, with additional arguments.
func (r *harness) redis(ctx context.Context, args ...string) (s server, err error) {
	ports, err := rig.FreePorts(host, 1)
	if err != nil {
		return s, err
	}
	s.addr = ports[0]
	args = append(args, "--bind", host, "--port", strings.TrimPrefix(s.addr, host+":"), "--dir", r.rig.Dir, "--save", "", "--appendonly", "no")
	s.process, err = r.rig.Start(r.bench.launch("Redis", r.bench.Place.Server, "redis-server", args...))
	if err != nil {
		return s, err
	}
	return s, s.process.Await(ctx, "an answer", func() bool { return askRedis(s.addr, radix.Cmd(nil, "PING")) == nil })
}

func askRedis(addr string, a radix.Action) error {
	c, err := radix.Dial("tcp", addr, radix.DialReadTimeout(time.Minute))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	return c.Do(a)
}

// fillScript increments ARGV[2] keys once each. ARGV[1] is the format of their names.
const fillScript = `for i = 1, tonumber(ARGV[2]) do
	local key = string.format(ARGV[1], i)
	redis.call("INCRBY", key, 1)
	redis.call("EXPIRE", key, 3600)
end`

// redisMemory measures the memory per key in Redis, for comparison with Subak's memory per key.
func (b *Bench) redisMemory() measure.Case {
	const id = "perkey/memory-redis"
	return measure.Experiment(id, fmt.Sprintf("%d keys in one Redis without a replica", b.Scale.Keys), func(ctx context.Context) (_ []float64, err error) {
		r, none := &harness{bench: b}, []float64{0}
		if r.rig, err = rig.New("bench-peers-"); err != nil {
			return none, err
		}
		defer r.rig.Close(0)
		s, err := r.redis(ctx)
		if err != nil {
			return none, err
		}
		before, err1 := s.process.Usage()
		err2 := askRedis(s.addr, radix.Cmd(nil, "EVAL", fillScript, "0", store.Key("edge", "%08x", time.Now()), strconv.FormatInt(b.Scale.Keys, 10)))
		after, err3 := s.process.Usage()
		return []float64{float64(after.RSS-before.RSS) / float64(b.Scale.Keys)}, cmp.Or(err1, err2, err3)
	}, []string{"resident bytes for a key"}, measure.Expectation{ID: id, What: "resident memory for a key in Redis", Sense: measure.NoBound, Unit: "bytes"})
}
