package contention

import (
	"embed"
	"fmt"
	"math"
	"path"
	"reflect"
	"slices"
	"strings"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/topology"
)

//go:embed scenarios/*.yaml
var files embed.FS

// Scenario is the content of a scenario file.
type Scenario struct {
	// Name identifies the scenario and is required. Title describes it in a few words, and Why
	// in a few sentences.
	Name  string `yaml:"name"`
	Title string `yaml:"title"`
	Why   string `yaml:"why"`
	// High is the high class's demand.
	High HighDemand `yaml:"high"`
	// Legit is the low class's legitimate demand, relative to the budget. Default 10%.
	Legit config.Percent `yaml:"legit" default:"10%"`
	// Flood is the rest of the low class. Default none.
	Flood Flood `yaml:"flood"`
	// Mix is how the legitimate demand of both classes is split over the places: weight (the
	// default) or reversed. Reversed puts the most demand at the place with the lowest weight. It
	// replaces each weight by 120 - weight or, if any weight is 120 or more, by maximum + minimum -
	// weight.
	Mix Mix `yaml:"mix" default:"weight"`
	// Crowd adds a flash crowd to the high class. Pulse makes the flood periodic. Bursts adds
	// bursts of the high class at single places. Sun makes legitimate demand follow the local
	// time. All are off by default.
	Crowd  *Crowd  `yaml:"crowd"`
	Pulse  *Pulse  `yaml:"pulse"`
	Bursts *Bursts `yaml:"bursts"`
	Sun    *Sun    `yaml:"sun"`
	// Warnings point out values in the file that may be mistakes.
	Warnings []string `json:"-"`
}

// HighDemand is the demand of the high class.
type HighDemand struct {
	// Demand is the mean, relative to the class's reservation. Required.
	Demand config.Percent `yaml:"demand"`
	// Hot multiplies the high class's demand at the flooded places. Default 100%.
	Hot config.Percent `yaml:"hot" default:"100%"`
}

// Flood is the unwanted traffic in the low class.
type Flood struct {
	// Part is the flood's size, relative to the budget. Default 0%.
	Part config.Percent `yaml:"part" default:"0%"`
	// At is where the flood arrives: everywhere (split by weight), at one place, in a region (split
	// by weight), or rotating (at one place at a time). Default everywhere.
	At Where `yaml:"at" default:"everywhere"`
	// Place names the flooded place. If it is empty or not in the topology, the flood arrives at
	// the first place that has the greatest weight.
	Place string `yaml:"place"`
	// Region names the flooded region of the topology. Required if At is region.
	Region string `yaml:"region"`
	// Stay is the number of cycles that a rotating flood stays at one place. Default 5.
	Stay int64 `yaml:"stay" default:"5"`
}

// Crowd is a recurring flash crowd. Times are in cycles.
type Crowd struct {
	Region string         `yaml:"region"`             // required
	More   config.Percent `yaml:"more"`               // peak increase over the usual demand; required
	Every  int64          `yaml:"every"`              // length of a period; required
	Begins int64          `yaml:"begins" default:"0"` // start within each period
	Rises  int64          `yaml:"rises" default:"1"`  // time to reach the peak
	Stays  int64          `yaml:"stays" default:"0"`
	Falls  int64          `yaml:"falls" default:"1"`
}

// Pulse is a periodic flood, at full size for the first cycles of each period.
type Pulse struct {
	Every int64          `yaml:"every"`            // cycles per period; required
	Stays int64          `yaml:"stays"`            // cycles at full size; required
	Low   config.Percent `yaml:"low" default:"0%"` // size in the other cycles, relative to the budget
}

// Bursts begin and end independently at each place. Chances are in whole percent.
type Bursts struct {
	Begin config.Percent `yaml:"begin"` // chance in each cycle; required
	End   config.Percent `yaml:"end"`   // chance in each cycle; required
	To    config.Percent `yaml:"to"`    // demand in a burst, relative to the usual demand; required
}

// Sun is a sine wave over the local time, with its peak at 18:00.
type Sun struct {
	Swing config.Percent `yaml:"swing"`             // amplitude; required
	Day   int64          `yaml:"day" default:"240"` // cycles
	// Begins is the time of day at which the trace starts, in simulation steps after midnight UTC. A
	// day has Day steps. Default 0.
	Begins int64 `yaml:"begins" default:"0"`
}

