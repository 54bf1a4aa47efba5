package enforce_test

import (
	"testing"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/enforce"
)

func TestDebtIsRepaidFirstEvenByASuccessor(t *testing.T) {
	old, r := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(100)), enforce.Request{Cost: 10}
	v := old.DecideRequest(1e9, &r, nil)
	restored(old, r, v).Adjust(5e9, 200) // tokens that overflowed in the meantime do not repay the debt
	l := old.Succeed(5e9, enforce.LimiterConfig{Classes: 2}, []int{-1, 0}, perSecond(0, 100))
	restored(old, r, v).Adjust(5e9, 100)
	wantDrain(t, l, 7e9, 1, 0)
	wantDrain(t, l, 7505*ms, 1, 50)
	if got := offered(l, 1).Admitted; got != 360 {
		t.Errorf("%d units counted, want 360", got)
	}
}

func TestARefundFillsNoMoreThanTheBucketAndLowersNoCount(t *testing.T) {
	l, r := limiter(enforce.LimiterConfig{Classes: 1}, perSecond(100)), enforce.Request{Cost: 80}
	v := l.DecideRequest(2e9, &r, nil)
	before := offered(l, 0)
	restored(l, r, v).Adjust(2500*ms, -70)
	if offered(l, 0) != before {
		t.Errorf("counts fell from %+v to %+v", before, offered(l, 0))
	}
	wantDrain(t, l, 2500*ms, 0, 100)
	if got := offered(l, 0).Admitted; got != 110 {
		t.Errorf("%d units counted, want 110", got)
	}
}

func TestABoundedTenantPaysItsDebt(t *testing.T) {
	l := limiter(enforce.LimiterConfig{Classes: 1, Tenants: []enforce.TenantConfig{{Rate: allocator.Unit, Keys: 1}}}, perSecond(1000))
	r := requestOf("a", 1)
	restored(l, r, l.DecideRequest(1e9, &r, nil)).Adjust(1e9, 600)
	if l.DecideRequest(601e9, &r, nil).OK || !l.DecideRequest(603e9, &r, nil).OK {
		t.Error("want a debt of 600 at 1/s to take 600 s")
	}
}
