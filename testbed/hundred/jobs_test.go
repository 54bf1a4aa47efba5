//go:build linux && hundred

package hundred

import (
	"fmt"
	"strings"
)

// floodedDomain is the domain whose limit the tests judge.
const floodedDomain = "shop.example"

// condition is what a phase may have that changes a job's bound.
type condition int

const (
	steady condition = iota
	floodStarts
	networkSettles
)

// job is a use of subak init, with its promises.
type job struct {
	nodes int
	// limit is that of the flooded domain before its change, in requests/s.
	limit int
	// visitorsRate is that of all visitors together, in requests/s.
	visitorsRate float64
	initFlags    []string
	// files replace those that subak init has written.
	files map[string]string
	// otherDomains have limits of their own, and get some of the visitors.
	otherDomains []string
	// needsCookie is set if only a clearance cookie separates visitors from the flood.
	needsCookie bool
	// setLimit returns the manual's command for an emergency.
	setLimit func(limit int) []string
	// bound returns the most that the manual lets the origin get.
	bound func(limit int, during condition) allowance
}

// budgetJob has two classes, because with one, even a central limiter would refuse visitors and the flood alike.
func budgetJob(nodes int) job {
	const limit = 1000
	return job{
		nodes:        nodes,
		limit:        limit,
		visitorsRate: 8, // a page moves loans between many nodes, which costs the cluster about a second of CPU time
		initFlags:    []string{"--limit", perSecond(limit), "--classes", "visitors=70%,bots=30%", "--class-header", "X-Class"},
		setLimit: func(limit int) []string {
			return []string{"subak", "limit", "api", perSecond(limit), "--pin", "--yes", "--wait"}
		},
		// Each node's bucket may be smaller than one request (docs/reference/guarantees.md).
		bound: func(limit int, _ condition) allowance { return allowance{rate: limit, burst: limit + nodes} },
	}
}

// edgeJob has many domains, so that each fault hits the owners of some.
func edgeJob(nodes int) job {
	const limit = 300 // the nodes' heartbeats take half of two cores, which leaves little for a flood
	var others []string
	var list strings.Builder
	fmt.Fprintf(&list, "domain,limit\n%s,%s\n", floodedDomain, perSecond(limit))
	for i := range nodes {
		others = append(others, fmt.Sprintf("site%d.example", i))
		fmt.Fprintf(&list, "%s,%s\n", others[i], perSecond(limit))
	}
	return job{
		nodes:        nodes,
		limit:        limit,
		visitorsRate: 20,
		initFlags:    []string{"--job", "edge"},
		files:        map[string]string{"domains.csv": list.String()},
		otherDomains: others,
		needsCookie:  true,
		setLimit: func(limit int) []string {
			return []string{"subak", "key", "set", "site", floodedDomain, perSecond(limit)}
		},
		bound: func(limit int, during condition) allowance { return conservedBound(nodes, limit, during) },
	}
}

// conservedBound follows docs/reference/keys-file.md. On a busy machine, round trips exceed node.key_wait, so
// the nodes count as distant.
func conservedBound(nodes, limit int, during condition) allowance {
	switch during {
	case floodStarts: // two more bursts
		return allowance{rate: limit, burst: 3*limit + nodes}
	case networkSettles: // a flood may start, and the other side may admit the whole rate and one burst too
		return allowance{rate: 2 * limit, burst: 4*limit + nodes}
	default:
		return allowance{rate: limit, burst: limit + nodes}
	}
}

func perSecond(limit int) string { return fmt.Sprint(limit, "/s") }
