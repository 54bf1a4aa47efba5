//go:build slow

package nodes

import (
	"slices"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// routineModel is what an operator knows from the manual and from the steps so far. It shares no code
// with the product. Where the manual leaves a choice, as to when a change of nodes finishes, the model
// follows what the nodes report, within the choices that somebody asked for. It never does so for limits.
type routineModel struct {
	script
	running, cutOff history.Set
	downSince       [routineMachines]time.Time
	upSince         [routineMachines]time.Time
	lastStep        time.Time // other than a wait

	members      history.Set // the nodes that divide the limit
	wanted       history.Set // the members that the operator has asked for
	optional     history.Set // asked both in and out, or where the request may lose
	forgotten    history.Set // and not started since
	declaredDead history.Set // forgotten, and has met neither a majority nor a node of sawForget since
	sawForget    history.Set // has learned of the last subak forget, and kept its state
	// interrupted is the target of a change of nodes during which a node failed, or empty.
	interrupted history.Set
	justFailed  history.Set // since the last check, so the other nodes may not have noticed

	// unaware has the nodes that were away when an interrupted change from formerMembers finished.
	unaware, formerMembers history.Set

	unconfirmed history.Set                  // started after a long stop, and has not met half of the members since
	partless    history.Set                  // started after a long stop, or had no key limit, and has not met a majority since
	unresumed   history.Set                  // started during an interrupted change, after a long stop or without a hard part
	emptyDisk   history.Set                  // started without state, and has not met all members since
	handedOver  history.Set                  // stopped gracefully within a majority, and has not met one since
	maybeHanded history.Set                  // the same, but including ties, which one node's second vote decides
	sawStop     [routineMachines]history.Set // the members that ran when each node stopped, and have kept their state
	// couldNotLeave has the nodes that last stopped without a majority. With nodes: auto, they have stayed members.
	couldNotLeave history.Set
	// missedBudget has the nodes that were away when a budget was added or removed, and budgets those that exist.
	missedBudget history.Set
	budgets      [limitKinds]bool

	limits outcomes
}

func newRoutineModel(s script) *routineModel {
	m := &routineModel{script: s, running: firstNodes, members: firstNodes, wanted: firstNodes, emptyDisk: spareMachine}
	m.limits = outcomes{newLimitsModel(firstRevision(s).of(s.founders), s.auto())}
	return m
}

// groups returns the sets of running nodes that reach each other.
func (m *routineModel) groups() []history.Set {
	sides := []history.Set{m.running &^ m.cutOff, m.running & m.cutOff}
	return slices.DeleteFunc(sides, func(s history.Set) bool { return s == 0 })
}

func (m *routineModel) groupOf(machine int) history.Set {
	if m.cutOff.Has(machine) {
		return m.running & m.cutOff
	}
	return m.running &^ m.cutOff
}

func (m *routineModel) voters(group history.Set) history.Set { return group & m.members &^ m.emptyDisk }
func (m *routineModel) isMajority(group history.Set) bool {
	return 2*m.voters(group).Len() > m.members.Len()
}
func (m *routineModel) isHalf(group history.Set) bool {
	return 2*m.voters(group).Len() >= m.members.Len()
}

// isMajorityWithoutForgotten leaves out the members that have started again while subak forget was removing them.
// Their peers take them for dead, so they confirm no restart.
func (m *routineModel) isMajorityWithoutForgotten(group history.Set) bool {
	staying := m.members &^ (m.optional &^ m.wanted)
	return 2*m.voters(group&staying).Len() > staying.Len()
}

// sawNoKeyLimit records that nodes count no keys. With their first key limit, they start to count as a new process does.
func (m *routineModel) sawNoKeyLimit(machine int, limits limitValues) {
	for kind, value := range limits {
		if isKeyLimit(kind) && value != 0 {
			return
		}
	}
	if !m.isMajority(m.groupOf(machine)) {
		m.partless |= history.One(machine)
	}
}

// communicate applies what follows from the nodes of each group exchanging messages.
func (m *routineModel) communicate() {
	for _, group := range m.groups() {
		if group&m.sawForget != 0 {
			m.sawForget |= group
		}
		if m.isMajority(group) || group&m.sawForget != 0 {
			m.voidRequestsOf(group & m.declaredDead)
		}
		m.limits.step(func(l *limitsModel) { l.spread(group, m.members, m.emptyDisk, m.cannotMerge(group)) })
		if m.isHalf(group) {
			m.unconfirmed &^= group
		}
		if m.auto() && m.members&^group == 0 { // a node that has stopped to lose its disk joins as a new one
			m.emptyDisk &^= m.members &^ m.couldNotLeave
		}
		if !m.isMajority(group) {
			continue
		}
		m.partless &^= group
		m.handedOver &^= group
		m.maybeHanded &^= group
		if m.members&^group == 0 && m.isMajorityWithoutForgotten(group) {
			m.emptyDisk &^= m.members
		}
		if m.auto() {
			m.wanted = group
		}
	}
	m.limits.step(m.rollOut)
	m.deployFiles(true)
}

// cannotMerge returns the members whose restart the group cannot confirm, if it also has other members. They make no
// change, because they may have been forgotten. Once a majority confirms them, their requests must be in force.
func (m *routineModel) cannotMerge(group history.Set) history.Set {
	waiting := group & m.members & (m.unconfirmed | m.emptyDisk)
	if m.isMajority(group) || waiting == group&m.members {
		return 0
	}
	return waiting
}

// rollOut applies what the programs do by themselves.
func (m *routineModel) rollOut(l *limitsModel) {
	for _, group := range m.groups() {
		for machine := range (group & (m.members | m.interrupted)).Each { // a joiner is a member before its change finishes
			l.add(group, machine, m.accepts(machine))
		}
		members := m.membersOrTarget(l)
		if joiners := group & (m.wanted | m.optional) &^ members; joiners != 0 && l.either() { // a reload may have added them
			members |= joiners
		}
		mayWait := !m.isMajority(group) // members without state can keep an earlier change from finishing
		if members&^group != 0 || mayWait && l.either() {
			continue
		}
		l.endRollouts(group, members, m.removingAtOnce())
	}
}

// removingAtOnce returns the machines at which the end of a rollout removes limits without delay. Unless a replica
// has started within the last minute, the cluster may take five minutes for that.
func (m *routineModel) removingAtOnce() (nodes history.Set) {
	for machine := range m.running.Each {
		if time.Since(m.upSince[machine]) < time.Minute-recoverWithin || time.Since(m.lastStep) > 5*time.Minute {
			nodes |= history.One(machine)
		}
	}
	return nodes
}

// membersOrTarget returns the nodes whose files count. During an interrupted change, those may be the new ones.
// A forgotten node that has started again does not count either, unless a file has added it again.
func (m *routineModel) membersOrTarget(l *limitsModel) history.Set {
	if m.interrupted != 0 && l.either() {
		return m.interrupted
	}
	if returned := m.members & m.running & m.optional &^ m.wanted; returned != 0 && l.either() {
		return m.members &^ returned
	}
	return m.members
}

// passedThrough records a state that the next step ends at once, so the nodes may or may not act on it.
// With nodes: auto, a node that stops is no longer a member.
func (m *routineModel) passedThrough() {
	m.deployFiles(false)
	m.limits.step(func(l *limitsModel) {
		for _, group := range m.groups() {
			if m.auto() && m.isHalf(group) && l.either() {
				l.endRollouts(group, group&m.members, m.removingAtOnce())
			}
		}
	})
}

// voidRequestsOf discards what only forgotten nodes were asked for, even if their removal has not finished.
func (m *routineModel) voidRequestsOf(nodes history.Set) {
	for machine := range nodes.Each {
		m.limits.step(func(l *limitsModel) { l.lostState(machine) })
	}
	m.declaredDead &^= nodes
}

func (m *routineModel) stopped(machine int) {
	group, node := m.groupOf(machine), history.One(machine)
	m.missedBudget &^= node
	if m.missedBudget&m.members&^group != 0 { // the change of budgets still waits for a node, so no handover covers it
		m.missedBudget |= node
	}
	m.sawStop[machine] = group &^ node
	m.couldNotLeave &^= node
	if !m.isMajority(group) {
		m.couldNotLeave |= node
	}
	if m.isHalf(group) {
		if m.isMajority(group&^node) && m.interrupted == 0 {
			m.handedOver |= node & m.serving(group)
		}
		m.maybeHanded |= node
	}
	m.crashed(machine)
}

func (m *routineModel) crashed(machine int) {
	m.running &^= history.One(machine)
	m.downSince[machine] = time.Now()
	m.justFailed |= history.One(machine)
}

func (m *routineModel) started(machine int, with release) {
	m.limits.step(func(l *limitsModel) { l.started(machine, with) })
	node := history.One(machine)
	changeIsUnfinished := m.interrupted != 0 || m.forgotten&m.members&^node != 0 && !m.isMajority(m.groupOf(machine)|node)
	if m.auto() || changeIsUnfinished || time.Since(m.downSince[machine]) > 55*time.Second { // a minute, less the time that a stop takes
		m.unconfirmed |= node
		m.partless |= node
	}
	if m.interrupted != 0 && (m.unconfirmed.Has(machine) || m.takeover == "100%") {
		m.unresumed |= node
	}
	m.running |= node
	m.upSince[machine] = time.Now()
	m.optional |= node & m.forgotten & m.members
	m.forgotten &^= node
}

func (m *routineModel) lostDisk(machine int) {
	m.emptyDisk |= history.One(machine)
	m.sawForget &^= history.One(machine)
	for stopped := range m.sawStop {
		m.sawStop[stopped] &^= history.One(machine)
	}
	m.limits.step(func(l *limitsModel) { l.lostState(machine) })
}

func (m *routineModel) forgot(group, nodes history.Set) {
	m.sawForget = group
	m.forgotten |= nodes
	m.declaredDead |= nodes
	m.wanted &^= nodes
	m.optional &^= nodes
}

// askedForNodes records that a machine was given a list of nodes. The list is binding for the nodes in
// meant, if a majority receives it.
func (m *routineModel) askedForNodes(machine int, listed, meant history.Set) {
	if m.auto() {
		return
	}
	m.optional |= listed & meant & m.forgotten // an edit lists it again, so it may join once it runs
	listed &^= m.forgotten
	if !m.isMajority(m.groupOf(machine)) || !m.accepts(machine) {
		meant = 0
	}
	meant &= m.wanted ^ listed
	m.wanted ^= meant
	m.optional |= m.wanted ^ listed
	seemPresent := m.groupOf(machine) | m.justFailed
	if m.members&^listed&(m.maybeHanded|m.forgotten) != 0 { // their removal does not wait for new nodes
		listed &= m.members | seemPresent
	}
	if m.justFailed != 0 && listed != m.members && listed&^seemPresent == 0 {
		m.interrupted = listed
	}
}

// finished records that a majority has put a list of nodes in force, as far as anybody asked for it.
func (m *routineModel) finished(group, listed history.Set) {
	if m.interrupted != 0 {
		m.unaware, m.formerMembers = m.members, m.members
	}
	m.unaware &^= group
	changed := (m.members ^ listed) & (m.members ^ m.wanted | m.optional)
	m.members ^= changed
	m.emptyDisk &^= changed & m.members
	m.interrupted, m.unresumed = 0, 0
}

// handedOverTo returns the stopped nodes whose handover a majority of the group has seen and remembers.
func (m *routineModel) handedOverTo(group history.Set) (nodes history.Set) {
	for machine := range (m.handedOver & m.members).Each {
		if m.isMajority(group & m.sawStop[machine]) {
			nodes |= history.One(machine)
		}
	}
	return nodes
}

// sawBudgets records which budgets a majority has. Another law checks that somebody asked for them.
func (m *routineModel) sawBudgets(group history.Set, limits limitValues) {
	for kind, value := range limits {
		if exists := value != 0 && !isKeyLimit(kind); exists != m.budgets[kind] {
			m.budgets[kind] = exists
			m.missedBudget |= m.members &^ group
		}
	}
}

// accepts reports whether a machine must accept changes.
func (m *routineModel) accepts(machine int) bool { return m.serving(m.groupOf(machine)).Has(machine) }

// mayOpenBudgets reports whether a group must accept a file with a new budget. Otherwise that might admit nothing.
func (m *routineModel) mayOpenBudgets(group history.Set) bool {
	return m.isMajority(group) && m.interrupted == 0
}

// commanded records an accepted subak limit.
func (m *routineModel) commanded(machine, kind, value, newestRevision int) {
	m.limits.step(func(l *limitsModel) {
		l.command(m.groupOf(machine), m.members, m.emptyDisk, kind, value, newestRevision)
	})
}

// pinned records an accepted subak limit --pin, or --unpin if the value is 0.
func (m *routineModel) pinned(machine, kind, value int) {
	m.limits.step(func(l *limitsModel) { l.pin(m.groupOf(machine), kind, value) })
}

// reloaded records that a machine has replaced the file from with the file to. The list of nodes is not
// binding if the node has reported a refusal.
func (m *routineModel) reloaded(machine int, from, to release, refused bool) {
	m.limits.step(func(l *limitsModel) {
		if (m.members | m.interrupted).Has(machine) {
			group := m.groupOf(machine)
			cannotOpenBudget := !m.mayOpenBudgets(group) && l.addsBudget(group, to)
			l.reloaded(group, m.members, machine, to, m.accepts(machine) && !cannotOpenBudget)
		} else {
			l.loaded[machine] = to
			if m.groupOf(machine)&m.members == 0 && l.either() { // it cannot know that it has been removed, and may accept the reload
				l.code[machine] = to
			}
		}
	})
	edited := from.nodes ^ to.nodes
	if refused {
		edited = 0
	}
	m.askedForNodes(machine, to.nodes, edited)
}

// applied records an accepted subak apply, which asks for everything in the file.
func (m *routineModel) applied(machine int, file release) {
	group := m.groupOf(machine)
	m.limits.step(func(l *limitsModel) {
		members := m.membersOrTarget(l)
		l.overtakeIfChanged(group&members, 0, func() { l.applied(group, members, file) })
	})
	m.askedForNodes(machine, file.nodes, firstNodes|spareMachine)
}
