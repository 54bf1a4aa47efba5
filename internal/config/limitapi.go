package config

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/subak-io/subak/internal/keylimit/policy"
)

// LimitAPIName names the limit API in logs, where other frontends have their configured names.
const LimitAPIName = "limit_api"

// tokenFile returns the name of the token file, or "". a may be nil.
func (a *LimitAPI) tokenFile() string {
	if a == nil {
		return ""
	}
	return a.TokenFile
}

// OnlyOwnUser reports whether nothing but the caller's user could keep the machine's other users out.
func (a *LimitAPI) OnlyOwnUser() bool {
	return a.TokenFile == "" && a.TLS.ClientCAFile == "" && a.Listen.Network != "unix"
}

// HasFrontendLimits reports whether a frontend has limits that are not part of the cluster's
// configuration: those of envoyproxy/ratelimit, or those that callers of the limit API state.
func (c *Config) HasFrontendLimits() bool {
	return c.droppedLimitAPI || c.LimitAPI != nil || c.HasRateLimit()
}

func (k frontendChecker) limitAPI() {
	a, admin := k.c.LimitAPI, &k.c.Admin
	if a == nil {
		return
	}
	k.tls("limit_api.tls", &a.TLS)
	k.masked("limit_api.trusted_peers", a.TrustedPeers)
	switch {
	case a.TokenFile == "" && !a.Listen.Loopback() && !k.Bad("limit_api.listen"):
		k.Fault("limit_api.listen", fmt.Sprintf("%s is open to the network without a token, so anyone could spend or reset any limit", a.Listen),
			"set limit_api.token_file to a file with the output of subak keygen, or listen on 127.0.0.1:7900 or a unix socket")
	case a.TokenFile != "" && slices.Contains([]string{filepath.Clean(admin.TokenFile), filepath.Clean(admin.ReadTokenFile), filepath.Clean(admin.KeysTokenFile)}, filepath.Clean(a.TokenFile)):
		k.Fault("limit_api.token_file", "is a token file of the admin interface, which every caller could then use", "name another file, with another output of subak keygen")
	}
}

// limitAPIChargePaths lists a charge path for every class, because a call may name any class and
// any tenant.
func (c *Config) limitAPIChargePaths() (all []chargePath) {
	if c.LimitAPI == nil {
		return nil
	}
	for _, b := range c.Budgets {
		for _, class := range b.Classes {
			all = append(all, chargePath{Target: Target{b.Name, class.Name}, naming: anyName, statesCost: true})
		}
	}
	return all
}

// ParseStatedAmounts parses the amounts that a caller of the limit API states. Unlike those in a
// file, they have no unit.
func ParseStatedAmounts(texts []string) (policy.Allowed, error) {
	for _, text := range texts {
		var a KeyAmount
		err := a.UnmarshalText([]byte(text))
		hasUnit := a.Unit != "" && !meansRequests(a.Unit, nil)
		if err != nil || hasUnit || a.FractionPer > 0 {
			return policy.Allowed{}, fmt.Errorf("%q is not a whole number without a unit, per day, per month, or per whole seconds up to 366d; fix: write it like 5/min, 100/900s or 2M/month", text)
		}
	}
	return ParseKeyAllowed("", texts...)
}

// LimitAPISummary describes the limit API.
type LimitAPISummary struct {
	Listen string `json:"listen"`
	Serves string `json:"serves"`
}

func (a *LimitAPI) summary() *LimitAPISummary {
	if a == nil {
		return nil
	}
	protocol, callers := "HTTP", "programs on this machine, without a token"
	if a.TLS.Files() != nil {
		protocol = "HTTPS"
	}
	if a.TokenFile != "" {
		callers = "programs with a token from " + a.TokenFile
	} else if a.OnlyOwnUser() {
		callers = "programs of the node's user and root; those of other users need limit_api.token_file"
	}
	return &LimitAPISummary{a.Listen.String(), protocol + ", for " + callers}
}
