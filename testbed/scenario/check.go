package scenario

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator"
	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/internal/sim/contention"
	"github.com/subak-io/subak/testbed/evidence"
)

// Upper limits that keep a typo from exhausting memory.
const (
	maxReplicas = 16
	maxCycles   = 5000
)

// validator checks the consistency of a decoded scenario. It rejects anything that would leave a
// load, a fault or an expectation without effect. The nodes themselves validate the budget and the
// timing when a run starts.
type validator struct {
	*yamlfile.Report
	s       *Scenario
	names   []string // all node names; empty if the topology is invalid
	classes []string
}

func (c *validator) check() {
	c.description()
	c.topology()
	c.variants()
	for _, k := range c.s.Budget.Classes {
		c.classes = append(c.classes, k.Name)
	}
	c.cluster()
	c.backends()
	c.keys()
	c.visitors()
	c.load()
	seen := map[string]bool{}
	for i := range c.s.Faults {
		c.faultAt(i, seen)
	}
	for i := range c.s.Expectations {
		c.expectationAt(i)
	}
	if len(c.s.Expectations) == 0 {
		c.Fault("claims", "claims nothing", "write what is to be true, such as {kind: bound-kept}")
	}
}

func (c *validator) description() {
	s := c.s
	if s.Name == "" {
		c.Fault("name", "is missing", "write that of the file")
	}
	if s.Title == "" {
		c.Fault("title", "is missing", "say in a line what happens")
	}
	if s.Why == "" {
		c.Fault("why", "is missing", "say what could go wrong here")
	}
}

func (c *validator) topology() {
	s := c.s
	if !within(c, "replicas", s.Replicas, 1, maxReplicas, "write 1") {
		return
	}
	t, err := s.Net()
	if err != nil {
		c.Fault("topology", err.Error(), "write five, cities22 or the path of a CSV of round trips")
		return
	}
	c.names = t.Names()
	c.nodes("absent", s.Absent)
	if len(s.Absent) >= len(c.names)-1 {
		c.Fault("absent", "leaves fewer than two nodes", "remove some")
	}
}

// nodes checks that a list names only existing nodes, each once.
func (c *validator) nodes(path string, list []string) {
	if len(c.names) == 0 {
		return // the invalid topology has already been reported
	}
	for i, n := range list {
		at := fmt.Sprintf("%s[%d]", path, i)
		c.known(at, "node", n, c.names)
		if j := slices.Index(list, n); j < i {
			c.Fault(at, fmt.Sprintf("%q is listed twice", n), "remove one")
		}
	}
}

// known checks that name is one of names, and reports whether it is.
func (c *validator) known(path, what, name string, names []string) bool {
	if name != "" && slices.Contains(names, name) {
		return true
	}
	say := fmt.Sprintf("there is no %s %q", what, name)
	if name == "" {
		say = "is missing"
	}
	c.Fault(path, say, yamlfile.Suggestion(name, names))
	return false
}

func (c *validator) phaseNames() []string {
	var names []string
	for _, p := range c.s.phases(evidence.Subak) {
		names = append(names, p.Name)
	}
	return names
}

// once checks that a name is not empty and not in seen, and adds it to seen.
func (c *validator) once(path, name string, seen map[string]bool, fix string) {
	if name == "" {
		c.Fault(path, "is missing", fix)
	} else if seen[name] {
		c.Fault(path, fmt.Sprintf("%q is listed twice", name), fix)
	}
	seen[name] = true
}

func (c *validator) variants() {
	seen := map[string]bool{}
	for i, v := range c.s.Variants {
		at := fmt.Sprintf("variants[%d]", i)
		c.once(at+".name", string(v.Name), seen, "name each variant once")
		for phase, length := range v.Lengths {
			path := yamlfile.Join(at+".lengths", phase)
			if c.known(path, "phase", phase, c.phaseNames()) {
				c.length(path, length)
			}
		}
	}
}

// length checks that a duration is a positive multiple of [Bin].
func (c *validator) length(path string, d time.Duration) {
	switch {
	case d <= 0:
		c.Fault(path, "is missing or not above 0", "write a time such as 5s")
	case d%Bin != 0:
		c.Fault(path, fmt.Sprintf("%v is no whole number of %v", d, Bin), fmt.Sprintf("write %v", d.Round(Bin)))
	}
}

