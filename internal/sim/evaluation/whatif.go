package evaluation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
)

// WhatIfBudget is one budget from a user's configuration file, to which a [WhatIfChange] can be
// applied.
type WhatIfBudget struct {
	cfg *config.Config
	at  int // in cfg.Budgets
}

// ReadBudget reads a file with nodes and budgets, which may be a node's configuration. name
// may be empty if there is one budget.
func ReadBudget(file string, text []byte, name string) (*WhatIfBudget, error) {
	values, err := config.ValuesOf(file, text, nil)
	if err != nil {
		return nil, err
	}
	cfg, err := values.ParseChange(file, text, nil)
	if err != nil {
		return nil, err
	}
	names := make([]string, len(cfg.Budgets))
	for i := range cfg.Budgets {
		names[i] = cfg.Budgets[i].Name
	}
	at := slices.Index(names, name)
	switch {
	case len(names) == 0 || len(cfg.Nodes) == 0:
		return nil, fmt.Errorf("%s: it has no nodes or no budgets; fix: write both, as in the output of subak config example", file)
	case name == "" && len(names) == 1:
		at = 0
	case name == "":
		return nil, fmt.Errorf("%s: it has %d budgets; fix: name one by --budget-name: %s", file, len(names), strings.Join(names, ", "))
	case at < 0:
		return nil, fmt.Errorf("%s: no budget %q; fix: one of %s", file, name, strings.Join(names, ", "))
	}
	return &WhatIfBudget{cfg, at}, nil
}

func (b *WhatIfBudget) budget() *config.Budget { return &b.cfg.Budgets[b.at] }

// Spec returns the budget as the allocator's specification.
func (b *WhatIfBudget) Spec() *allocator.Spec { return &b.cfg.Specs()[b.at] }

// Config returns the configuration that the budget is part of, and the budget's index in it.
func (b *WhatIfBudget) Config() (cfg *config.Config, index int) { return b.cfg, b.at }

// Limit is the budget's limit as written.
func (b *WhatIfBudget) Limit() string { return b.budget().Limit.String() }

// Unit is the unit of the limit.
func (b *WhatIfBudget) Unit() string { return string(b.budget().Limit.Unit) }

// Warnings point out values in the file that may be mistakes.
func (b *WhatIfBudget) Warnings() []string { return b.cfg.Warnings() }

// Names returns the names of the nodes and classes, in the order of Spec.
func (b *WhatIfBudget) Names() (names Names) {
	for _, n := range b.cfg.Roster() {
		names.Nodes = append(names.Nodes, n.Name)
	}
	for _, c := range b.budget().Classes {
		names.Classes = append(names.Classes, c.Name)
	}
	return names
}

// WhatIfChange describes a hypothetical change to a budget: another limit, reservation or weight.
// The zero value changes nothing.
type WhatIfChange struct {
	// A budget with the same nodes and classes that replaces the original; the other fields then
	// modify the replacement.
	Against *WhatIfBudget
	Limit   string            // for example 12000/s
	Reserve map[string]string // by class, for example 70%
	Weights map[string]string // by node, for example 80
}

// Zero reports whether nothing is changed.
func (c *WhatIfChange) Zero() bool {
	return c.Against == nil && c.Limit == "" && len(c.Reserve) == 0 && len(c.Weights) == 0
}

// Description describes the change in one line.
func (c *WhatIfChange) Description() string {
	var text []string
	if c.Against != nil {
		text = append(text, "the other budget")
	}
	if c.Limit != "" {
		text = append(text, "limit "+c.Limit)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Reserve)) {
		text = append(text, "reserve "+name+"="+c.Reserve[name])
	}
	for _, name := range slices.Sorted(maps.Keys(c.Weights)) {
		text = append(text, "weight "+name+"="+c.Weights[name])
	}
	return strings.Join(text, ", ")
}

// With returns the changed budget. An error names the flag that caused it.
func (b *WhatIfBudget) With(c *WhatIfChange) (*WhatIfBudget, error) {
	if o := c.Against; o != nil {
		was, is := b.Names(), o.Names()
		if !slices.Equal(was.Nodes, is.Nodes) || !slices.Equal(was.Classes, is.Classes) {
			return nil, fmt.Errorf("--against: it has other nodes or classes (%s; %s) than the budget (%s; %s); fix: compare budgets of the same",
				strings.Join(is.Nodes, ", "), strings.Join(is.Classes, ", "), strings.Join(was.Nodes, ", "), strings.Join(was.Classes, ", "))
		}
		b = o
	}
	cfg := *b.cfg
	cfg.Nodes, cfg.Budgets = slices.Clone(cfg.Nodes), slices.Clone(cfg.Budgets)
	changed := &WhatIfBudget{&cfg, b.at}
	own := changed.budget()
	own.Classes = slices.Clone(own.Classes)
	if c.Limit != "" {
		if err := own.Limit.UnmarshalText([]byte(c.Limit)); err != nil {
			return nil, fmt.Errorf("--set-limit: %w", err)
		}
	}
	for name, value := range c.Reserve {
		k := slices.IndexFunc(own.Classes, func(x config.Class) bool { return x.Name == name })
		if k < 0 {
			return nil, noSuch("set-reserve", "class", name, b.Names().Classes)
		}
		if err := own.Classes[k].Reserve.UnmarshalText([]byte(value)); err != nil {
			return nil, fmt.Errorf("--set-reserve %s: %w", name, err)
		}
	}
	if err := changed.changeNodes(c); err != nil {
		return nil, err
	}
	// Validate the changed configuration by serializing and parsing it. The parser requires a
	// cluster name.
	cfg.Cluster.Name = cmp.Or(cfg.Cluster.Name, "sim")
	text, err := cfg.YAML()
	if err != nil {
		return nil, fmt.Errorf("the changed budget: %w", err)
	}
	if changed.cfg, err = config.ParseChange("the changed budget", text, nil); err != nil {
		return nil, err
	}
	return changed, nil
}

func (b *WhatIfBudget) changeNodes(c *WhatIfChange) error {
	names := b.Names().Nodes
	for name, value := range c.Weights {
		i := slices.IndexFunc(b.cfg.Nodes, func(n config.Node) bool { return n.Name == name })
		if i < 0 {
			return noSuch("set-weight", "node", name, names)
		}
		weight, err := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
		if err != nil || weight < 1 {
			return fmt.Errorf("--set-weight %s=%s: no weight; fix: write a whole number from 1", name, value)
		}
		b.cfg.Nodes[i].Weight = weight
	}
	return nil
}

func noSuch(flag, what, name string, known []string) error {
	return fmt.Errorf("--%s: no %s %q; fix: %s", flag, what, name, yamlfile.Suggestion(name, known))
}

// WhatIfCases returns a case for the trace under the current budget and, unless c is zero, one under
// the changed budget.
func WhatIfCases(trace *Recorded, b *WhatIfBudget, c *WhatIfChange) ([]Case, error) {
	now := Case{
		Name: "as-is", Title: "as it is", Spec: b.Spec(),
		Open: func(uint64) (Trace, error) { return trace.Replay, nil },
	}
	if c.Zero() {
		return []Case{now}, nil
	}
	changed, err := b.With(c)
	if err != nil {
		return nil, err
	}
	then := Case{Name: "what-if", Title: c.Description(), Spec: changed.Spec(), Open: now.Open}
	return []Case{now, then}, nil
}
