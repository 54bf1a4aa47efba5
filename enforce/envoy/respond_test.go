package envoy_test

import (
	"testing"
	"time"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/answer"
)

func TestARequestThatCanNeverPassIsToldNoTime(t *testing.T) {
	for mode, want := range map[answer.Fields]map[string]string{
		answer.IETF:    {"ratelimit-policy": `"origin/low";q=10;w=1`},
		answer.Draft03: {"ratelimit-limit": "10"},
		answer.X:       {"x-ratelimit-limit": "10"},
	} {
		for _, n := range []uint64{1000, 1 << 60} {
			cfg := rules()
			cfg.Headers = mode
			res := ask(t, newFixture(t, 10, 10).service(cfg), edge(web(), hits(web(), n)))
			wantCodes(t, res, "- +-")
			want["content-type"], want["cache-control"] = "application/problem+json", "no-store"
			wantHeaders(t, res, want)
			if d := res.Statuses[1].DurationUntilReset; d != nil {
				t.Errorf("%d hits: the status names a time, %v", n, d.AsDuration())
			}
		}
	}
}

func TestWhatRemainsIsNotPromisedFasterThanThePolicy(t *testing.T) {
	w := newFixtureOf(t, enforce.LimiterConfig{Classes: 2, Burst: time.Minute}, 10, 10)
	res := ask(t, w.service(rules()), edge(web()))
	wantHeaders(t, res, map[string]string{"ratelimit-policy": `"origin/low";q=600;w=60`, "ratelimit": `"origin/low";r=599;t=60`})
	// Envoy derives its own X-RateLimit-Reset header from this field.
	if got := res.Statuses[0].DurationUntilReset.AsDuration(); got != time.Minute {
		t.Errorf("the status resets in %v, want 1m", got)
	}
}
