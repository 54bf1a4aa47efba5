package rig

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/internal/model/api"
)

// File returns the current configuration file of node i. The nodes' files differ only in name and
// addresses, except that a node that is not yet a member also lists itself in its own file. state
// is the value of cluster.state, "new" or "existing".
func (c *Cluster) File(i int, state string) string {
	c.mu.Lock()
	now, keys := c.current, c.keys
	c.mu.Unlock()
	var b strings.Builder
	f := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	n := c.Node(i)
	single := ""
	if len(c.Nodes) == 1 {
		single = ", single: true"
	}
	f("cluster: {name: %s, state: %s, data_dir: %q%s}", c.cfg.Name, state, c.Nodes[i].DataDir, single)
	f("node: {name: %s}", n.Name)
	f("gossip:")
	f("  listen: %q", n.Gossip)
	if n.Advertise != "" {
		f("  advertise: %q", n.Advertise)
	}
	f("  seeds: [%s]", quoted(c.cfg.seeds()))
	f("  keys: [%s]", quoted(keys))
	f("  profile: %s", c.cfg.Profile)
	f("  tick: %s", c.cfg.Tick)
	f("  term: %s", c.cfg.Term)
	f("admin: {listen: %q}", n.Admin)
	roster := now.roster
	if !slices.Contains(roster, i) {
		roster = append(roster[:len(roster):len(roster)], i)
	}
	b.WriteString(c.cfg.roster(roster))
	if c.cfg.Policy != nil {
		return b.String() + c.cfg.Policy(n)
	}
	b.WriteString(c.cfg.budgets(now))
	if c.cfg.KeyLimits != "" {
		f("key_limits: %s", c.cfg.KeyLimits)
	}
	b.WriteString(c.cfg.listener(n.Proxy, n.Routing))
	if n.NoWait {
		b.WriteString("    wait: 0s\n")
	}
	return b.String()
}

// seeds returns the gossip addresses of the initial members. Absent nodes are excluded, because an
// unreachable seed would delay every start.
func (c *ClusterConfig) seeds() (all []string) {
	for _, n := range c.Nodes {
		if !n.Absent {
			all = append(all, cmp.Or(n.Advertise, n.Gossip))
		}
	}
	return all
}

func (c *ClusterConfig) roster(nodes []int) string {
	var b strings.Builder
	b.WriteString("nodes:\n")
	for _, i := range nodes {
		fmt.Fprintf(&b, "  - {name: %s, weight: %d}\n", c.Nodes[i].Name, c.Nodes[i].Weight)
	}
	return b.String()
}

// BudgetName names the budget that all requests count against.
const BudgetName = "origin"

// Budget returns the status of the budget named [BudgetName], or the zero value if there is none.
func Budget(s *api.Status) api.Budget {
	if i := slices.IndexFunc(s.Budgets, func(b api.Budget) bool { return b.Name == BudgetName }); i >= 0 {
		return s.Budgets[i]
	}
	return api.Budget{}
}

func (c *ClusterConfig) budgets(now sharedConfig) string {
	var b strings.Builder
	b.WriteString("budgets:\n")
	var classes []string
	for j, class := range c.Classes {
		classes = append(classes, fmt.Sprintf("{name: %s, reserve: %s}", class.Name, percent(now.reserve[j])))
	}
	for k := range 1 + c.Extra {
		name := BudgetName
		if k > 0 {
			name = fmt.Sprintf("idle-%03d", k)
		}
		fmt.Fprintf(&b, "  - name: %s\n    limit: %d/s\n    burst: %s\n    insurance: %s\n", name, now.limit, c.Burst, percent(c.Insurance))
		if c.Takeover != "" {
			fmt.Fprintf(&b, "    takeover: %s\n", c.Takeover)
		}
		if c.Adapt != "" && k == 0 {
			fmt.Fprintf(&b, "    adapt: %s\n", c.Adapt)
		}
		fmt.Fprintf(&b, "    classes: [%s]\n", strings.Join(classes, ", "))
	}
	return b.String()
}

func (c *ClusterConfig) listener(proxy string, routing []string) string {
	if len(routing) == 0 {
		routing = []string{fmt.Sprintf("backends: [{url: %q}]", "http://"+c.Origin)}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "listeners:\n  - name: edge\n    listen: %q\n    %s\n", proxy, strings.Join(routing, "\n    "))
	// trusted_hops is 1, because the load generator sets X-Forwarded-For as a load balancer would.
	fmt.Fprintf(&b, "    trusted_hops: 1\n    trusted_peers: [0.0.0.0/0, \"::/0\"]\n    default: {budget: %s, class: %s}\n    rules:\n", BudgetName, c.Classes[len(c.Classes)-1].Name)
	for _, class := range c.Classes {
		fmt.Fprintf(&b, "      - {match: {path: \"/%s/*\"}, budget: %s, class: %s}\n", class.Name, BudgetName, class.Name)
	}
	return b.String()
}

// edit returns a file for subak apply with only the sections that e changes.
func (c *ClusterConfig) edit(next sharedConfig, e Edit) string {
	text := ""
	if len(e.Roster) > 0 {
		text += c.roster(next.roster)
	}
	if e.Limit > 0 || len(e.Reserve) > 0 {
		text += c.budgets(next)
	}
	return text
}

// percent formats ppm as a percentage for the configuration file.
func percent(ppm int64) string {
	return strconv.FormatFloat(float64(ppm)/1e4, 'f', -1, 64) + "%"
}

func quoted(all []string) string {
	q := make([]string, len(all))
	for i, s := range all {
		q[i] = fmt.Sprintf("%q", s)
	}
	return strings.Join(q, ", ")
}
