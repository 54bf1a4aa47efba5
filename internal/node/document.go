package node

import (
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/epoch"
)

// document is the part of a configuration that all nodes must agree on.
func document(cfg *config.Config) *epoch.Document {
	d := &epoch.Document{Cluster: cfg.Cluster.Name}
	for _, n := range cfg.Roster() {
		d.Nodes = append(d.Nodes, epoch.Node{Name: n.Name, Weight: n.Weight})
	}
	for i, spec := range cfg.Specs() {
		b := &cfg.Budgets[i]
		d.Budgets = append(d.Budgets, epoch.Budget{
			Name: b.Name, Unit: string(b.Limit.Unit), Burst: b.BurstInEpoch(), Revocable: b.Revocable, Shadow: b.Shadow, Spec: spec,
			Tenants: b.EpochTenants(), TakeoverPPM: (*int64)(b.Takeover), Credits: b.Credits,
		})
	}
	cfg.AddLimits(d)
	if cfg.Nodes.Auto() {
		return makeAuto(d, cfg)
	}
	return d
}

// changed applies a file from [config.ParseChange] to the present document. Sections that
// the file omits stay as they are.
func changed(cfg *config.Config, present *epoch.Document) *epoch.Document {
	d := document(cfg)
	if d.Cluster == "" {
		d.Cluster = present.Cluster
	}
	auto := d.Auto
	if cfg.KeepsNodes() {
		auto = present.Auto
	}
	if d = d.Over(present); len(d.Budgets) == 0 {
		d = present.WithNodes(d.Nodes)
	}
	d.Auto = auto
	return d
}

// roster is the present document's nodes in the form of a configuration.
func roster(present *epoch.Document) []config.Node {
	nodes := make([]config.Node, len(present.Nodes))
	for i, n := range present.Nodes {
		nodes[i] = config.Node{Name: n.Name, Weight: n.Weight}
	}
	return nodes
}
