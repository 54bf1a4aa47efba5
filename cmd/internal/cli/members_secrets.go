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
// no member has the secret. An unreachable member does not count as different, but it prevents the
// words "at all nodes", which a rotation waits for.
func groupBySecret(what string, members []api.Member, secret func(*api.Member) string) []string {
	groups, some := map[string][]string{}, false
	var unknown, stopped []string
	for i := range members {
		m := &members[i]
		has := secret(m)
		some = some || has != ""
		// Behind a broken link, a member misses pings, but others relay its rows and its secrets' IDs.
		switch running := m.Gossip == "alive" || m.Gossip == "suspect" && m.Live; {
		case running && m.Refused == "":
			has = cmp.Or(has, "none")
			groups[has] = append(groups[has], m.Name)
		case m.Listed && m.Gossip == "left":
			stopped = append(stopped, m.Name)
		case m.Listed:
			unknown = append(unknown, m.Name)
		}
	}
	if !some {
		return nil
	}
	line := func(names []string, has string) string {
		return fmt.Sprintf("  %s: %s", strings.Join(api.Abbreviate(names, 8), ", "), has)
	}
	var lines []string
	switch kinds := slices.Sorted(maps.Keys(groups)); {
	case len(kinds) > 1:
		lines = append(lines, what+": NOT the same at all nodes")
		for _, has := range kinds {
			lines = append(lines, line(groups[has], has))
		}
	case len(kinds) == 0:
		return nil
	case unknown == nil && stopped == nil:
		lines = append(lines, fmt.Sprintf("%s: the same at all nodes (%s)", what, kinds[0]))
	default:
		lines = append(lines, fmt.Sprintf("%s: the same at the reachable nodes (%s)", what, kinds[0]))
	}
	if unknown != nil {
		lines = append(lines, line(unknown, "unknown, unreachable"))
	}
	if stopped != nil {
		lines = append(lines, line(stopped, "unknown, stopped"))
	}
	return lines
}
