//go:build slow

package nodes

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// recoverWithin is how long a step may disturb the laws.
	recoverWithin = 15 * time.Second
	// reconnectWithin replaces it where gossip must first find a peer again, or remove one.
	reconnectWithin = 45 * time.Second
)

// driver performs a script on whole nodes, informs the model of each step, and checks the laws. It skips a
// step that does not apply, such as the start of a running node, so any step can be deleted from a script.
type driver struct {
	*virtual
	model    *routineModel
	operator *operator
	meter    *meter

	git          repository
	files        [routineMachines]revision // on each machine's disk
	runs         [routineMachines]source
	bootstrapped history.Set // the processes of the cluster's first start
	last         *observation
	trace        []string
}

func runScript(t *testing.T, text string) {
	s := parseScript(text)
	plan, root := &Plan{Setup: history.Setup{Nodes: routineMachines, Disks: true}}, memoryDir(t)
	synctest.Test(t, func(t *testing.T) {
		v := newVirtual(t, plan, root, nodeLog())
		defer v.close()
		// Each command is a process of its own. A reused connection could meet the idle timeout of the node.
		v.transport.DisableKeepAlives = true
		d := &driver{virtual: v, model: newRoutineModel(s), operator: &operator{cluster: v}, git: repository{firstRevision(s)}, bootstrapped: firstNodes}
		d.meter = &meter{cluster: v, model: d.model}
		defer func() { t.Logf("-script '%s'\n%s", text, strings.Join(d.trace, "\n")) }()
		v.programs = map[int]string{}
		for machine := range routineMachines {
			d.assign(machine, s.founders)
		}
		for machine := range firstNodes.Each {
			d.files[machine] = d.git.head()
			d.Start(machine, d.fileOf(machine))
		}
		d.expectLaws(reconnectWithin)
		for _, op := range s.steps {
			d.step(op)
		}
	})
}

func (d *driver) note(format string, args ...any) {
	d.trace = append(d.trace, fmt.Sprintf("%4.0fs ", time.Since(d.began).Seconds())+fmt.Sprintf(format, args...))
}

func (d *driver) step(op operation) {
	d.note("%v", op)
	if d.git.commit(op) {
		return
	}
	d.perform(op)
	if op.verb != "wait" {
		d.model.lastStep = time.Now()
	}
	switch {
	case op.unchecked:
		d.model.passedThrough()
	case slices.Contains([]string{"restart", "reinstall", "become", "advice"}, op.verb): // these check each of their parts
	case op.verb == "heal", d.model.auto():
		d.expectLaws(reconnectWithin)
	default:
		d.expectLaws(recoverWithin)
	}
}

func (d *driver) perform(op operation) {
	up, down := op.nodes&d.model.running, op.nodes&^d.model.running
	hosts := up & d.git.head().nodes // a node rejects a file that does not list it, so a deploy leaves it out
	each := func(nodes history.Set, do func(machine int)) {
		for machine := range nodes.Each {
			do(machine)
		}
	}
	if kind := slices.Index(limitVerbs(), op.verb); kind >= 0 {
		each(up, func(machine int) { d.setLimit(machine, kind, op.value) })
		return
	}
	if name, ok := strings.CutPrefix(op.verb, "pin-"); ok { // without a value, it ends the pin
		each(up, func(machine int) { d.pin(machine, slices.Index(limitVerbs(), name), op.value) })
		return
	}
	switch op.verb {
	case "wait":
		d.meter.offer(time.Duration(op.value) * time.Second)
	case "stop":
		each(up, d.stop)
	case "crash":
		d.Kill(up)
		each(up, d.model.crashed)
	case "start": // with the machine's old disk and file
		each(down, d.start)
	case "return": // with its old disk and the newest file
		each(down, func(machine int) {
			d.files[machine] = d.git.head()
			d.start(machine)
		})
	case "install": // with an empty disk and the newest file
		each(down, d.install)
	case "cut", "heal":
		d.partition(op.nodes)
	case "forget":
		d.forget(down)
	case "hup": // a reload of the untouched file
		each(up, func(machine int) { d.reload(machine, d.files[machine]) })
	case "reload": // this and the next six use the newest file
		each(hosts, func(machine int) { d.reload(machine, d.git.head()) })
	case "restart":
		each(hosts, func(machine int) { d.deployByRestart(machine, "return") })
	case "reinstall":
		each(hosts, func(machine int) { d.deployByRestart(machine, "install") })
	case "become": // the machine runs another program, or the binary
		each(hosts, func(machine int) {
			d.assign(machine, op.source)
			d.deployByRestart(machine, "return")
		})
	case "apply":
		each(up, d.apply)
	case "canary-promote", "canary-abandon":
		each(up, func(machine int) { d.try(machine, strings.TrimPrefix(op.verb, "canary-")) })
	case "advice":
		each(up, d.followAdvice)
	default:
		d.t.Fatalf("unknown step %q", op)
	}
}

