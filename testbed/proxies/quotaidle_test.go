//go:build slow

package proxies

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
)

const idleDomains = 70 // more than one batch of HAProxy

// idleStage starts a node with a budget for each of many domains, which the header X-Site selects.
func idleStage(t *testing.T) *stage {
	var budgets, rules strings.Builder
	for i := range idleDomains {
		fmt.Fprintf(&budgets, "\n  - {name: d%d, limit: 40/s, burst: 500ms}", i)
		fmt.Fprintf(&rules, "\n      - {match: {header: {X-Site: d%d}}, budget: d%[1]d}", i)
	}
	return quotaStage(t, budgets.String(), "    default: {budget: d0}\n    trusted_peers: [127.0.0.0/8]\n    rules:"+rules.String()+"\n")
}

func siteHeader(i int) string { return fmt.Sprint("X-Site: d", i) }

func (r *stage) reportedBuckets() float64 { return r.metric("budget_quota_reports_total") }

// awaitEmptyPolls waits until no poll has had a bucket for longer than a quota lasts.
func (d *quotaProxy) awaitEmptyPolls() (reported float64) {
	d.t.Helper()
	var since time.Time
	d.pollSlowly("the node", func() bool { return d.readyz() == http.StatusOK })
	d.pollSlowly("polls without buckets", func() bool {
		if now := d.reportedBuckets(); now != reported || now == 0 {
			reported, since = now, time.Now()
		}
		return time.Since(since) > 2200*time.Millisecond
	})
	return reported
}

func TestAnIdleDomainLeavesThePollsButServesItsFirstPageAndExpires(t *testing.T) {
	eachQuotaProxy(t, func(t *testing.T, name string) {
		r := idleStage(t)
		d := r.startQuotaProxy(name, 2)
		before, refused := d.awaitEmptyPolls(), 0
		const page = 20 // the whole burst
		for range page {
			if d.get("/plain", siteHeader(idleDomains-1)).StatusCode != http.StatusOK {
				refused++
			}
		}
		offered := fmt.Sprintf(`budget_class_offered_units_total{budget="d%d"`, idleDomains-1)
		d.pollSlowly("the page's counts", func() bool { return r.metric(offered) == page || d.lostCounts() })
		// A machine that stalls for as long as a quota lasts also causes a full poll.
		if refused > 0 && r.reportedBuckets() < before+idleDomains {
			t.Errorf("%d requests of the first page were refused", refused)
		}

		r.node.Kill()
		killed, next := time.Now(), 0
		d.pollSlowly("the end of an idle domain's quota", func() bool {
			if time.Since(killed) < 2*time.Second+time.Duration(next)*100*time.Millisecond {
				return false
			}
			if next++; next == idleDomains-1 {
				t.Fatal("idle domains are still served without the node")
			}
			return d.get("/plain", siteHeader(next)).StatusCode == http.StatusTooManyRequests
		})
	})
}

func TestAFloodOfAnIdleDomainStaysWithinTheBoundThroughReloadsAndACrash(t *testing.T) {
	t.Parallel()
	r := idleStage(t)
	nginx, haproxy := r.startQuotaProxy("nginx", 4), r.startQuotaProxy("haproxy", 4)
	nginx.awaitEmptyPolls()
	var seen admissions
	admits := func(n int) {
		before := seen.Admitted()
		nginx.pollSlowly("admissions", func() bool { return seen.Admitted() > before+n })
	}
	stopFirst := seen.load(t, nginx.url("/plain"), 200)
	admits(60)
	stopSecond := seen.load(t, haproxy.url("/plain"), 200)
	admits(40)
	if tier.Full() {
		nginx.reload()
		haproxy.reload()
		admits(120)
		r.node.Kill()
		r.launchNode("--bootstrap")
		admits(160)
	}
	stopFirst()
	stopSecond()
	// Allow for the burst, one request per worker, and the full bucket of an HAProxy that was stalled.
	seen.CheckBound(t, 40, 20+8+20)
	for _, d := range []*quotaProxy{nginx, haproxy} {
		d.await("/plain", http.StatusOK, siteHeader(idleDomains-1))
	}
}
