//go:build slow

package nodes

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// limitsModel is the manual's section "What is in force, and why", applied to the steps of a script.
// It calls [choices.either] where the steps have more than one correct result.
type limitsModel struct {
	*choices
	deploysModel
	values [limitKinds]limitHistory
	pins   [limitKinds]limitHistory // a request for 0 ends a pin
	// declared has each source's own values. One that a start has declared is negative until it is requested.
	declared  [sources][limitKinds]limitHistory
	loaded    [routineMachines]release     // the file or code that each machine last read
	code      [routineMachines]release     // the same, unless the reload was refused
	seenBy    [routineMachines]history.Set // the machines that have met each one since it has had its present source
	releases  []requestedRelease
	stateless history.Set // has lost its state, and met no other node since
}

// requestedRelease is a release that a reload, a rollout or subak apply has given to the cluster.
type requestedRelease struct {
	release
	knownTo history.Set
}

func newLimitsModel(first release, auto bool) *limitsModel {
	l := &limitsModel{releases: []requestedRelease{{first, firstNodes}}, deploysModel: deploysModel{auto: auto}}
	for kind, value := range first.limits {
		l.pins[kind].outlastsRemoval = true
		l.values[kind].ask(firstNodes, limitRequest{value: value})
		l.declared[first.source][kind].ask(firstNodes, limitRequest{value: value})
	}
	for machine := range firstNodes.Each {
		l.started(machine, first)
	}
	return l
}

func (l *limitsModel) histories(yield func(*limitHistory) bool) {
	for kind := range limitKinds {
		yield(&l.values[kind])
		yield(&l.pins[kind])
		for s := range sources {
			yield(&l.declared[s][kind])
		}
	}
}

func (l *limitsModel) clone() *limitsModel {
	c := *l
	c.releases = slices.Clone(l.releases)
	for h := range c.histories {
		h.requests = slices.Clone(h.requests)
	}
	return &c
}

func (l *limitsModel) started(machine int, r release) {
	if r.source != l.code[machine].source {
		l.seenBy[machine] = 0
	}
	l.loaded[machine], l.code[machine] = r, r
	l.unresumed &^= history.One(machine) &^ l.stateless
}

func (l *limitsModel) lostState(machine int) {
	l.stateless |= history.One(machine)
	l.unresumed |= history.One(machine)
	for h := range l.histories {
		h.received[machine] = 0
	}
}

// spread lets the nodes of a group learn of each other's requests.
// A change of the waiting nodes that has lost against a rival returns only when they can merge the two.
func (l *limitsModel) spread(group, members, emptyDisk, waiting history.Set) {
	hasLost := waiting != 0 && l.either()
	for h := range l.histories {
		if hasLost {
			h.spreadExceptFrom(waiting, group, members)
		} else {
			h.spread(group, members)
		}
	}
	for machine := range group.Each {
		l.seenBy[machine] |= group
	}
	for i, r := range l.releases {
		if r.knownTo&group&members != 0 {
			l.releases[i].knownTo |= group
		}
	}
	for kind := range limitKinds {
		l.learnOfCommands(kind, group, l.witnesses(members&^l.stateless, emptyDisk))
		l.endCommandIfPinned(group, kind)
	}
	if group&members&^l.stateless != 0 {
		l.stateless &^= group
	}
}

// witnesses returns the members whose values certainly count as older than a command. A node with an empty disk
// cannot record its value while a member is away. A program's rollout waits for that, but a deploy of the file does not.
func (l *limitsModel) witnesses(members, emptyDisk history.Set) history.Set {
	return members &^ l.binaries(emptyDisk)
}

// learnOfCommands records the value that each node has when it learns of a subak limit. A node that was
// absent cannot tell whether a release has reached it before or after the command, nor can one without state.
func (l *limitsModel) learnOfCommands(kind int, group, members history.Set) {
	h := &l.values[kind]
	for i := range h.requests {
		r := &h.requests[i]
		if !r.command || !h.received[firstOf(group)].has(i) {
			continue
		}
		for machine := range (group &^ r.learned).Each {
			if has := l.loaded[machine]; members.Has(machine) && has.number <= r.at {
				r.earlier = withValue(r.earlier, has.limits[kind])
			} else {
				r.unsure = withValue(r.unsure, has.limits[kind])
			}
		}
		r.learned |= group
	}
}