// Where says where a flood arrives.
type Where string

const (
	everywhere Where = "everywhere"
	atPlace    Where = "place"
	inRegion   Where = "region"
	rotating   Where = "rotating"
)

// Choices implements yamlfile.Chooser.
func (Where) Choices() []string { return []string{"everywhere", "place", "region", "rotating"} }

// Mix selects how legitimate demand is split over the places.
type Mix string

const reversed Mix = "reversed"

// Choices implements yamlfile.Chooser.
func (Mix) Choices() []string { return []string{"weight", "reversed"} }

// Read parses one scenario; file names it in messages. The error is a [yamlfile.Faults] that lists
// all problems.
func Read(file string, text []byte) (Scenario, error) {
	var s Scenario
	yamlfile.SetDefaults(reflect.ValueOf(&s).Elem())
	r := yamlfile.New(file, "start from a copy of an example: subak sim scenarios --show S1")
	r.Decode(file, text, &s)
	if !r.Bad("") {
		(&validator{r, &s}).check()
	}
	if r.OK() {
		s.Warnings = r.Warnings()
		return s, nil
	}
	return s, r.Faults()
}

// Source returns the file of a built-in scenario, or nil for an unknown name.
func Source(name string) []byte {
	text, _ := files.ReadFile(path.Join("scenarios", name+".yaml"))
	return text
}

// validator reports the errors in a scenario.
type validator struct {
	*yamlfile.Report
	s *Scenario
}

// Upper limits for the values in a file.
const (
	maxPercent = 100 * config.Whole // relative to the budget or to the usual demand
	maxCycles  = 1_000_000
)

func (c *validator) check() {
	s := c.s
	if s.Name == "" || strings.ContainsFunc(s.Name, func(r rune) bool { return r <= ' ' || r == ',' }) {
		c.Fault("name", fmt.Sprintf("%q is no name: it must be one word without commas", s.Name), "write a word, such as S1")
	}
	c.part("high.demand", s.High.Demand, true)
	c.part("high.hot", s.High.Hot, false)
	c.part("legit", s.Legit, false)
	c.part("flood.part", s.Flood.Part, false)
	if (s.Flood.Region != "") != (s.Flood.At == inRegion) {
		c.Fault("flood.region", "and at: region belong together", "write at: region and a region, or neither")
	}
	if s.Flood.Place != "" && s.Flood.At != atPlace {
		c.Fault("flood.place", "is given, but the flood is not at a place", "write at: place, or leave it out")
	}
	c.cycles("flood.stay", s.Flood.Stay, 1)
	if x := s.Crowd; x != nil {
		c.crowd(x)
	}
	if x := s.Pulse; x != nil {
		c.cycles("pulse.every", x.Every, 1)
		c.cycles("pulse.stays", x.Stays, 0)
		c.part("pulse.low", x.Low, false)
		if x.Stays > x.Every {
			c.Fault("pulse.stays", fmt.Sprintf("%d is longer than a period of %d", x.Stays, x.Every), "write fewer cycles")
		}
	}
	if x := s.Bursts; x != nil {
		c.chance("bursts.begin", x.Begin)
		c.chance("bursts.end", x.End)
		c.part("bursts.to", x.To, true)
	}
	if x := s.Sun; x != nil {
		if x.Swing < 0 || x.Swing > config.Whole {
			c.Fault("sun.swing", fmt.Sprintf("%v is not between 0%% and 100%%", x.Swing), "write 70%")
		}
		c.cycles("sun.day", x.Day, 2)
		c.cycles("sun.begins", x.Begins, 0)
	}
}

func (c *validator) crowd(x *Crowd) {
	if x.Region == "" {
		c.Fault("crowd.region", "is missing", "write one that the topology names, such as "+topology.NorthAmerica)
	}
	c.part("crowd.more", x.More, true)
	c.cycles("crowd.every", x.Every, 1)
	c.cycles("crowd.begins", x.Begins, 0)
	c.cycles("crowd.rises", x.Rises, 1)
	c.cycles("crowd.stays", x.Stays, 0)
	c.cycles("crowd.falls", x.Falls, 1)
	if x.Begins+x.Rises+x.Stays+x.Falls > x.Every {
		c.Fault("crowd.every", fmt.Sprintf("%d is shorter than what happens in it", x.Every), "make it at least begins + rises + stays + falls")
	}
}

