package config

import (
	"fmt"

	"github.com/subak-io/subak/internal/base/yamlfile"
)

// This file refuses the settings for clearances and pages that a proxy with quotas cannot follow.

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