// within checks a range, and reports whether v is in it.
func within[T cmp.Ordered](c *validator, path string, v, least, most T, fix string) bool {
	if v < least || v > most {
		c.Fault(path, fmt.Sprintf("%v is not between %v and %v", v, least, most), fix)
	}
	return v >= least && v <= most
}

func (c *validator) cluster() {
	k := &c.s.Cluster
	c.nodes("cluster.nat", k.NAT)
	within(c, "links.loss", c.s.Links.Loss, 0, config.Whole, "write a percentage")
	within(c, "links.jitter", c.s.Links.Jitter, 0, 10*time.Second, "write such as 20ms")
}

func (c *validator) visitors() {
	s := c.s
	switch {
	case s.Visitors == "":
		if slices.ContainsFunc(s.Expectations, func(e Expectation) bool { return e.Kind == PagesWhole }) {
			c.Fault("visitors", "is missing, but a claim is about pages", "name the class that loads pages")
		}
	case s.Trace != nil:
		c.Fault("visitors", "stands beside a trace", "remove one of the two")
	default:
		c.known("visitors", "class", s.Visitors, c.classes)
	}
}

func (c *validator) load() {
	s := c.s
	if l := s.Budget.Limit; l.Unit != config.Requests || s.Limit() < 1 || l.Rate%allocator.Unit != 0 {
		c.Fault("budget.limit", fmt.Sprintf("%v is no whole number of requests/s", l), "write such as 2000/s")
	}
	c.loads("load", s.Load)
	if s.Trace != nil {
		c.trace(s.Trace)
		return
	}
	if len(s.Phases) == 0 {
		c.Fault("phases", "is missing", "write at least one, such as {name: calm, length: 10s}")
	}
	first := map[string]bool{}
	for i, p := range s.Phases {
		at := fmt.Sprintf("phases[%d]", i)
		c.once(at+".name", p.Name, first, "give each its own name")
		c.length(at+".length", p.Length)
		c.loads(at+".load", p.Load)
	}
	if st := s.Steps; st != nil {
		c.steps(st)
	}
}

func (c *validator) loads(path string, loads []Load) {
	for i, l := range loads {
		at := fmt.Sprintf("%s[%d]", path, i)
		c.known(at+".class", "class", l.Class, c.classes)
		c.nodes(at+".nodes", l.Nodes)
		c.rate(at+".rate", l.Rate)
	}
}

func (c *validator) rate(path string, p config.Portion) {
	if p.Percent <= 0 && p.Amount.Rate <= 0 {
		c.Fault(path, "is missing or 0", "write such as 150% of the limit or 800/s")
	}
}

func (c *validator) trace(t *Trace) {
	s := c.s
	for field, given := range map[string]bool{"phases": len(s.Phases) > 0, "load": len(s.Load) > 0, "steps": s.Steps != nil} {
		if given {
			c.Fault(field, "stands beside a trace", "remove one of the two")
		}
	}
	if len(s.Budget.Classes) != contention.Classes {
		c.Fault("budget.classes", "a trace is of two classes", "leave them out")
	}
	c.known("trace.name", "contention scenario", t.Name, append(contention.Names(), Each))
	c.length("trace.cycle", t.Cycle)
	within(c, "trace.cycles", t.Cycles, 1, maxCycles, "write 60")
	within(c, "trace.first", t.First, 0, maxCycles, "write 0")
	within(c, "trace.hasten", t.Hasten, 1, 50, "write 1")
	if !c.OK() {
		return
	}
	for _, one := range s.each() {
		if _, err := one.Rates(); err != nil {
			c.Fault("trace", err.Error(), "change what it names")
			return
		}
	}
}

func (c *validator) steps(st *Steps) {
	within(c, "steps.count", st.Count, 1, 100, "write 20")
	c.length("steps.gap", st.Gap)
	c.length("steps.rest", st.Rest)
	if len(st.Nodes) == 0 {
		c.Fault("steps.nodes", "is missing", "list the nodes that take turns")
	}
	c.nodes("steps.nodes", st.Nodes)
	c.known("steps.class", "class", st.Class, c.classes)
	c.rate("steps.rate", st.Rate)
}
