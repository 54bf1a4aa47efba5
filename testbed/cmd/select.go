//go:build linux

package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/subak-io/subak/internal/sim/report"
	"github.com/subak-io/subak/testbed/evidence"
	"github.com/subak-io/subak/testbed/scenario"
	"github.com/subak-io/subak/testbed/wan"
)

// choice is the selection of scenarios on the command line.
type choice struct {
	names   []string
	ci      bool
	group   string
	variant string
}

// pick returns the named scenarios, or else those of the group, or else the default list.
func (c choice) pick(all []scenario.Scenario) ([]scenario.Scenario, error) {
	var picked []scenario.Scenario
	for _, name := range c.names {
		i := slices.IndexFunc(all, func(s scenario.Scenario) bool { return s.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("no scenario %q; there are %s", name, strings.Join(names(all), ", "))
		}
		picked = append(picked, all[i])
	}
	if len(c.names) > 0 {
		return picked, nil
	}
	for _, s := range all {
		inList := s.Group == c.group || c.group == "" && s.ByDefault()
		excludedFromCI := c.ci && !s.CI
		if inList && !excludedFromCI {
			picked = append(picked, s)
		}
	}
	if len(picked) == 0 {
		return nil, fmt.Errorf("no scenario is of group %q; see testbed list", c.group)
	}
	return picked, nil
}

// variants returns the variants of s to run.
func (c choice) variants(s *scenario.Scenario) (all []evidence.Variant) {
	if c.variant != "" {
		return []evidence.Variant{evidence.Variant(c.variant)}
	}
	for _, v := range s.Variants {
		all = append(all, evidence.Variant(v.Name))
	}
	return all
}

// validate refuses a variant that does not exist.
func (c choice) validate() error {
	if known := scenario.VariantName("").Choices(); c.variant != "" && !slices.Contains(known, c.variant) {
		return fmt.Errorf("no variant %q; there are %s", c.variant, strings.Join(known, ", "))
	}
	return nil
}

func names(all []scenario.Scenario) (names []string) {
	for _, s := range all {
		names = append(names, s.Name)
	}
	return names
}

// title returns the name of a run, with its variant if that is a baseline.
func title(s *scenario.Scenario, v evidence.Variant) string {
	if v == evidence.Subak {
		return s.Name
	}
	return s.Name + " (" + string(v) + ")"
}

func listCommand(out io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the scenarios", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			all, err := scenario.Files()
			if err != nil {
				return err
			}
			slices.SortStableFunc(all, func(a, b scenario.Scenario) int { return cmp.Compare(a.Group, b.Group) })
			var t report.Table
			group, planned := "", time.Duration(0)
			for i := range all {
				s := &all[i]
				if s.Group != group {
					group = s.Group
					t = append(t, nil, []string{"--group " + group})
				}
				if s.ByDefault() {
					planned += s.Planned()
				}
				mark := ""
				if s.CI {
					mark = "ci"
				}
				t.Add(s.Name, s.Planned().Round(time.Second).String(), mark, s.Title)
			}
			_, err = fmt.Fprintf(out, "%s\nwithout names: %s\n", t.Text("", 1, 2, 3), planned.Round(time.Second))
			return err
		},
	}
}

func checkCommand(out io.Writer) *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Say what is missing on this machine to run the testbed", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			if err := missing(); err != nil {
				return &failure{exitUsage, err}
			}
			fmt.Fprintln(out, "testbed check: nothing is missing")
			return nil
		},
	}
}

// missing returns an error that lists the prerequisites this machine lacks, or nil.
func missing() error {
	all := wan.Check()
	if len(all) == 0 {
		return nil
	}
	return fmt.Errorf("cannot run here:\n  %s", strings.Join(all, "\n  "))
}
