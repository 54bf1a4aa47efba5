package config

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/clientaddr"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/gateway/teams"
	"github.com/subak-io/subak/internal/keylimit/policy"
)

// KnownTenants describes the tenants that requests at one node can have, to detect configured keys
// that match no tenant. The zero value detects nothing. Its messages never include a key.
type KnownTenants struct {
	teams     map[string]*teams.List // by key file
	addresses bool                   // some tenants are clients' addresses
	anyName   bool                   // some tenant names are chosen freely by requests or a Go program
}

// KnownTenants returns the tenants known at this node. lists holds the listeners' team lists, by
// key file.
func (c *Config) KnownTenants(lists map[string]*teams.List) KnownTenants {
	t := KnownTenants{teams: lists, anyName: !c.standalone || c.LimitAPI != nil}
	for _, w := range c.chargePaths() {
		t.addresses = t.addresses || w.naming == address
		t.anyName = t.anyName || w.naming == anyName && !strings.HasSuffix(w.source, ".auth")
	}
	for _, l := range c.Listeners {
		t.anyName = t.anyName || l.Auth != nil && lists[l.Auth.KeyFile] == nil
	}
	return t
}

// TeamKey returns advice on revoking a team's secret API key if key is or contains one, and
// otherwise "".
func (t KnownTenants) TeamKey(key string) string {
	if t.isTeam(key) {
		return ""
	}
	const wordsMax = 16
	words := strings.FieldsFunc(key, func(r rune) bool { return strings.ContainsRune(" \t,\"':=", r) })
	words = slices.Concat(words[:min(len(words), wordsMax)], []string{key, key[strings.LastIndexByte(key, ' ')+1:]})
	for _, file := range slices.Sorted(maps.Keys(t.teams)) {
		for _, word := range words {
			if m, ok := t.teams[file].Find(word); ok && !t.isTeam(word) {
				return fmt.Sprintf("it is a secret key of the team %s, and limits count a team by its name; "+
					"fix: to revoke this key, delete its line from %s at every node; to limit or block the whole team, write %[1]s", m.Team, file)
			}
		}
	}
	return ""
}

