package routing

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/csvfile"
	"github.com/subak-io/subak/internal/base/textfile"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/topology"
)

// Input holds the command-line flags that define a network. The zero value gives [Cities].
type Input struct {
	Topology, Latencies string
	// Backends is a file, or a list such as fra=4000/s,iad=6000/s.
	Backends string
	// Demand is the total demand, as a rate or as a percentage of the backends' capacity.
	Demand string
}

// Load reads the network. The warnings point out values that may be mistakes.
func (in Input) Load() (n *Network, warnings []string, err error) {
	n = Cities()
	switch {
	case in.Topology != "" && in.Latencies != "":
		err = yamlfile.Wrong("--topology and --latencies both give the round trips", "use one of them")
	case in.Backends != "":
		warnings, err = in.read(n)
	case in.Topology != "" || in.Latencies != "":
		err = yamlfile.Wrong("the network has no backends", "add --backends FILE.csv or --backends PLACE=4000/s,PLACE=6000/s")
	}
	if err != nil {
		return nil, nil, err
	}
	if err := n.check(); err != nil {
		return nil, nil, err
	}
	if in.Demand != "" {
		total, err := rateOrPercent(in.Demand, n.Capacity(), &warnings)
		if err != nil {
			return nil, nil, fmt.Errorf("--demand: %w", err)
		}
		n.scaleDemand(total)
	} else if n.weighted {
		n.scaleDemand(DefaultLoad * n.Capacity())
		warnings = append(warnings, fmt.Sprintf("the demand is assumed to be %.0f %% of the capacity; give yours with --demand", 100*DefaultLoad))
	}
	return n, warnings, n.check()
}

// read replaces n by the user's locations and backends.
func (in Input) read(n *Network) (warnings []string, err error) {
	if in.Latencies == "" {
		t, err := topology.Find(cmp.Or(in.Topology, "cities22"))
		if err != nil {
			if readFile(in.Topology, n.readLatencies, &warnings) == nil && len(n.Places) != len(n.Locations) {
				err = fmt.Errorf("%s does not have a row and a column for each place; fix: complete it, or give it as --latencies", in.Topology)
			}
			return nil, err
		}
		*n = *FromTopology(t)
		warnings = t.Warnings
	} else if err := readFile(in.Latencies, n.readLatencies, &warnings); err != nil {
		return nil, err
	}
	if strings.Contains(in.Backends, "=") {
		err = eachPair("--backends", strings.Split(in.Backends, ","), n.setCapacity, &warnings)
	} else {
		err = readFile(in.Backends, n.readBackends, &warnings)
	}
	if err == nil && n.even {
		warnings = append(warnings, in.Latencies+": "+n.missingDemandWarning())
	}
	return warnings, err
}

// missingDemandWarning returns the warning for a latency table without a demand column. A demand
// column with an unrecognized heading is parsed as a place, so the warning lists the places that
// have no backend as candidates.
func (n *Network) missingDemandWarning() string {
	const assumed = "no column is named demand, so all locations send the same"
	var idle []string
	for _, place := range n.Places {
		if !slices.ContainsFunc(n.Backends, func(b Backend) bool { return b.Place == place }) {
			idle = append(idle, csvfile.Quote(place))
		}
	}
	if len(idle) == 0 {
		return assumed
	}
	if len(idle) > idleShown {
		idle = append(idle[:idleShown], "another")
	}
	return fmt.Sprintf("%s. Is %s the demand? It was read as round trips to a place without a backend; if so, name it demand", assumed, strings.Join(idle, " or "))
}

const idleShown = 3

func readFile(name string, read func([]byte) ([]string, error), warnings *[]string) error {
	text, err := textfile.ReadFile(name, maxBytes)
	if err != nil {
		return err
	}
	found, err := read(text)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, w := range found {
		*warnings = append(*warnings, name+": "+w)
	}
	return nil
}

// parseRate parses a rate in the syntax of the configuration file. A number without a unit is per
// second.
func parseRate(text string, warnings *[]string) (float64, error) {
	amount, err := config.ParseAmount(text)
	if err != nil {
		amount, err = config.ParseAmount(text + "/s")
	}
	if err != nil || amount.Unit != config.Requests {
		return 0, yamlfile.Wrong(csvfile.Quote(text)+" is not a rate of requests", "write one such as 4000/s or 90k/min, without thousands separators")
	}
	if w := yamlfile.NumberWarning(text); w != "" {
		*warnings = append(*warnings, w)
	}
	return float64(amount.Rate) / float64(allocator.Unit), nil
}

func checkRate(text string, rate float64) error {
	if rate == 0 || rate >= 0.001 && rate <= 1e9 {
		return nil
	}
	return yamlfile.Wrong(csvfile.Quote(text)+" is out of range", "keep rates between 0.001/s and 1000M/s")
}

// rateOrPercent parses a rate, or a percentage of whole. A signed percentage such as +20% or -20%
// is a relative change.
func rateOrPercent(text string, whole float64, warnings *[]string) (float64, error) {
	number, isPercent := strings.CutSuffix(text, "%")
	if !isPercent {
		rate, err := parseRate(text, warnings)
		return rate, cmp.Or(err, checkRate(text, rate))
	}
	percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil {
		return 0, yamlfile.Wrong(csvfile.Quote(text)+" is not a percentage", "write one such as 50% or +20%")
	}
	if whole == 0 {
		return 0, yamlfile.Wrong("there is nothing to take a percentage of", "write a rate such as 4000/s")
	}
	if strings.ContainsAny(text[:1], "+-") {
		percent += 100
	}
	return whole * percent / 100, checkRate(text, whole*percent/100)
}
