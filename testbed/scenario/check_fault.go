package scenario

import (
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/yamlfile"
	"github.com/subak-io/subak/internal/config"
	"github.com/subak-io/subak/testbed/evidence"
)

// kindFields lists the fields that are specific to a kind of fault or expectation.
type kindFields struct {
	lasts  bool // for faults: whether the kind has a duration
	needs  []string
	allows []string
	about  []FaultKind // for expectations: the kinds of fault it can refer to; nil for all
}

// choices returns the sorted keys of a table of kinds.
func choices[K ~string](kinds map[K]kindFields) (all []string) {
	for k := range kinds {
		all = append(all, string(k))
	}
	slices.Sort(all)
	return all
}

// faultKinds lists the fields of every kind of fault.
var faultKinds = map[FaultKind]kindFields{
	Partition:   {lasts: true, needs: []string{"groups"}},
	Cut:         {lasts: true, needs: []string{"from", "to"}},
	OneWay:      {lasts: true, needs: []string{"from", "to"}},
	Isolate:     {lasts: true, allows: []string{"nodes"}},
	Kill:        {lasts: true, needs: []string{"nodes"}},
	Stop:        {lasts: true, needs: []string{"nodes"}},
	Pause:       {lasts: true, needs: []string{"nodes"}},
	LoseBackend: {lasts: true, needs: []string{"nodes"}},
	LoseWorkers: {lasts: true, needs: []string{"nodes"}},
	Restart:     {allows: []string{"nodes", "signal", "every", "rest"}},
	Slow:        {lasts: true, needs: []string{"nodes", "cpu"}},
	Join:        {needs: []string{"nodes"}, allows: []string{"via"}},
	Leave:       {needs: []string{"nodes"}, allows: []string{"via"}},
	Forget:      {needs: []string{"nodes"}, allows: []string{"via"}},
	Apply:       {needs: []string{"edit"}, allows: []string{"via"}},
	Rotate:      {allows: []string{"every"}},
	PoisonKind:  {needs: []string{"poison"}, allows: []string{"via"}},
	Stream:      {lasts: true, needs: []string{"nodes", "class"}},
	Doctor:      {allows: []string{"nodes"}},
}

// lasts reports whether faults of this kind have a duration.
func (k FaultKind) lasts() bool { return faultKinds[k].lasts }

// onNodes reports whether the kind applies to nodes.
func (k FaultKind) onNodes() bool {
	t := faultKinds[k]
	return slices.Contains(t.needs, "nodes") || slices.Contains(t.allows, "nodes")
}

// written lists the fields of a struct that differ from their defaults.
func written[T any](v T) []string {
	var plain T
	yamlfile.SetDefaults(reflect.ValueOf(&plain).Elem())
	var names []string
	for f, field := range reflect.ValueOf(v).Fields() {
		if !reflect.DeepEqual(field.Interface(), reflect.ValueOf(plain).FieldByIndex(f.Index).Interface()) {
			names = append(names, yamlfile.FieldName(f))
		}
	}
	return names
}

// fields checks that all fields that a kind needs are set, and no fields that it does not support.
func (c *validator) fields(at, kind string, common []string, t kindFields, written []string) {
	for _, need := range t.needs {
		if !slices.Contains(written, need) {
			c.Fault(at+"."+need, "is missing", fmt.Sprintf("kind %s needs it", kind))
		}
	}
	for _, field := range written {
		if !slices.Contains(common, field) && !slices.Contains(t.needs, field) && !slices.Contains(t.allows, field) {
			c.Fault(at+"."+field, fmt.Sprintf("means nothing for kind %s", kind), "remove it")
		}
	}
}