// part validates a percentage field of the scenario. If required is set, the value must be above 0.
func (c *validator) part(field string, p config.Percent, required bool) {
	switch {
	case required && p == 0:
		c.Fault(field, "is missing", "write a percentage, such as 100%")
	case p < 0 || p > maxPercent:
		c.Fault(field, fmt.Sprintf("%v is not between 0%% and %v", p, maxPercent), "write a percentage, such as 100%")
	}
}

func (c *validator) cycles(field string, n, least int64) {
	if n < least || n > maxCycles {
		c.Fault(field, fmt.Sprintf("%d is not between %d and %d", n, least, maxCycles), "write a number of cycles")
	}
}

func (c *validator) chance(field string, p config.Percent) {
	if p <= 0 || p > config.Whole || p%percent != 0 {
		c.Fault(field, fmt.Sprintf("%v is not between 1%% and 100%%, in whole percent", p), "write a chance, such as 6%")
	}
}

// maxLimit returns the largest limit, in requests/s, at which the demands of a cycle add up to
// less than 2^63 for every seed.
func (s *Scenario) maxLimit() int64 {
	high := mulDiv(ReserveHighPPM, int64(s.High.Demand), hundredPercent)
	high = mulDiv(high, max(hundredPercent, int64(s.High.Hot)), hundredPercent)
	if s.Crowd != nil {
		high = mulDiv(high, hundredPercent+int64(s.Crowd.More), hundredPercent)
	}
	if s.Bursts != nil {
		high = mulDiv(high, max(hundredPercent, int64(s.Bursts.To)), hundredPercent)
	}
	calm := high + int64(s.Legit)
	if s.Sun != nil {
		calm *= 2
	}
	flood := int64(s.Flood.Part)
	if s.Pulse != nil {
		flood = max(flood, int64(s.Pulse.Low))
	}
	// calm and flood are in ppm of the limit, so multiplying by the limit gives micro-units/s.
	// Autoregressive noise multiplies a demand by at most 1 + 0.714*0.6/(1-0.7), and independent
	// noise by at most 1.3.
	return min(MaxLimit, math.MaxInt64/max(1, 3*calm+2*flood))
}

const percent = config.Whole / 100

// locate computes the fixed parts of the trace: how demand is split, and which places get the
// flood and the crowd.
func (t *Trace) locate(top topology.Topology) error {
	weights := top.Weights()
	least, greatest := slices.Min(weights), slices.Max(weights)
	if least < 1 || greatest > maxWeight {
		return fmt.Errorf("weights from %d to %d; fix: weights from 1 to %d in the topology", least, greatest, maxWeight)
	}
	around := int64(120)
	if greatest >= around {
		around = least + greatest
	}
	mix := make([]int64, len(t.places))
	for i, w := range weights {
		if t.scenario.Mix == reversed {
			w = around - w
		}
		r := randomSource(0, streamMix, 0, i)
		mix[i] = w * (700 + r.Int64N(601))
	}
	t.floodTarget, t.crowded = make([]bool, len(t.places)), make([]bool, len(t.places))
	var err error
	switch f := t.scenario.Flood; f.At {
	case inRegion:
		err = mark(t.floodTarget, top, f.Region)
	case atPlace:
		at := top.Index(f.Place)
		if at < 0 {
			at = slices.Index(weights, greatest)
		}
		t.floodTarget[at] = true
	}
	if x := t.scenario.Crowd; x != nil && err == nil {
		err = mark(t.crowded, top, x.Region)
	}
	for i, target := range t.floodTarget {
		if !target && t.scenario.Flood.At != everywhere {
			weights[i] = 0
		}
	}
	t.mix, t.flooded = newDistribution(mix), newDistribution(weights)
	return err
}

func mark(places []bool, top topology.Topology, region string) error {
	for i, p := range top.Places {
		places[i] = strings.EqualFold(p.Region, region)
	}
	if !slices.Contains(places, true) {
		return fmt.Errorf("no place of topology %q is in region %q; fix: check the spelling, or give some places that region in the topology's region column", top.Name, region)
	}
	return nil
}