func withValue(values []int, more ...int) []int {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(values, more))))
}

func (l *limitsModel) inForce(group history.Set, kind int) limitRequest {
	requests := l.values[kind].inForce(firstOf(group))
	return requests[l.choose(len(requests))]
}

func (l *limitsModel) declaration(group history.Set, s source, kind int) int {
	requests, _ := l.declared[s][kind].unordered(firstOf(group))
	values := valuesOf(requests)
	return values[l.choose(len(values))]
}

// command records an accepted subak limit. To repeat the value in force changes nothing.
func (l *limitsModel) command(group, members, emptyDisk history.Set, kind, value, newestRevision int) {
	l.pin(group, kind, 0)
	last := l.inForce(group, kind)
	if last.value == value || last.value == 0 {
		return
	}
	r := limitRequest{value: value, command: true, replaced: last.value, at: newestRevision}
	if last.command {
		r.replaced, r.unsure = last.replaced, withValue(last.earlier, last.unsure...)
	}
	if value == r.replaced {
		l.values[kind].ask(group, limitRequest{value: value, restores: true})
		return
	}
	for machine := range (group & members).Each {
		if has := l.loaded[machine].limits[kind]; has != r.replaced {
			r.waiting = withValue(r.waiting, has)
		}
	}
	r.unsure = withValue(r.unsure, r.replaced)
	l.values[kind].ask(group, r)
	l.learnOfCommands(kind, group, l.witnesses(members, emptyDisk))
}

// pin records an accepted subak limit --pin, or with the value 0, the end of a pin.
func (l *limitsModel) pin(group history.Set, kind, value int) {
	if !slices.Equal(valuesOf(l.pins[kind].inForce(firstOf(group))), []int{value}) {
		l.pins[kind].ask(group, limitRequest{value: value})
	}
	l.endCommandIfPinned(group, kind)
}

// endCommandIfPinned records that a pin replaces a plain subak limit, so that its end restores the deployed value.
func (l *limitsModel) endCommandIfPinned(group history.Set, kind int) {
	if valuesOf(l.pins[kind].inForce(firstOf(group)))[0] == 0 {
		return
	}
	h, last := &l.values[kind], l.inForce(group, kind)
	if !last.command {
		return
	}
	deployed := last.replaced
	for _, i := range h.latest(h.received[firstOf(group)]) {
		if r := h.requests[i]; !r.command && r.value != 0 && l.either() { // the other side of a partition has deployed it
			deployed = r.value
		}
	}
	h.ask(group, limitRequest{value: deployed, restores: deployed == last.replaced})
}

// enforced returns the values that a limit may have at a machine. A pin replaces any value of a limit that exists.
func (l *limitsModel) enforced(kind, machine int) (values []int) {
	for _, deployed := range l.values[kind].inForce(machine) {
		for _, pin := range l.pins[kind].inForce(machine) {
			if deployed.value == 0 {
				pin.value = 0
			}
			values = append(values, cmp.Or(pin.value, deployed.value))
		}
	}
	return values
}

// set puts a value in force, and ends any subak limit.
func (l *limitsModel) set(group history.Set, kind, value int) {
	if last := l.inForce(group, kind); last.value != value || last.command {
		l.values[kind].ask(group, limitRequest{value: value})
	}
}

// declare records a source's value. That is a request if the source has changed it.
func (l *limitsModel) declare(group history.Set, s source, kind, value int) {
	before := l.declaration(group, s, kind)
	if before == value {
		l.restoreIfOnlySource(group, s, kind, value)
		return
	}
	l.declared[s][kind].ask(group, limitRequest{value: value})
	if value == 0 {
		l.removeIfUndeclared(group, kind)
		return
	}
	last := l.inForce(group, kind)
	switch {
	case !last.command:
	case before == 0, before == -value, before < 0 && l.either(): // the source's first declaration
		return
	case value == last.value:
	case slices.Contains(last.earlier, value), slices.Contains(last.unsure, value) && l.either():
		l.values[kind].requests[last.index].replaced = value
		return
	}
	l.set(group, kind, value)
}

