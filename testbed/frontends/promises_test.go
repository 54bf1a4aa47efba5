//go:build linux && frontends

package frontends

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// promise is something that Subak does at every frontend and distance.
type promise struct {
	name   string
	policy policy
	// check returns the figure for the manual's table.
	check func(*testing.T, *cluster) string
	// needsProcess excludes the frontends that are mocks.
	needsProcess bool
}

const (
	fullLimit   = 200 // requests/s
	halfLimit   = 100 // for the promises that need no more, because their floods cost half as much
	pageSize    = 30  // simultaneous requests, once a second
	paidAndFree = "paid=60%,free=40%"

	// warmUp is how long a flood runs before anything is measured. By then it has spent the stored
	// tokens, and the quiet nodes have lent it their capacity.
	warmUp = 4 * time.Second
	// measured is how long rates are measured after that.
	measured = 6 * time.Second

	// A flood should get floodGoal percent of the capacity that is left for it. Between continents, runs vary by
	// some points around that goal, so the table marks a miss, and only a figure under floodPercent fails.
	floodGoal     = 90
	floodPercent  = 80
	servedPercent = 98 // what must be served of steady traffic for which there is capacity
)

// promises returns all promises. Those that share a cluster are in order of the harm that they do to it.
func promises() []promise {
	twoClasses := policy{limit: fullLimit, classes: paidAndFree}
	threeClasses := policy{limit: halfLimit, classes: "gold=20%,silver=60%,bronze=20%"}
	return []promise{
		{name: "batch", policy: twoClasses, check: batchIsServed},
		{name: "pages", policy: twoClasses, check: calmPagesAreWhole},
		{name: "flood", policy: twoClasses, check: pagesAreWholeBesideAFlood},
		{name: "restart", policy: twoClasses, check: restartRefusesNothing},
		{name: "dead-node", policy: twoClasses, check: deadNodeAffectsOnlyItsClients},
		{name: "classes", policy: threeClasses, check: higherClassBorrowsFirst},
		{name: "reload-kill", policy: threeClasses, check: boundSurvivesAReloadAndAKill, needsProcess: true},
		{name: "tenants", policy: policy{limit: halfLimit, fair: true}, check: tenantsShareFairly},
		{name: "key-plain", policy: policy{limit: fullLimit, each: 5}, check: keysGetTheirAmount},
		{name: "key-strict", policy: policy{limit: fullLimit, each: 5, strict: true}, check: keysGetTheirAmount},
		{name: "key-budget", policy: policy{limit: halfLimit, classes: paidAndFree, each: 40}, check: keyLimitAndBudgetBothApply},
		{name: "shadow", policy: policy{limit: 50}, check: shadowPredictsEnforcement},
	}
}

func batchIsServed(t *testing.T, c *cluster) string {
	r := &run{cluster: c}
	batch := r.atOnce(caller{machine: amsterdam, class: "paid"}, 100, 0)
	r.play(t)
	if batch.refused() > 0 {
		t.Errorf("want the entire batch: %s", batch)
	}
	return fmt.Sprint(batch.served())
}

func calmPagesAreWhole(t *testing.T, c *cluster) string {
	r := &run{cluster: c}
	pages := schedulePages(r, 0, 12*time.Second, amsterdam, newYork, singapore, frankfurt, chicago)
	r.play(t)
	return wantWhole(t, pages)
}

func pagesAreWholeBesideAFlood(t *testing.T, c *cluster) string {
	const length = 12 * time.Second
	r := &run{cluster: c}
	flood := r.steady(caller{machine: newYork, class: "free"}, c.policy.flood(), warmUp+length)
	pages := schedulePages(r, warmUp, length, amsterdam, singapore, frankfurt, chicago)
	r.play(t)
	return wantWhole(t, pages) + ", " + wantRate(t, "the flood", flood.since(warmUp), c.policy.limit-pageSize, floodPercent)
}

// Gold asks for more than its reserve, at the machine that bronze floods. Silver leaves most of its own unused.
func higherClassBorrowsFirst(t *testing.T, c *cluster) string {
	const goldRate, silverRate = 50, 10
	r := &run{cluster: c}
	gold := r.steady(caller{machine: amsterdam, class: "gold"}, goldRate, warmUp+measured)
	silver := r.steady(caller{machine: singapore, class: "silver"}, silverRate, warmUp+measured)
	bronze := r.steady(caller{machine: amsterdam, class: "bronze"}, c.policy.flood(), warmUp+measured)
	r.play(t)
	return wantRate(t, "gold", gold.since(warmUp), goldRate, servedPercent) + ", " +
		wantRate(t, "silver", silver.since(warmUp), silverRate, servedPercent) + ", " +
		wantRate(t, "bronze", bronze.since(warmUp), c.policy.limit-goldRate-silverRate, floodPercent)
}

// The small tenant shares its machine with the largest, so that only its name can protect it.
func tenantsShareFairly(t *testing.T, c *cluster) string {
	const smallRate = 20
	fairRate := (c.policy.limit - smallRate) / 2
	r := &run{cluster: c}
	small := r.steady(caller{machine: amsterdam, tenant: "small"}, smallRate, warmUp+measured)
	large := r.steady(caller{machine: newYork, tenant: "large"}, c.policy.flood()/2, warmUp+measured)
	largest := r.steady(caller{machine: amsterdam, tenant: "largest"}, c.policy.flood(), warmUp+measured)
	r.play(t)
	return wantRate(t, "the small tenant", small.since(warmUp), smallRate, servedPercent) + ", " +
		wantRate(t, "the large tenant", large.since(warmUp), fairRate, floodPercent) + ", " +
		wantRate(t, "the largest tenant", largest.since(warmUp), fairRate, floodPercent)
}

// schedulePages adds a paying visitor in each second, at the given machines in turn. At a single machine,
// the rate would follow the visitors, and only the first page would need tokens from other nodes.
func schedulePages(r *run, start, length time.Duration, at ...int) (pages []traffic) {
	for due := start; due < start+length; due += time.Second {
		visitor := caller{machine: at[len(pages)%len(at)], class: "paid"}
		pages = append(pages, r.atOnce(visitor, pageSize, due))
	}
	return pages
}

// wantWhole checks that every page arrived whole, and returns how many did.
func wantWhole(t *testing.T, pages []traffic) string {
	t.Helper()
	whole := 0
	for _, page := range pages {
		if page.refused() == 0 {
			whole++
		}
	}
	if whole < len(pages) {
		t.Errorf("got %d of %d pages whole: %s", whole, len(pages), slices.Concat(pages...))
	}
	return fmt.Sprintf("%d/%d", whole, len(pages))
}

// wantRate checks that steady traffic got a percentage of the rate that one central limiter would give
// it, and returns the percentage that it got.
func wantRate(t *testing.T, who string, steady traffic, perSecond, percent int) string {
	t.Helper()
	length := (steady[len(steady)-1].due - steady[0].due).Round(time.Second)
	got := 100 * steady.served() / (perSecond * int(length.Seconds()))
	if got < percent {
		t.Errorf("%s got %d %% of %d/s, want %d %%: %s", who, got, perSecond, percent, steady)
	}
	if got >= percent && got < floodGoal {
		return fmt.Sprint("**", got, "%**")
	}
	return fmt.Sprint(got, "%")
}
