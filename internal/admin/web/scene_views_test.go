package web

import (
	"context"

	"github.com/subak-io/subak/internal/model/api"
)

func (b *scripted) Steering() (api.Steering, error) {
	return api.Steering{Listeners: b.Status().Steering}, nil
}

// Tenants echoes the query in a tenant's name.
func (b *scripted) Tenants(q api.TenantQuery) (api.Tenants, error) {
	t := api.Tenant{ID: "00000000000000ab", Name: "<b>by " + q.By, Rate: 1234, Words: []string{"about " + q.ID}}
	return api.Tenants{
		Classes:    []api.TenantClass{{Class: "c", Unit: "/s", PeriodSeconds: 60, Tenants: []api.Tenant{t}}},
		Allowances: []api.Allowance{{Budget: "llm", Unit: " tokens/s", Per: "day", Amount: 9000, Used: 9000, State: "spent"}},
	}, nil
}

func (*scripted) Correct(context.Context, api.Correction) (api.Corrected, error) {
	return api.Corrected{}, ErrNotFound
}
