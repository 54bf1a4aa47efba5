//go:build slow

package nodes

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// fileContent is what the operators' file says about the cluster. With nodes: auto, it lists every machine.
type fileContent struct {
	limits limitValues
	nodes  history.Set
}

// deploysModel is the manual's rule for restarts: a file that all running members have is deployed.
type deploysModel struct {
	auto       bool
	agreed     fileContent   // zero until binaries have agreed
	overtaken  []fileContent // were being deployed when somebody made another change
	reloadedAt history.Set   // has put a file in force that the members have not agreed on
	cutOff     history.Set   // each side of a partition has its own record of a reload
	unresumed  history.Set   // its present process has started without state
}

func (d *deploysModel) contentOf(r release) fileContent {
	if d.auto {
		return fileContent{r.limits, firstNodes | spareMachine}
	}
	return fileContent{r.limits, r.nodes}
}

// binaries returns the machines that run with the operators' file.
func (l *limitsModel) binaries(among history.Set) (nodes history.Set) {
	for machine := range among.Each {
		if l.loaded[machine].source == operatorsFile {
			nodes |= history.One(machine)
		}
	}
	return nodes
}

// holdersOf returns the machines that have the same operators' file as a given one.
func (l *limitsModel) holdersOf(machine int, among history.Set) (holders history.Set) {
	for other := range l.binaries(among).Each {
		if l.contentOf(l.loaded[other]) == l.contentOf(l.loaded[machine]) {
			holders |= history.One(other)
		}
	}
	return holders
}

// commonFile returns the members that have one file, if they are a majority, and no other running member lacks it
// that it lists.
func (l *limitsModel) commonFile(group, members history.Set) (holders history.Set) {
	running := l.binaries(group & members)
	for machine := range running.Each {
		file := l.contentOf(l.loaded[machine])
		holders = l.holdersOf(machine, running)
		if running&^holders&file.nodes != 0 || 2*holders.Len() <= l.binaries(members).Len() {
			continue
		}
		// A restarted node does not know what an absent member runs.
		if 2*holders.Len() > (running|members&^group).Len() || l.either() {
			return holders
		}
	}
	return 0
}

// deployCommonFile puts the members' common file in force if that is due, and returns its nodes then.
func (l *limitsModel) deployCommonFile(group, members, accepting history.Set, opensBudgets bool) (nodes history.Set) {
	holders := l.commonFile(group, members)
	if holders == 0 || holders&accepting == 0 && l.either() {
		return 0
	}
	r := l.loaded[firstOf(holders)]
	switch file := l.contentOf(r); {
	case l.agreed == fileContent{}, slices.Contains(l.overtaken, file):
		l.agreed, l.overtaken, l.reloadedAt = file, nil, 0
		return 0
	case file != l.agreed:
	case holders&l.reloadedAt == 0:
		if members&^group == 0 {
			l.overtaken = nil
		}
		return 0
	case (l.auto || l.unresumed&l.reloadedAt != 0) && l.either(): // the machine may have started without its state
		l.overtaken, l.reloadedAt = nil, 0
		return 0
	}
	mayRefuse := l.auto && l.mayLoosenToEarlierFile(group, r) || !opensBudgets && l.addsBudget(group, r)
	if mayRefuse && l.either() {
		return 0
	}
	l.agreed, l.overtaken, l.reloadedAt = l.contentOf(r), nil, 0
	for kind, value := range r.limits {
		l.declare(group, operatorsFile, kind, value)
	}
	l.requested(group, r)
	return r.nodes
}

// mayLoosenToEarlierFile reports whether a file has no new value, and raises or removes a limit.
func (l *limitsModel) mayLoosenToEarlierFile(group history.Set, r release) bool {
	var present limitValues
	loosens := false
	for kind, value := range r.limits {
		present[kind] = l.inForce(group, kind).value
		loosens = loosens || present[kind] != 0 && (value == 0 || value > present[kind])
	}
	return loosens && !l.hasNewValue(group, present, r.limits)
}

// overtake records that subak apply, or a reload at a machine, has changed the cluster.
func (l *limitsModel) overtake(running, reloadedAt history.Set) {
	if l.agreed == (fileContent{}) {
		return
	}
	l.overtaken = slices.Clone(l.overtaken)
	for machine := range l.binaries(running).Each {
		if file := l.contentOf(l.loaded[machine]); file != l.agreed && !slices.Contains(l.overtaken, file) {
			l.overtaken = append(l.overtaken, file)
		}
	}
	if running&l.cutOff == 0 {
		l.reloadedAt &= l.cutOff
	} else {
		l.reloadedAt &^= l.cutOff
	}
	for machine := range reloadedAt.Each {
		own := l.contentOf(l.loaded[machine])
		l.overtaken = slices.DeleteFunc(l.overtaken, func(file fileContent) bool { return file == own })
		if own != l.agreed {
			l.reloadedAt |= reloadedAt
		}
	}
}

// overtakeIfChanged makes a request, and calls overtake if it has changed a limit. A request may also change what
// this model does not have, such as the nodes.
func (l *limitsModel) overtakeIfChanged(running, reloadedAt history.Set, request func()) {
	count := func() (n int) {
		for kind := range limitKinds {
			n += len(l.values[kind].requests)
		}
		return n
	}
	before := count()
	request()
	if count() > before || l.either() {
		l.overtake(running, reloadedAt)
	}
}

// deployFiles applies the rule for restarts to each group. If the nodes had no time to act, they may not have.
func (m *routineModel) deployFiles(hadTime bool) {
	for _, group := range m.groups() {
		var lists []history.Set
		m.limits.step(func(l *limitsModel) {
			var nodes history.Set
			if hadTime || l.either() {
				members := m.membersOrTarget(l)
				if !hadTime && m.auto() && m.isHalf(group) && l.either() { // the node that has just stopped may have left
					members &= group
				}
				nodes = l.deployCommonFile(group, members, m.serving(group), m.mayOpenBudgets(group))
			}
			lists = append(lists, nodes)
		})
		slices.Sort(lists)
		lists = slices.Compact(lists)
		for _, nodes := range lists {
			var meant history.Set
			if len(lists) == 1 {
				meant = (firstNodes | spareMachine) &^ m.forgotten
			}
			if nodes != 0 {
				m.askedForNodes(firstOf(cmp.Or(m.serving(group), group)), nodes, meant)
			}
		}
	}
}

// healing records that the sides of a partition meet node by node. A majority that has one file may therefore deploy it
// before it meets a member that lacks it.
func (m *routineModel) healing() {
	var lists []history.Set
	m.limits.step(func(l *limitsModel) {
		for machine := range l.binaries(m.running & m.members).Each {
			met := m.running&^l.binaries(m.running) | l.holdersOf(machine, m.running)
			isEarly := met != m.running && met&m.cutOff != 0 && met&^m.cutOff != 0
			if isEarly && l.contentOf(l.loaded[machine]) != l.agreed && l.commonFile(met, m.members) != 0 && l.either() {
				l.spread(met, m.members, m.emptyDisk, 0)
				lists = append(lists, l.deployCommonFile(met, m.members, met, m.mayOpenBudgets(met)))
				return
			}
		}
	})
	for _, nodes := range lists {
		if nodes != 0 {
			m.askedForNodes(firstOf(m.running), nodes, 0)
		}
	}
}
