package ratelimit_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/subak-io/subak/internal/ratelimit"
	"github.com/subak-io/subak/internal/ratelimit/tree"
)

// model is a reference implementation of the service, which keeps all counts in one map.
type model struct {
	tree     *tree.Tree
	settings ratelimit.Settings
	counts   map[string]int64
}

// modelled is the reference implementation's state for one descriptor.
type modelled struct {
	limit  *tree.Limit
	key    string
	hits   int64
	refund bool
}

func (m *model) match(now int64, r *rlsv3.RateLimitRequest) (all []modelled) {
	var replaced []string
	for _, d := range r.Descriptors {
		var entries []tree.Entry
		for _, e := range d.Entries {
			entries = append(entries, tree.Entry{Key: e.Key, Value: e.Value})
		}
		found := m.tree.Match(r.Domain, entries)
		if d.Limit != nil && m.tree.Has(r.Domain) {
			found = tree.Override(r.Domain, entries, &tree.Limit{Requests: d.Limit.RequestsPerUnit, Unit: tree.Unit(d.Limit.Unit)})
		}
		one := modelled{limit: found.Limit, hits: int64(max(1, r.HitsAddend)), refund: d.IsNegativeHits}
		if d.HitsAddend != nil {
			one.hits = int64(d.HitsAddend.Value)
		}
		if l := one.limit; l != nil {
			replaced = append(replaced, l.Replaces...)
			if !l.Unlimited {
				one.key = fmt.Sprint(string(found.AppendCounter(nil)), l.Unit, now/l.Unit.Seconds())
			}
		}
		all = append(all, one)
	}
	for i, d := range all {
		if d.key != "" && slices.Contains(replaced, d.limit.Name) {
			all[i] = modelled{}
		}
	}
	return all
}

func (m *model) respond(now int64, r *rlsv3.RateLimitRequest) *rlsv3.RateLimitResponse {
	all := m.match(now, r)
	for _, d := range all {
		if d.refund {
			m.counts[d.key] = max(0, m.counts[d.key]-d.hits)
		}
	}
	var exceeds []bool
	for _, d := range all {
		exceeds = append(exceeds, d.key != "" && !d.refund && m.counts[d.key]+d.hits > int64(d.limit.Requests))
	}
	res := &rlsv3.RateLimitResponse{OverallCode: ok}
	var ordinary, quotas []rlsv3.RateLimitResponse_Code
	for i, d := range all {
		st := &rlsv3.RateLimitResponse_DescriptorStatus{Code: ok}
		res.Statuses = append(res.Statuses, st)
		if d.limit != nil && d.limit.Unlimited {
			st.LimitRemaining = math.MaxUint32
			continue
		}
		if l := d.limit; l != nil {
			if spared := m.settings.StopIncrement && slices.Contains(exceeds, true) && !exceeds[i]; !spared && !d.refund {
				m.counts[d.key] += d.hits
			}
			if m.counts[d.key] > int64(l.Requests) && !l.Shadow && !d.refund {
				st.Code = over
			}
			st.LimitRemaining = uint32(max(0, int64(l.Requests)-m.counts[d.key]))
			st.CurrentLimit = &rlsv3.RateLimitResponse_RateLimit{Name: l.Name, RequestsPerUnit: l.Requests, Unit: rlsv3.RateLimitResponse_RateLimit_Unit(l.Unit)}
			st.DurationUntilReset = &durationpb.Duration{Seconds: l.Unit.Seconds() - now%l.Unit.Seconds()}
		}
		if m.settings.Quota || d.limit != nil && d.limit.Quota {
			quotas = append(quotas, st.Code)
		} else {
			ordinary = append(ordinary, st.Code)
		}
	}
	if !m.settings.Shadow && (slices.Contains(ordinary, over) || len(quotas) > 0 && !slices.Contains(quotas, ok)) {
		res.OverallCode = over
	}
	return res
}

const modelFile = `
domain: d
descriptors:
  - {key: second, rate_limit: {unit: second, requests_per_unit: 4}}
  - {key: minute, rate_limit: {unit: minute, requests_per_unit: %d, name: plain}}
  - {key: large, rate_limit: {unit: hour, requests_per_unit: 4000000000}}
  - {key: year, rate_limit: {unit: year, requests_per_unit: 3000}}
  - {key: blocked, rate_limit: {unit: day, requests_per_unit: 0}}
  - {key: free, rate_limit: {unlimited: true, replaces: [{name: plain}]}}
  - {key: better, rate_limit: {unit: week, requests_per_unit: 90, replaces: [{name: plain}]}}
  - {key: shadow, shadow_mode: true, rate_limit: {unit: minute, requests_per_unit: 9}}
  - {key: quota, quota_mode: true, rate_limit: {unit: minute, requests_per_unit: 25}}
  - {key: shared, value: "v*", share_threshold: true, rate_limit: {unit: month, requests_per_unit: 200}}
`

func randomCall(rng *rand.Rand) *rlsv3.RateLimitRequest {
	keys := []string{"second", "minute", "minute", "large", "year", "blocked", "free", "better", "shadow", "quota", "quota", "shared", "other"}
	r := &rlsv3.RateLimitRequest{Domain: "d", HitsAddend: uint32(rng.IntN(4))}
	if rng.IntN(50) == 0 {
		r.Domain = "unknown"
	}
	for range 1 + rng.IntN(4) {
		d := descriptor(keys[rng.IntN(len(keys))], fmt.Sprint("v", rng.IntN(2)))
		switch rng.IntN(12) {
		case 0, 1:
			d.HitsAddend = wrapperspb.UInt64(0)
		case 2:
			d.HitsAddend = wrapperspb.UInt64(rng.Uint64N(120))
		case 3:
			d.HitsAddend, d.IsNegativeHits = wrapperspb.UInt64(rng.Uint64N(150)), true
		case 4:
			d.Limit = &commonv3.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: rng.Uint32N(100), Unit: typev3.RateLimitUnit(1 + rng.IntN(3))}
		}
		r.Descriptors = append(r.Descriptors, d)
	}
	return r
}

func TestThreeNodesRespondLikeASingleMap(t *testing.T) {
	for seed, settings := range []ratelimit.Settings{{}, {StopIncrement: true}, {Quota: true}, {Shadow: true}} {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(uint64(seed), 0))
				nodes := three(t, near, settings, fmt.Sprintf(modelFile, 30))
				nodes[1].skew, nodes[2].skew = 300*time.Millisecond, -200*time.Millisecond
				m := model{nodes[0].Tree(), settings, map[string]int64{}}
				refused := 0
				for i := range 900 {
					if rng.IntN(20) == 0 {
						time.Sleep(time.Duration(rng.Int64N(int64(3 * time.Second))))
					}
					if i%300 == 299 {
						m.tree = load(t, nodes, fmt.Sprintf(modelFile, rng.IntN(100)))
					}
					n, r := nodes[i%3], randomCall(rng)
					if i < 90 { // a hot key, for which an ordinary key limit would prefetch tokens
						r = call(descriptor("large", "v0"))
					}
					want := m.respond(n.wall().Unix(), r)
					if got := n.request(t, r); !proto.Equal(got, want) {
						t.Fatalf("call %d: %v\ngot  %v\nwant %v", i, r, got, want)
					}
					if want.Statuses[0].Code == over {
						refused++
					}
				}
				if refused < 100 || refused > 800 {
					t.Errorf("%d calls were over: the run does not try both sides", refused)
				}
			})
		})
	}
}
