package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
)

// secretRotationLines lists which nodes have which gossip keys and admin tokens, so that an
// operator can see when a step of a rotation has reached all nodes.
func secretRotationLines(members []api.Member) []string {
	keys := func(m *api.Member) string {
		if len(m.Keys) < 2 {
			return strings.Join(m.Keys, "")
		}
		return m.Keys[0] + " encrypts, " + strings.Join(slices.Sorted(slices.Values(m.Keys[1:])), " and ") + " also accepted"
	}
	return slices.Concat(groupBySecret("gossip keys", members, keys), groupBySecret("admin tokens", members, func(m *api.Member) string { return m.Tokens }))
}

// groupBySecret groups the members by the ID of a secret and formats the groups. It returns nil if
// no member has the secret.
func groupBySecret(what string, members []api.Member, secret func(*api.Member) string) []string {
	groups, some := map[string][]string{}, false
	for i := range members {
		m := &members[i]
		has := secret(m)
		some = some || has != ""
		switch running := m.Gossip == "alive" && m.Refused == ""; {
		case running:
			has = cmp.Or(has, "none, or an older release")
		case m.Listed:
			has = "unknown, unreachable"
		default:
			continue
		}
		groups[has] = append(groups[has], m.Name)
	}
	if !some {
		return nil
	}
	kinds := slices.Sorted(maps.Keys(groups))
	if len(kinds) == 1 {
		return []string{fmt.Sprintf("%s: the same at all nodes (%s)", what, kinds[0])}
	}
	lines := []string{what + ": NOT the same at all nodes"}
	for _, has := range kinds {
		lines = append(lines, fmt.Sprintf("  %s: %s", strings.Join(api.Abbreviate(groups[has], 8), ", "), has))
	}
	return lines
}
