package web

import (
	"context"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// Tenants echoes the query in a tenant's name.
func (b *scripted) Tenants(q api.TenantQuery) (api.Tenants, error) {
	t := api.Tenant{ID: "00000000000000ab", Name: "<b>by " + q.By, Rate: 1234, Words: []string{"about " + q.ID}}
	return api.Tenants{
		Classes:    []api.TenantClass{{Class: "c", Unit: "/s", PeriodSeconds: 60, Tenants: []api.Tenant{t}}},
		Allowances: []api.Allowance{{Budget: "llm", Unit: " tokens/s", Per: "day", Amount: 9000, Used: 9000, State: "spent"}},
	}, nil
}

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

func (*scripted) Correct(context.Context, api.Correction) (api.Corrected, error) {
	return api.Corrected{}, ErrNotFound
}