func (c *validator) faultAt(i int, seen map[string]bool) {
	at, f := fmt.Sprintf("faults[%d]", i), &c.s.Faults[i]
	if f.Kind == "" {
		c.Fault(at+".kind", "is missing", yamlfile.Suggestion("", f.Kind.Choices()))
		return
	}
	c.once(at+".name", f.Name, seen, "give each its own name")
	common := []string{"name", "kind", "in", "at"}
	t := faultKinds[f.Kind]
	if t.lasts {
		common = append(common, "for", "through")
	}
	c.fields(at, string(f.Kind), common, t, written(*f))
	c.when(at, f)
	c.ends(at, f)
	if f.Via != "" {
		c.known(at+".via", "node", f.Via, c.names)
	}
	switch f.Kind {
	case Slow:
		within(c, at+".cpu", f.CPU, 0, config.Whole, "write a percentage")
	case Join:
		for j, n := range f.Nodes {
			if !slices.Contains(c.s.Absent, n) {
				c.Fault(fmt.Sprintf("%s.nodes[%d]", at, j), fmt.Sprintf("%q is there from the start", n), "list it in absent")
			}
		}
	case Apply:
		if f.Edit.Limit.Rate == 0 && len(f.Edit.Classes) == 0 {
			c.Fault(at+".edit", "changes nothing", "write limit, classes or both")
		}
		if n := len(f.Edit.Classes); n > 0 && n != len(c.classes) {
			c.Fault(at+".edit.classes", "lists other classes than the budget", "list the same ones")
		}
		for j, k := range f.Edit.Classes {
			c.known(fmt.Sprintf("%s.edit.classes[%d].name", at, j), "class", k.Name, c.classes)
		}
	case Stream:
		c.known(at+".class", "class", f.Class, c.classes)
	}
}

// when checks the times of a fault in every variant.
func (c *validator) when(at string, f *Fault) {
	if f.In != "" && !c.known(at+".in", "phase", f.In, c.phaseNames()) {
		return
	}
	if f.Through != "" && !c.known(at+".through", "phase", f.Through, c.phaseNames()) {
		return
	}
	if f.Through != "" && f.For != 0 {
		c.Fault(at+".through", "stands beside for", "keep one of the two")
	}
	for field, d := range map[string]time.Duration{"at": f.At, "for": f.For, "every": f.Every, "rest": f.Rest} {
		if d < 0 {
			c.Fault(at+"."+field, "is negative", "write a time such as 5s")
		}
	}
	for _, v := range c.s.Variants {
		phases := c.s.phases(evidence.Variant(v.Name))
		length := c.s.Length(evidence.Variant(v.Name))
		r := f.resolve(phases, c.names, c.s.Absent)
		switch {
		case r.At >= length:
			c.Fault(at+".at", fmt.Sprintf("begins at %v, after the end of the run of %s at %v", r.At, v.Name, length), "begin earlier, or add a phase")
		case r.End() > length:
			c.Fault(at+".for", fmt.Sprintf("ends at %v, after the end of the run of %s at %v", r.End(), v.Name, length), "end earlier, or leave it out")
		case f.Kind.lasts() && r.For <= 0:
			c.Fault(at+".at", fmt.Sprintf("leaves nothing of its phase in the run of %s", v.Name), "begin earlier, or say for how long")
		}
	}
}

// ends checks the node names in a fault, and that the groups of a partition are disjoint.
func (c *validator) ends(at string, f *Fault) {
	c.nodes(at+".nodes", f.Nodes)
	c.nodes(at+".from", f.From)
	c.nodes(at+".to", f.To)
	side := map[string]int{}
	for g, group := range f.Groups {
		path := fmt.Sprintf("%s.groups[%d]", at, g)
		c.nodes(path, group)
		for j, n := range group {
			if other, again := side[n]; again && other != g {
				c.Fault(fmt.Sprintf("%s[%d]", path, j), fmt.Sprintf("%q is in groups[%d] too", n, other), "put each node on one side")
			}
			side[n] = g
		}
	}
	if f.Kind == Partition && len(f.Groups) == 1 && len(c.names) > 0 && len(side) == len(c.names) {
		c.Fault(at+".groups", "has one side only", "leave some nodes out of it; they are the other side")
	}
}

