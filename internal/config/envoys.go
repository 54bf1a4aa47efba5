package config

import (
	"github.com/subak-io/subak/enforce/answer"
	"github.com/subak-io/subak/enforce/envoy"
)

// Service returns the configuration of the Envoy rate limit service. The quota service uses the
// same matching rules.
func (e *Envoy) Service() envoy.Config {
	c := envoy.Config{
		Name: e.Name, Shadow: e.Shadow, OnUnknown: e.OnUnknown.Gate(), Client: e.ClientKey,
		Headers: enumValue[answer.Fields](e.Headers), RetryJitter: e.RetryJitter, Metadata: e.Metadata,
		Default: envoy.Target{Budget: e.Default.Budget, Class: e.Default.Class},
	}
	for _, d := range e.Domains {
		domain := envoy.Domain{Name: d.Name, Budget: d.Budget, Class: d.Class, CostsAfterwards: d.CostsAfterwards}
		for _, r := range d.Rules {
			domain.Rules = append(domain.Rules, envoy.Rule{
				Match: r.Match, Allow: r.Allow, Budget: r.Budget, Class: r.Class, Cost: r.Cost,
				Tenant: r.Tenant, TenantKey: r.TenantKey, TenantPriority: r.TenantPriority, CostsAfterwards: r.CostsAfterwards,
			})
		}
		c.Domains = append(c.Domains, domain)
	}
	return c
}
