package config

import (
	"cmp"
	"time"

	"github.com/subak-io/subak/internal/model/epoch"
)

// Document returns the part of the configuration that all nodes must agree on.
func (c *Config) Document() *epoch.Document {
	d := &epoch.Document{Cluster: c.Cluster.Name, Calendar: c.Cluster.Calendar(), Sizes: c.Sizes(), KeyLimits: c.KeyPolicy()}
	for _, n := range c.Roster() {
		d.Nodes = append(d.Nodes, epoch.Node{Name: n.Name, Weight: n.Weight})
	}
	for i, spec := range c.Specs() {
		b := &c.Budgets[i]
		d.Budgets = append(d.Budgets, epoch.Budget{
			Name: b.Name, Unit: string(b.Limit.Unit), Burst: b.BurstInEpoch(), Revocable: b.Revocable, Shadow: b.Shadow, Spec: spec,
			Tenants: b.EpochTenants(), TakeoverPPM: new(int64(b.Takeover)), Credits: b.Credits,
		})
	}
	c.AddLimits(d)
	if c.Nodes.Auto() {
		return makeAuto(d.WithoutZeroTakeover(), c)
	}
	return d
}

// Over returns the cluster-wide configuration that results from applying c, which comes from
// [ParseChange], to the present one. Sections that c omits are unchanged.
func (c *Config) Over(present *epoch.Document) *epoch.Document {
	d := c.Document()
	if d.Cluster == "" {
		d.Cluster = present.Cluster
	}
	d.Sizes = c.sizesOver(present.Sizes)
	auto := d.Auto
	if c.keepsNodes {
		auto = present.Auto
	}
	d = d.Over(present)
	if c.keepsBudgets {
		d = present.WithNodes(d.Nodes)
	}
	d.KeyLimits = present.KeyLimits
	if !c.keepsKeyLimits {
		d.KeyLimits = c.keyPolicyWithBudgets(d.Budgets)
	}
	d.Auto, d.Calendar = auto, c.calendarOver(present.Calendar)
	d.Notes.Overridden = c.overridesOver(present)
	return d
}

// LimitSections reports which limits c, which comes from [ParseChange], states.
func (c *Config) LimitSections() (budgets, keyLimits bool) { return !c.keepsBudgets, !c.keepsKeyLimits }

// RosterOf returns the nodes of a document as configuration entries.
func RosterOf(present *epoch.Document) []Node {
	nodes := make([]Node, len(present.Nodes))
	for i, n := range present.Nodes {
		nodes[i] = Node{Name: n.Name, Weight: n.Weight}
	}
	return nodes
}

// LiveFor returns the maximum age at which a peer's last gossip message is still used.
func (c *Config) LiveFor() time.Duration { return cmp.Or(c.Protocol.Live, c.Gossip.Term) }

// makeAuto turns the document of a file with "nodes: auto" into the first config epoch of a cluster
// whose only member is this node. Running clusters use [epoch.Document.Over].
func makeAuto(d *epoch.Document, c *Config) *epoch.Document {
	m := &c.Membership
	d.Auto = &epoch.Auto{MaxNodes: m.MaxNodes, JoinsPerSecond: m.JoinsPerSecond, RemoveAfter: m.RemoveAfter}
	return d.WithNodes([]epoch.Node{{Name: c.Node.Name, Weight: cmp.Or(c.Node.Weight, 1)}})
}
