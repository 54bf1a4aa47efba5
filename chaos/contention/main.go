// Command contention plays the eight contention scenarios on the product's core in virtual time
// and prints how much demand is served. Each runs twice: with the budget shared, and with every
// node limited to its base.
//
//	go run ./chaos/contention [--nodes 22|5] [--cycle 2s] [--cycles 30] [--seed 1] [--json]
//
// It prints a table or JSON. The exit status is 1 if a claim is broken and 2 for a bad command
// line. Package contest describes the simulation.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/subak-io/subak/internal/sim/contest"
	"github.com/subak-io/subak/internal/sim/evaluation/contention"
	"github.com/subak-io/subak/internal/sim/topology"
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

type options struct {
	contest   contest.Contest // Scenario and Static are set for each run
	nodes     string
	scenarios []string
	json      bool
}

func run(args []string, out, stderr io.Writer) int {
	o, err := parse(args, stderr)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	}
	if err != nil {
		fmt.Fprintf(stderr, "contention: %v\n", err)
		return 2
	}
	r := report{Settings: settingsOf(&o.contest)}
	if !o.json {
		r.head(out)
	}
	for _, name := range o.scenarios {
		row, err := play(o.contest, name)
		if err != nil {
			fmt.Fprintf(stderr, "contention: %v\n", err)
			return 2
		}
		r.Results = append(r.Results, row)
	}
	if !o.json {
		fmt.Fprint(out, r.table())
	}
	return r.finish(out, o.json)
}

func parse(args []string, stderr io.Writer) (*options, error) {
	o := &options{contest: contest.Default()}
	c := &o.contest
	f := flag.NewFlagSet("contention", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.nodes, "nodes", "22", "22 or 5 places, or the name or .csv file of a topology")
	f.Int64Var(&c.Limit, "limit", 0, "budget in requests/s; 0 is what the testbed takes: 2000, and 1100 for more than ten places")
	f.DurationVar(&c.Cycle, "cycle", c.Cycle, "length of a cycle; under 2s, nothing is claimed but the budget")
	f.IntVar(&c.Cycles, "cycles", c.Cycles, "number of cycles")
	f.IntVar(&c.First, "first", c.First, "cycle to begin with")
	f.IntVar(&c.Hasten, "hasten", c.Hasten, "how many times faster the flash crowd and the day run: 5 brings the whole crowd into 30 cycles")
	f.Uint64Var(&c.Seed, "seed", c.Seed, "seed of the demand and of the network")
	insurance := f.Int64("insurance", c.InsurancePPM/10_000, "insurance of the high class, in percent of its demand; under 10, nothing is claimed but the budget")
	only := f.String("scenario", "", "only these, such as S2,S4")
	f.BoolVar(&o.json, "json", false, "print JSON")
	if err := f.Parse(args); err != nil {
		return nil, err
	}
	if f.NArg() > 0 {
		return nil, fmt.Errorf("%q is no flag", f.Arg(0))
	}
	c.InsurancePPM = *insurance * 10_000
	o.scenarios = contention.Names()
	if *only != "" {
		o.scenarios = strings.Split(*only, ",")
	}
	return o, o.place()
}

// place loads the topology and chooses the default limit for its size.
func (o *options) place() (err error) {
	name := o.nodes
	switch name {
	case "22":
		name = "cities22"
	case "5":
		name = "five"
	}
	c := &o.contest
	if c.Topology, err = topology.Find(name); err == nil && c.Limit == 0 {
		c.Limit = 2000
		if len(c.Topology.Places) > 10 {
			c.Limit = 1100
		}
	}
	return err
}

// play runs one scenario with and without sharing.
func play(c contest.Contest, name string) (row, error) {
	c.Scenario = name
	shared, err := c.Play()
	if err != nil {
		return row{}, err
	}
	c.Static = true
	static, err := c.Play()
	return row{
		Scenario: name, Title: contention.Title(name),
		Subak: figuresOf(&c, shared), Static: figuresOf(&c, static),
	}, err
}

type settings struct {
	Topology     string        `json:"topology"`
	Nodes        []string      `json:"nodes"`
	MaxRTT       time.Duration `json:"max_rtt_ns"`
	Limit        int64         `json:"limit"` // requests/s
	Cycle        time.Duration `json:"cycle_ns"`
	First        int           `json:"first"`
	Cycles       int           `json:"cycles"`
	Hasten       int           `json:"hasten"`
	Seed         uint64        `json:"seed"`
	InsurancePPM int64         `json:"insurance_ppm"`
	Burst        time.Duration `json:"burst_ns"`
	Tick         time.Duration `json:"tick_ns"`
	Term         time.Duration `json:"term_ns"`
}

func settingsOf(c *contest.Contest) settings {
	return settings{
		Topology: c.Topology.Name, Nodes: c.Topology.Names(), MaxRTT: c.Topology.MaxRTT(),
		Limit: c.Limit, Cycle: c.Cycle, First: c.First, Cycles: c.Cycles, Hasten: c.Hasten, Seed: c.Seed,
		InsurancePPM: c.InsurancePPM, Burst: c.Burst, Tick: c.Tick, Term: c.Term,
	}
}
