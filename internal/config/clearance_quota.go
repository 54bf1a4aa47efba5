package config

import (
	"fmt"
	"slices"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// A proxy with quotas sees clearances and pages only in the requests that it sends to its node, which
// are those that a key limit may match. This file reports the settings that need more.

// quotaPageBytesMax keeps a refusal within HAProxy's buffer of 16 kB. A larger response would stall
// its Lua socket, and HAProxy would then treat the node as down.
const quotaPageBytesMax = 12 << 10

// ReadRefusalPage is [RefusalPage.Read], and also checks that the listener can send the page.
func (l *Listener) ReadRefusalPage() (string, error) {
	html, err := l.RefusalPage.Read()
	if l.Quota.Enabled && len(html) > quotaPageBytesMax {
		at := yamlfile.Origin{File: string(l.RefusalPage), Line: 1}
		return "", Faults{at.Fault("refusal_page", "is larger than 12 KiB, the most for a listener with quotas", "shorten it, or use forward-auth")}
	}
	return html, err
}

func (k frontendChecker) clearedTenantsWithQuotas(path string, l *Listener) {
	check := func(path string, t *TenantSource) {
		if t != nil && t.Clearance {
			k.Fault(path+".tenant.clearance", "cannot be read by a proxy that decides with quotas", "use a key limit with per: {clearance: true}, or use forward-auth")
		}
	}
	check(path, l.Tenant)
	for i, r := range l.Rules {
		check(fmt.Sprintf("%s.rules[%d]", path, i), r.Tenant)
	}
}

func (d *linter) pagesWithQuotas(path string, l *Listener) {
	if !l.Quota.Enabled || l.Clearance == nil && l.RefusalPage == "" {
		return
	}
	always := func(c policy.ProxyCondition) bool { return len(c.Methods) == 0 && c.Word == "" }
	if slices.ContainsFunc(policy.PlanForProxy(d.c.KeyPolicy()).When, always) {
		return
	}
	const fix = "add a key limit with per: {client: true} and no match, and run subak snippet again"
	if l.Clearance != nil {
		d.warnf(path+".clearance", "a proxy with quotas ignores a backend's Subak-Clear unless a key limit may match the request; %s", fix)
	}
	if l.RefusalPage != "" {
		d.warnf(path+".refusal_page", "a proxy with quotas sends it only if a key limit may match the request; %s", fix)
	}
}