// restoreIfOnlySource puts the file's unchanged value in force again, if neither a program nor a command accounts for
// another one. The merge after a partition can have replaced it.
func (l *limitsModel) restoreIfOnlySource(group history.Set, s source, kind, value int) {
	if s != operatorsFile || value == 0 || l.isKnown(group, programP) || l.isKnown(group, programQ) {
		return
	}
	if last := l.inForce(group, kind); !last.command && last.value != 0 {
		l.set(group, kind, value)
	}
}

func (l *limitsModel) removeIfUndeclared(group history.Set, kind int) {
	for s := range sources {
		if l.declaration(group, s, kind) != 0 {
			return
		}
	}
	l.set(group, kind, 0)
}

func (l *limitsModel) requested(group history.Set, r release) {
	if !slices.ContainsFunc(l.releases, func(old requestedRelease) bool { return old.release == r && old.knownTo&group == group }) {
		l.releases = append(l.releases, requestedRelease{r, group})
	}
}

// reloaded records a reload, which a node that does not have to accept changes may refuse.
func (l *limitsModel) reloaded(group, members history.Set, machine int, to release, mustAccept bool) {
	from := l.loaded[machine]
	l.loaded[machine] = to
	untouched := from.source == to.source && l.contentOf(from) == l.contentOf(to)
	wasRequested := slices.ContainsFunc(l.releases, func(r requestedRelease) bool { return r.release == to && r.knownTo&group != 0 })
	isOlder := wasRequested || slices.Contains(l.overtaken, l.contentOf(to)) || l.isOverruled(group, to)
	mayRefuse := !mustAccept || untouched && isOlder
	if !l.isNews(group, from, to) || mayRefuse && l.either() {
		return
	}
	if untouched && l.differsOnlyByCommands(group, to) && l.either() { // it is a request only if its nodes differ too
		return
	}
	l.code[machine] = to
	request := func() {
		for kind, value := range to.limits {
			// A program's removals wait for the end of its rollout.
			if value != 0 || to.source == operatorsFile {
				l.declare(group, to.source, kind, value)
			}
		}
		l.requested(group, to)
	}
	if to.source != operatorsFile || l.contentOf(from) == l.agreed && l.contentOf(to) == l.agreed {
		request()
		return
	}
	l.overtakeIfChanged(group&members, history.One(machine), request)
}

// addsBudget reports whether the operators' file has a budget that a group may lack. Only a majority can serve it.
func (l *limitsModel) addsBudget(group history.Set, file release) bool {
	for kind, value := range file.limits {
		if value != 0 && !isKeyLimit(kind) && valuesOf(l.values[kind].inForce(firstOf(group)))[0] == 0 {
			return file.source == operatorsFile
		}
	}
	return false
}

// isOverruled reports whether a file was being deployed when subak limit set another value, which is no longer in force.
// The node may then refuse the untouched file as older than the commands.
func (l *limitsModel) isOverruled(group history.Set, file release) bool {
	for kind, value := range file.limits {
		h := &l.values[kind]
		overrules := func(r limitRequest) bool {
			return r.command && r.replaced != value && slices.Contains(r.earlier, value)
		}
		if h.any(h.received[firstOf(group)], overrules) && !l.inForce(group, kind).command {
			return true
		}
	}
	return false
}

// differsOnlyByCommands reports whether a file has values that its source has not declared yet, and subak limit has
// overridden all of them. A reload of the untouched file then leaves the deploy of those values under way.
func (l *limitsModel) differsOnlyByCommands(group history.Set, file release) (differs bool) {
	for kind, value := range file.limits {
		waitsForRollout := value == 0 && file.source != operatorsFile
		if waitsForRollout || l.declaration(group, file.source, kind) == value {
			continue
		}
		if last := l.inForce(group, kind); !last.command || !slices.Contains(last.earlier, value) {
			return false
		}
		differs = true
	}
	return differs
}

// isNews reports whether a reloaded file is a request. A file has no version number, so an outdated one
// that the cluster has never seen looks like an edit. And a return to former values looks like an outdated
// file, which a node refuses, unless it had the newest file before.
func (l *limitsModel) isNews(group history.Set, from, to release) bool {
	var newest release
	var sameFile bool
	for _, r := range l.releases {
		if r.source != to.source || r.knownTo&group == 0 {
			continue
		}
		if r.number >= newest.number {
			newest = r.release
		}
		sameFile = sameFile || r.limits == to.limits && r.nodes == to.nodes
	}
	switch outdated := to.number < newest.number; {
	case to.limits == newest.limits:
		return true
	case outdated && sameFile:
		return false
	case !outdated && (l.contentOf(from) == l.contentOf(newest) || l.hasNewValue(group, newest.limits, to.limits)):
		return true
	}
	return l.either()
}

