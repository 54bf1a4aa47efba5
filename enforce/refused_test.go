package enforce_test

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"github.com/subak-io/subak/enforce"
	"github.com/subak-io/subak/enforce/tenant"
)

func TestTheMostRefusedTenantKeepsItsCountAmongInventedNames(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1, Tenants: []enforce.TenantConfig{{Rate: perSecond(2)[0].Total}}}, perSecond(50))
	now, refusals := int64(1e9), int64(0)
	for i := range 20_000 {
		if now += ms; i%10 == 0 && !l.DecideRequest(now, new(requestOf("greedy", 1)), nil).OK {
			refusals++
		}
		l.DecideRequest(now, new(requestOf(fmt.Sprint("invented-", i), 1)), nil)
	}
	greedy := func(at int64) tenant.Refused {
		list, _ := l.Tenants(0).MostRefused(at)
		i := slices.IndexFunc(list, func(x tenant.Refused) bool { return x.Name == "greedy" })
		if i < 0 || len(list) > 256 {
			t.Fatalf("greedy is at %d of %d tenants", i, len(list))
		}
		return list[i]
	}
	if got := greedy(now); got.Refusals != refusals || math.Abs(got.Rate-99) > 3 {
		t.Errorf("%+v, want %d refusals at about 99/s", got, refusals)
	}
	if got := greedy(now + 10e9); got.Rate != 0 {
		t.Errorf("ten seconds after the last refusal the rate is %v", got.Rate)
	}
}
