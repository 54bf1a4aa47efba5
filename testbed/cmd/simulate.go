//go:build linux

package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/subak-io/subak/chaos/contention"
	"github.com/subak-io/subak/internal/sim/contest"
	"github.com/subak-io/subak/internal/sim/topology"
	"github.com/subak-io/subak/testbed/report"
	"github.com/subak-io/subak/testbed/scenario"
)

// simulatedPrefix starts the names of the simulator's result files, one per topology.
const simulatedPrefix = "simulated-"

// simulate plays the contention scenarios in virtual time, once per topology, and stores the
// results next to the outcomes.
func (o *options) simulate(ctx context.Context, out io.Writer, picked []scenario.Scenario) error {
	for _, group := range contentions(picked) {
		fmt.Fprintf(out, "testbed: %d contention scenarios on %s in the simulator\n", len(group), group[0].Topology)
		var rows []contention.Row
		for _, s := range group {
			c, err := o.contest(s)
			if err = cmp.Or(err, ctx.Err()); err != nil {
				return err
			}
			row, err := contention.Play(c)
			if err != nil {
				return fmt.Errorf("simulate %s: %w", s.Name, err)
			}
			rows = append(rows, row)
		}
		said, err := json.Marshal(map[string]any{"settings": map[string]string{"topology": group[0].Topology}, "results": rows})
		if err != nil {
			return err
		}
		name := simulatedPrefix + filepath.Base(group[0].Topology) + ".json"
		if err := os.WriteFile(filepath.Join(o.out, name), said, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// contentions are the scenarios with a trace, by topology.
func contentions(picked []scenario.Scenario) (groups [][]scenario.Scenario) {
	for _, s := range picked {
		if s.Trace == nil {
			continue
		}
		i := slices.IndexFunc(groups, func(g []scenario.Scenario) bool { return g[0].Topology == s.Topology })
		if i < 0 {
			groups, i = append(groups, nil), len(groups)
		}
		groups[i] = append(groups[i], s)
	}
	return groups
}

// contest gives the simulator the same budget, trace and seed as the real run.
func (o *options) contest(whole scenario.Scenario) (c contest.Contest, err error) {
	s := whole.Sized(o.size)
	c = contest.Default()
	c.Scenario, c.Limit, c.Seed = s.Trace.Name, int64(s.Limit()), cmp.Or(o.seed, uint64(s.Seed))
	c.Cycle, c.Cycles, c.First, c.Hasten = s.Trace.Cycle, int(s.Trace.Cycles), int(s.Trace.First), int(max(1, s.Trace.Hasten))
	c.InsurancePPM = int64(s.Budget.Insurance)
	c.Topology, err = topology.Find(s.Topology)
	return c, err
}

// simulations reads the simulator's results from dir.
func simulations(dir string) (all []report.Simulation, err error) {
	paths, err := filepath.Glob(filepath.Join(dir, simulatedPrefix+"*.json"))
	if err != nil {
		return nil, err
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		s, err := report.ReadSimulation(bytes.NewReader(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		all = append(all, s)
	}
	return all, nil
}