// expectLaws fails the test unless all laws come to hold within the given time.
func (d *driver) expectLaws(within time.Duration) {
	d.model.communicate()
	if d.model.wanted != d.model.members { // a removal can end a rollout, which the model learns only afterwards
		for machine := range d.model.running.Each {
			d.meter.allow(d.releaseAt(machine).limits[budgetLimit])
		}
	}
	deadline := time.Now().Add(within)
	d.meter.offer(2 * time.Second) // a term, in which the loans from before the step expire
	for {
		d.last = d.meter.observe()
		err := d.model.judge(d.last)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			for machine := range d.model.running.Each {
				r := d.last.reports[machine]
				d.note("  %s admitted %d, has %v for %v in epoch %d: %s. %s", r.Node, d.last.admitted[machine], r.limits, r.listed, r.Epoch.Version, r.Reason, r.Change)
				if b := r.Budget(limitName(budgetLimit)); b != nil {
					d.note("    its base is %.1f, its ceiling %.1f and its share %.1f; it lends %.1f and borrows %.1f", b.Base, b.Ceiling, b.Share, b.Lent, b.Borrow)
				}
			}
			d.note("  the model has the members %v, wants %v, and leaves %v open", d.model.members, d.model.wanted, d.model.optional)
			d.t.Fatalf(`checker "routine" objects at a peak of 0 ppm: %v`, err) // in the form that chaos/mutants reads
		}
	}
	d.model.justFailed = 0
	d.meter.settled()
}

func (d *driver) assign(machine int, s source) {
	d.runs[machine] = s
	d.programs[machine] = [sources]string{programP: "example.com/p", programQ: "example.com/q"}[s]
}

func (d *driver) releaseAt(machine int) release { return d.files[machine].of(d.runs[machine]) }

func (d *driver) fileOf(machine int) string {
	return d.files[machine].file(d.model.script, d.runs[machine], d.bootstrapped.Has(machine))
}

func (d *driver) stop(machine int) {
	d.Stop(history.One(machine))
	d.model.stopped(machine)
}

func (d *driver) start(machine int) {
	if d.files[machine].number == 0 {
		d.files[machine] = d.git.head()
	}
	d.files[machine].nodes |= history.One(machine) // a new node may start before the commit that adds it
	d.bootstrapped &^= history.One(machine)
	d.Start(machine, d.fileOf(machine))
	d.model.started(machine, d.releaseAt(machine))
}

func (d *driver) install(machine int) {
	d.check(diskImage(nil).write(d.DataDir(machine)))
	d.model.lostDisk(machine)
	d.files[machine] = d.git.head()
	d.start(machine)
}

func (d *driver) deployByRestart(machine int, start string) {
	d.step(operation{verb: "stop", nodes: history.One(machine), unchecked: true})
	d.step(operation{verb: start, nodes: history.One(machine)})
}

func (d *driver) partition(side history.Set) {
	for from := range routineMachines {
		for to := range routineMachines {
			d.Cut(from, to, side.Has(from) != side.Has(to))
		}
	}
	if side == 0 {
		d.model.healing()
	}
	d.model.cutOff = side
	d.model.limits.step(func(l *limitsModel) { l.cutOff = side })
	d.model.justFailed |= side
}

// submit sends a change, and reports whether the node has accepted it.
func (d *driver) submit(machine int, r api.ChangeRequest) (made api.Change, accepted bool) {
	_, err := d.operator.call(machine, "/v1/apply", r, &made)
	if err != nil {
		d.note("  refused: %v", err)
	}
	return made, err == nil && d.model.members.Has(machine)
}

// forget keeps the manual's conditions: the nodes have been stopped for a minute, and a majority remains.
func (d *driver) forget(nodes history.Set) {
	m := d.model
	nodes &= m.members &^ m.forgotten
	for _, group := range m.groups() {
		if nodes == 0 || !m.isMajority(group) {
			continue
		}
		var r api.ChangeRequest
		for machine := range nodes.Each {
			d.meter.offer(time.Minute - time.Since(m.downSince[machine]))
			r.Forget = append(r.Forget, history.Name(machine))
		}
		staying := m.voters(group) & m.interrupted // a node that is being removed accepts no change
		if _, accepted := d.submit(firstOf(cmp.Or(m.serving(group), staying, m.voters(group))), r); !accepted {
			d.t.Fatal("nodes: a majority refuses subak forget")
		}
		m.forgot(group, nodes)
	}
}