// expectationKinds lists the fields of every kind of expectation, apart from kind and variant.
var expectationKinds = map[ExpectationKind]kindFields{
	BoundKept:      {},
	KeysKept:       {},
	KeysAtHand:     {needs: []string{"least"}},
	BoundBroken:    {needs: []string{"least"}},
	Served:         {needs: []string{"least"}, allows: []string{"class", "nodes", "phase"}},
	PagesWhole:     {needs: []string{"least"}, allows: []string{"phase"}},
	Simulated:      {needs: []string{"class", "most"}},
	Used:           {needs: []string{"fault"}, allows: []string{"least"}, about: []FaultKind{Partition, Isolate}},
	OwnBase:        {needs: []string{"fault", "nodes"}, about: []FaultKind{Partition, Isolate, OneWay}},
	Unseen:         {needs: []string{"fault"}, allows: []string{"within"}, about: []FaultKind{Partition, Isolate, OneWay}},
	Ready:          {needs: []string{"fault"}, allows: []string{"within"}, about: []FaultKind{Kill, Stop, Restart, Join, Rotate}},
	Reconverged:    {needs: []string{"fault", "within"}, allows: []string{"least"}},
	OneShort:       {needs: []string{"phase", "within"}},
	Live:           {needs: []string{"fault", "within"}},
	Digest:         {needs: []string{"fault", "within"}},
	InForce:        {needs: []string{"fault", "within"}, about: []FaultKind{Apply, Join, Leave, Forget}},
	LeaveSeen:      {needs: []string{"fault", "within"}, about: []FaultKind{Stop, Restart}},
	Exit:           {needs: []string{"fault", "within"}, about: []FaultKind{Stop, Restart}},
	TakenOver:      {needs: []string{"fault", "within"}, about: []FaultKind{Kill, Stop, Partition}},
	BaseBack:       {needs: []string{"fault", "within"}, about: []FaultKind{Kill, Stop}},
	Ejected:        {needs: []string{"fault", "within"}, about: []FaultKind{LoseBackend}},
	Reaction:       {needs: []string{"within"}, allows: []string{"p95"}},
	Silence:        {allows: []string{"within", "nodes"}},
	Errors:         {allows: []string{"count", "phase", "nodes"}},
	Steady:         {needs: []string{"phase", "most"}, allows: []string{"nodes"}},
	Changes:        {needs: []string{"phase", "count"}, allows: []string{"nodes"}},
	Latency:        {needs: []string{"phase", "within"}, allows: []string{"versus"}},
	Reuse:          {needs: []string{"fault"}, about: []FaultKind{Kill}},
	Refused:        {needs: []string{"fault"}, about: []FaultKind{PoisonKind}},
	Doctored:       {needs: []string{"fault"}, about: []FaultKind{Doctor}},
	CounterAtLeast: {needs: []string{"counter"}, allows: []string{"count", "nodes"}},
	Memory:         {needs: []string{"count"}},
	CPU:            {needs: []string{"phase", "most"}},
	Gossip:         {needs: []string{"phase"}, allows: []string{"count"}},
	Faster:         {needs: []string{"phase", "than", "most"}},
	CapacityKept:   {needs: []string{"within"}, allows: []string{"phase"}},
	Idle:           {needs: []string{"phase", "most"}},
}

func (c *validator) expectationAt(i int) {
	at, k := fmt.Sprintf("claims[%d]", i), &c.s.Expectations[i]
	if k.Kind == "" {
		c.Fault(at+".kind", "is missing", yamlfile.Suggestion("", k.Kind.Choices()))
		return
	}
	c.fields(at, string(k.Kind), []string{"kind", "variant"}, expectationKinds[k.Kind], written(*k))
	if !c.s.Lists(k.Of()) {
		c.Fault(at+".variant", fmt.Sprintf("%q is not run", k.Variant), "list it in variants")
	}
	for field, phase := range map[string]string{"phase": k.Phase, "versus": k.Versus} {
		if phase != "" {
			c.known(at+"."+field, "phase", phase, c.phaseNames())
		}
	}
	if k.Class != "" {
		c.known(at+".class", "class", k.Class, c.classes)
	}
	c.nodes(at+".nodes", k.Nodes)
	if k.Within < 0 || k.P95 < 0 || k.Count < 0 || k.Least < 0 || k.Most < 0 || k.Most > 10*config.Whole {
		c.Fault(at, "has a bound below 0 or above 1000%", "write one that can be kept and broken")
	}
	if k.Kind == Reaction && (c.s.Steps == nil || c.s.Steps.Count == 0) {
		c.Fault(at, "there are no steps to time", "write steps")
	}
	if k.Kind == Simulated && c.s.Trace == nil {
		c.Fault(at, "there is no trace to simulate", "write trace")
	}
	c.reference(at+".fault", k)
}

// reference checks that the fault that an expectation names exists and is of a suitable kind.
func (c *validator) reference(path string, k *Expectation) {
	if k.Fault == "" {
		return
	}
	var names []string
	for j := range c.s.Faults {
		names = append(names, c.s.Faults[j].Name)
	}
	if !c.known(path, "fault", k.Fault, names) {
		return
	}
	f, _ := c.s.FaultNamed(k.Fault)
	if kinds := expectationKinds[k.Kind].about; kinds != nil && !slices.Contains(kinds, f.Kind) {
		c.Fault(path, fmt.Sprintf("%q is a %s, of which %s says nothing", k.Fault, f.Kind, k.Kind), "name another fault")
	}
}
