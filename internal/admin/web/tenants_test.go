//go:build slow

package web

import (
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func testTenantsAreListedAndExplained(t *testing.T, b *browser) {
	setUpDashboard(t, b, fiveCities(), Config{}, func(s *api.Status) { s.Tenants = true })
	b.open()
	b.waitForText("#tenants tbody", "<b>by use")
	b.waitForText("#tenants tbody", "74,040/min")
	b.waitForText("#tenants-now", "Over all nodes")
	b.waitForText("#tenants-totals", "At ")
	b.waitForText("#allowances", "9,000 tokens of 9,000 tokens used today")
	evaluate[bool](b, `!document.querySelector('#tenants-order button:last-child').click()`)
	b.waitForText("#tenants tbody", "<b>by cost")
	evaluate[bool](b, `!document.querySelector('#tenants button').click()`)
	b.waitForText("#tenants-words", "about 00000000000000ab")
	evaluate[bool](b, `!void Promise.all(['id=acme', 'by=size', 'top=0', 'top=x'].map((q) => fetch('v1/tenants?' + q))).then((all) => { window.refused = all.every((r) => r.status === 400); })`)
	b.wait(`window.refused === true`)
	b.expectNoErrors("400")
}