// Mismatch explains why no request at this node can have the tenant named in key, with a fix. It
// returns "" if one can.
func (t KnownTenants) Mismatch(l *policy.Limit, key string) string {
	parts, i := l.Parts(key), slices.Index(l.Per, policy.Source{From: policy.Tenant})
	if parts == nil || i < 0 || t.isTeam(parts[i]) {
		return ""
	}
	spelt, isAddress := tenantOfAddress(parts[i])
	switch {
	case t.addresses && isAddress && spelt == parts[i]:
		return ""
	case t.addresses && isAddress:
		return "a client's address is spelt otherwise as a tenant; fix: write " + spelt
	case len(t.teams) == 0 && t.addresses && !t.anyName:
		return "the tenants here are clients' addresses; fix: write one, such as 192.0.2.1"
	case len(t.teams) == 0:
		return ""
	}
	var names []string
	for _, list := range t.teams {
		names = append(names, list.Names()...)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	fix := "add the team there first"
	if nearest := yamlfile.Nearest(parts[i], names); nearest != "" {
		fix = "did you mean " + nearest + "?"
	} else if t.anyName {
		return ""
	} else if len(names) > 0 {
		fix = "write " + yamlfile.OneOf(names) + ", or " + fix
	}
	return fmt.Sprintf("no team in %s has that name; fix: %s", strings.Join(slices.Sorted(maps.Keys(t.teams)), " or "), fix)
}

func (t KnownTenants) isTeam(name string) bool {
	for _, list := range t.teams {
		if list.Has(name) {
			return true
		}
	}
	return false
}

// tenantOfAddress returns the tenant name that "tenant: {client: true}" gives to the address in
// text.
func tenantOfAddress(text string) (name string, ok bool) {
	text, _, _ = strings.Cut(text, "/")
	a, err := netip.ParseAddr(text)
	return clientaddr.TenantName(a), err == nil
}

// UnusedEntries returns one message for each limit whose keys map has an entry that matches no
// tenant of this node.
func (t KnownTenants) UnusedEntries(limits ...policy.Limit) (lines []string) {
	for i := 0; i < len(limits) && (len(t.teams) > 0 || t.addresses); i++ {
		l := &limits[i]
		for _, key := range slices.Sorted(maps.Keys(l.Keys)) {
			if why := t.entryMismatch(l, key); why != "" {
				lines = append(lines, fmt.Sprintf("an entry in the keys of the key limit %s has no effect: %s", l.Name, why))
				break
			}
		}
	}
	return lines
}

func (t KnownTenants) entryMismatch(l *policy.Limit, key string) string {
	if why := t.TeamKey(key); why != "" && (reads(l, policy.Tenant) || !t.anyName) {
		return why
	}
	return t.Mismatch(l, key)
}

// keyEntries reports entries in a limit's keys map that no request can match. One for an unknown team is only
// a warning, or revoking a team's last key would keep a node from starting.
func (d *linter) keyEntries() {
	lists := map[string]*teams.List{}
	for _, l := range d.c.Listeners {
		if l.Auth != nil && slices.ContainsFunc(d.c.KeyLimits, func(l KeyLimit) bool { return len(l.Keys) > 0 }) {
			if list, err := l.Auth.Read(); err == nil { // warnGateway reports read errors
				lists[l.Auth.KeyFile] = list
			}
		}
	}
	tenants := d.c.KnownTenants(lists)
	for i := range d.c.KeyLimits {
		l := &d.c.KeyLimits[i]
		p := l.policy()
		for _, key := range slices.Sorted(maps.Keys(l.Keys)) {
			why := tenants.entryMismatch(&p, key)
			certain := why != "" && d.hasAllFrontends() && len(lists) == 0 && !tenants.anyName
			if why == "" && !strings.Contains(key, "*") { // see stars
				why = p.LikelyMistake(key)
			}
			if why != "" {
				d.faultIf(certain, yamlfile.Join(fmt.Sprintf("key_limits[%d].keys", i), key), "has an entry that applies to no request: %s", why)
			}
		}
	}
}

// stars reports plans and keys that are written as patterns.
func (d *linter) stars() {
	const format = "has a name with *, which stands only for itself here; fix: use match for a pattern"
	for i := range d.c.KeyLimits {
		path, l := fmt.Sprintf("key_limits[%d]", i), &d.c.KeyLimits[i]
		p := l.policy()
		for _, name := range slices.Sorted(maps.Keys(p.Plans)) {
			if strings.Contains(name, "*") {
				d.faultf(yamlfile.Join(path+".plans.limits", name), format)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(l.Keys)) {
			if strings.Contains(key, "*") && !reads(&p, policy.Host) {
				// A generated key can have a * inside, and a program may use any text.
				certain := strings.Trim(key, "*") != key && !p.OnlyCallers()
				d.faultIf(certain, yamlfile.Join(path+".keys", key), format+", and subak key set for a key that has a *")
			}
		}
	}
}

// droppedAmounts warns when a plan or key replaces all of a limit's amounts although the author may
// have meant to change only one. It warns if the replacement has fewer amounts, or drops a daily or
// monthly quota.
func (d *linter) droppedAmounts(path string, amounts NewAmounts, p *policy.Limit) {
	own, dropped := amounts.Allowed, amounts.Dropped(p.Default)
	endsQuota := slices.ContainsFunc(dropped, func(a policy.Amount) bool {
		return a.Calendar != "" && !slices.ContainsFunc(own.Amounts, func(o policy.Amount) bool { return lengthOf(o) >= day })
	})
	if len(own.Amounts) > 0 && (endsQuota || len(own.Amounts) < len(p.Default.Amounts)) {
		var kept []string
		for _, a := range own.Keeping(policy.Allowed{Amounts: dropped}).Amounts {
			kept = append(kept, a.Format(p.Unit))
		}
		d.warnf(path, "%s replaces the whole limit, so %s does not apply there; to keep that, write [%s], and to lift it, write a high amount for its period",
			own.Format(p.Unit), policy.Allowed{Amounts: dropped}.Format(p.Unit), strings.Join(kept, ", "))
	}
}