func (d *driver) setLimit(machine, kind, value int) {
	change := &api.LimitChange{Name: limitName(kind), Amounts: []string{limitAmount(kind, value)}}
	if _, accepted := d.submit(machine, api.ChangeRequest{Limit: change}); accepted {
		d.model.commanded(machine, kind, value, d.git.head().number)
	} else if d.model.accepts(machine) && d.model.limits.exists(kind, machine) {
		d.t.Fatal("limits: a serving node refuses subak limit")
	}
	d.meter.offer(offerEvery)
}

func (d *driver) pin(machine, kind, value int) {
	change := &api.LimitChange{Name: limitName(kind), Unpin: true}
	applies := d.model.limits.isPinned(kind, machine)
	if value != 0 {
		change = &api.LimitChange{Name: limitName(kind), Amounts: []string{limitAmount(kind, value)}, Pin: true}
		applies = d.model.limits.exists(kind, machine)
	}
	if _, accepted := d.submit(machine, api.ChangeRequest{Limit: change}); accepted {
		d.model.pinned(machine, kind, value)
	} else if d.model.accepts(machine) && applies {
		d.t.Fatal("limits: a serving node refuses subak limit --pin or --unpin")
	}
	d.meter.offer(offerEvery)
}

func (d *driver) reload(machine int, to revision) {
	from := d.releaseAt(machine)
	d.files[machine] = to
	d.meter.allow(d.releaseAt(machine).limits[budgetLimit])
	d.Reload(machine, d.fileOf(machine))
	d.meter.offer(time.Second)
	seen := d.processes[machine].node.Status()
	for _, problem := range seen.Reload.Problems {
		d.note("  %s: %s", seen.Node, problem)
	}
	d.model.reloaded(machine, from, d.releaseAt(machine), len(seen.Reload.Problems) > 0)
}

func (d *driver) newestFile() api.ChangeRequest {
	return api.ChangeRequest{Name: "subak.yaml", File: d.git.head().of(operatorsFile).shared(d.model.script), Revert: true}
}

func (d *driver) apply(machine int) {
	if _, accepted := d.submit(machine, d.newestFile()); accepted {
		d.model.applied(machine, d.git.head().of(operatorsFile))
	}
}

// try applies the newest file with the machine as its canary, and then promotes or abandons it.
func (d *driver) try(machine int, verdict string) {
	r := d.newestFile()
	r.Canary, r.CanarySeconds = history.Name(machine), 60
	made, accepted := d.submit(machine, r)
	if !accepted || made.State == api.ChangeNone {
		return
	}
	d.meter.offer(2 * time.Second)
	if _, err := d.operator.call(machine, "/v1/"+verdict, struct{}{}, nil); err != nil {
		d.note("  refused: %v", err)
	} else if verdict == "promote" {
		d.model.applied(machine, d.git.head().of(operatorsFile))
	}
}

// followAdvice does what the status of a machine suggests.
func (d *driver) followAdvice(machine int) {
	before := d.last
	for _, op := range d.advice(machine, &before.reports[machine].Status) {
		d.step(op)
	}
	if d.model.members.Has(machine) {
		d.check(adviceDidNoHarm(machine, d.model.groupOf(machine), before, d.last))
	}
}

// advice translates the fixes in a status into steps. It forgets a missing node rather than starting
// it, unless that node is only cut off.
func (d *driver) advice(machine int, s *api.Status) (steps []operation) {
	self := history.One(machine)
	text := fmt.Sprintln(s.Reason, s.Change, s.Alarms, s.Reload.Problems)
	for _, b := range s.Budgets {
		for _, idle := range b.Idle {
			text += idle.Fix + "\n"
		}
	}
	named := func(pattern string) (nodes history.Set) {
		for _, match := range regexp.MustCompile(pattern+`((?:,? [a-f]\b)+)`).FindAllStringSubmatch(text, -1) {
			nodes |= machinesNamed(match[1])
		}
		return nodes &^ d.model.running &^ d.model.forgotten
	}
	if len(s.Reload.NeedRestart) > 0 {
		steps = append(steps, operation{verb: "restart", nodes: self})
	}
	if gone := named("subak forget") & d.model.members; gone != 0 {
		steps = append(steps, operation{verb: "forget", nodes: gone})
	} else if missing := named("[Ss]tart") &^ d.model.cutOff; missing != 0 {
		steps = append(steps, operation{verb: "start", nodes: missing})
	}
	if strings.Contains(text, "subak apply") {
		steps = append(steps, operation{verb: "apply", nodes: self})
	}
	return steps
}