// hasNewValue reports whether an edit has a value that the group has never had, in force or from a source.
func (l *limitsModel) hasNewValue(group history.Set, from, to limitValues) bool {
	for kind, value := range to {
		had := func(h limitHistory) bool {
			return h.any(h.received[firstOf(group)], func(r limitRequest) bool { return r.value == value })
		}
		histories := []limitHistory{l.values[kind]}
		for s := range sources {
			histories = append(histories, l.declared[s][kind])
		}
		if value != from[kind] && !slices.ContainsFunc(histories, had) {
			return true
		}
	}
	return false
}

// applied records an accepted subak apply, which asks for everything in the file.
func (l *limitsModel) applied(group, members history.Set, file release) {
	for _, program := range []source{programP, programQ} {
		// Nobody knows what an absent member runs by now.
		if l.knowsReplica(group, l.replicas(program, members)) || !l.isKnown(group, program) || members&^group != 0 && l.either() {
			continue
		}
		for kind := range limitKinds {
			l.declare(group, program, kind, 0)
		}
	}
	for kind, value := range file.limits {
		l.declare(group, operatorsFile, kind, value)
		if value != 0 {
			l.set(group, kind, value)
		}
	}
	l.requested(group, file)
}

func (l *limitsModel) knowsReplica(group, replicas history.Set) bool {
	for machine := range replicas.Each {
		if group.Has(machine) || l.seenBy[machine]&group != 0 {
			return true
		}
	}
	return false
}

func (l *limitsModel) replicas(program source, among history.Set) (nodes history.Set) {
	for machine := range among.Each {
		if l.code[machine].source == program {
			nodes |= history.One(machine)
		}
	}
	return nodes
}

func (l *limitsModel) isKnown(group history.Set, s source) bool {
	return l.declaration(group, s, budgetLimit) != 0
}

// add declares the limits that a replica's code has and its program lacks, and creates those that do not
// exist. The others are requested when the rollout ends, unless the program is new to the cluster.
func (l *limitsModel) add(group history.Set, machine int, mustAccept bool) {
	code := l.code[machine]
	known := l.isKnown(group, code.source)
	if code.source == operatorsFile && known || !mustAccept && l.either() {
		return
	}
	if code.source == operatorsFile {
		l.addFile(group, code)
		return
	}
	for kind, value := range code.limits {
		if value == 0 || l.declaration(group, code.source, kind) != 0 {
			continue
		}
		if l.inForce(group, kind).value == 0 {
			l.set(group, kind, value)
		} else if known {
			value = -value
		}
		l.declared[code.source][kind].ask(group, limitRequest{value: value})
	}
	if !known {
		l.requested(group, code)
	}
}

// addFile records that the first binary in a cluster of programs declares the limits that exist. It requests nothing.
func (l *limitsModel) addFile(group history.Set, file release) {
	for kind, value := range file.limits {
		last := l.inForce(group, kind)
		if value == 0 || last.value == 0 {
			continue
		}
		if value != cmp.Or(last.replaced, last.value) {
			value = -value
		}
		l.declared[operatorsFile][kind].ask(group, limitRequest{value: value})
	}
}

// endRollouts requests the code of each program whose replicas agree. All members must be in the group.
// Its removals may wait unless one of its replicas is in prompt.
func (l *limitsModel) endRollouts(group, members, prompt history.Set) {
	for _, program := range []source{programP, programQ} {
		var versions []release
		for machine := range l.replicas(program, members).Each {
			versions = append(versions, l.code[machine])
		}
		if len(versions) == 0 || slices.ContainsFunc(versions, func(r release) bool { return r.limits != versions[0].limits }) {
			continue
		}
		removalsWait := l.replicas(program, members)&prompt == 0 && l.either()
		for kind, value := range versions[0].limits {
			if value != 0 || !removalsWait {
				l.declare(group, program, kind, value)
			}
		}
		l.requested(group, slices.MaxFunc(versions, func(a, b release) int { return a.number - b.number }))
	}
}
