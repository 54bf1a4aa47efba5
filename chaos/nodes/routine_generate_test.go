//go:build slow

package nodes

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/subak-io/subak/chaos/nodes/history"
)

// routineGenerator draws a few of an operator's tasks, and interleaves their steps.
type routineGenerator struct {
	*rand.Rand
	unused []int                // the machines that no task has taken down or cut off yet
	quota  int                  // the latest value of a key limit
	hosts  [sources]history.Set // the machines that run each source, once all have started
}

// task is a list of steps in the text form of a [script].
type task []string

// generateScript draws a routine. membership is "listed", "auto", or "" for either. It does not affect the steps.
func generateScript(seed uint64, membership string) string {
	g := &routineGenerator{Rand: rand.New(rand.NewPCG(seed, 0x726f7574)), quota: 1000}
	g.unused = g.Perm(firstNodes.Len())
	weights := pick(g.Rand, "111111", "322212", "152134")
	if auto := g.IntN(4) == 0; membership == "auto" || membership == "" && auto {
		weights = "auto"
	}
	header := weights + " " + pick(g.Rand, "0%", "0%", "0%", "0%", "0%", "100%")

	var first task
	var tasks []task
	g.hosts[operatorsFile] = firstNodes | spareMachine
	switch kind := g.IntN(20); {
	case kind < 2:
		header += fmt.Sprint(" ", pick(g.Rand, 20, 20, 20, 40, 97)) // with api and both pools, up to 100
		tasks = []task{g.badDeploy()}
	case kind < 8:
		tasks = g.mix(pick(g.Rand, 1, 2, 2), g.emergency, g.deploy, g.deploy, g.deploy, g.canary, g.overtakenDeploy, g.repeat, g.staleMachine)
	default:
		if kind < 11 {
			header += " P"
			g.hosts = [sources]history.Set{programP: firstNodes | spareMachine}
		} else {
			first = g.launch(programP)
		}
		var second task
		if g.IntN(3) > 0 {
			second = g.launch(programQ)
		}
		tasks = append(g.mix(pick(g.Rand, 0, 1, 1), g.emergency, g.deploy, g.deploy, g.overtakenDeploy, g.overtakenDeploy, g.repeat, g.retireProgram), second)
	}
	tasks = append(tasks, g.maybe("advice abcdef"), g.maybe("hup "+g.someNodes(firstNodes)), g.pin())
	return header + ": " + strings.Join(append(first, g.interleave(tasks...)...), "; ")
}

// mix draws three tasks. The given number of them concern nodes.
func (g *routineGenerator) mix(ofNodes int, ofLimits ...func() task) (tasks []task) {
	cut := pick(g.Rand, g.partition, g.loseCutOffNode, g.loseCutOffNode) // the network has only two sides
	for _, draw := range some(g.Rand, []func() task{g.maintain, g.crash, g.forget, g.retire, g.add, cut}, ofNodes) {
		tasks = append(tasks, draw())
	}
	for len(tasks) < 3 {
		tasks = append(tasks, pick(g.Rand, ofLimits...)())
	}
	return tasks
}

// interleave merges tasks. Every order that keeps the order within each task is equally likely.
func (g *routineGenerator) interleave(tasks ...task) (merged task) {
	var turns []int
	for i, t := range tasks {
		turns = append(turns, slices.Repeat([]int{i}, len(t))...)
	}
	for _, i := range some(g.Rand, turns, len(turns)) {
		merged = append(merged, tasks[i][0])
		tasks[i] = tasks[i][1:]
	}
	return merged
}

func (g *routineGenerator) maybe(steps ...string) task { return pick(g.Rand, steps, nil) }

// victim returns a node that no other task takes down.
func (g *routineGenerator) victim() string {
	machine := g.unused[0]
	g.unused = g.unused[1:]
	return history.Name(machine)
}

// survivor returns the node that no task takes down.
func (g *routineGenerator) survivor() string { return history.Name(g.unused[len(g.unused)-1]) }

func (g *routineGenerator) anyNode() string { return history.Name(g.IntN(firstNodes.Len())) }

// someNodes returns the letters of at least one of the given machines.
func (g *routineGenerator) someNodes(of history.Set) string {
	for {
		if nodes := history.Set(g.Uint32()) & of & firstNodes; nodes != 0 {
			return letters(nodes)
		}
	}
}

// anySource returns a source that some machine runs.
func (g *routineGenerator) anySource() source {
	for {
		if s := source(g.IntN(int(sources))); g.hosts[s]&firstNodes != 0 {
			return s
		}
	}
}

// newValue returns a limit of a source and a value for it, such as "limit 20". Budgets have few values, so that they recur.
func (g *routineGenerator) newValue(of source) string {
	own := [sources][]int{{keyQuota, keyQuota}, {poolOfP, loginOfP}, {poolOfQ, loginOfQ}}[of]
	kind := pick(g.Rand, budgetLimit, budgetLimit, own[0], own[1])
	if !isKeyLimit(kind) {
		return fmt.Sprint(limitVerbs()[kind], " ", pick(g.Rand, 20, 30, 50, 80, 100))
	}
	g.quota += pick(g.Rand, -30, 100)
	return fmt.Sprint(limitVerbs()[kind], " ", g.quota)
}

// edit returns a change to a source: a value, a removal, a limit that another source has, or no limit at all.
func (g *routineGenerator) edit(of source) string {
	removal := pick(g.Rand, [sources][]string{{"quota"}, {"p-pool", "p-login"}, {"q-pool", "q-login"}}[of]...)
	foreign := [sources]string{"q-pool 30", "quota 700", "p-pool 30"}[of]
	return fmt.Sprint(pick(g.Rand, g.newValue(of), g.newValue(of), g.newValue(of), removal, foreign, "listener"), " ", of)
}

// commands returns one step with up to most runs of subak limit at a node.
func (g *routineGenerator) commands(node string, most int) string {
	var all []string
	for range 1 + g.IntN(most) {
		all = append(all, g.newValue(g.anySource())+" "+node)
	}
	return strings.Join(all, " & ")
}

// rollOut commits an edit, and takes it to all hosts.
func (g *routineGenerator) rollOut(edit string) task {
	return g.rollOutTo(firstNodes|spareMachine, edit, pick(g.Rand, "reload", "restart"))
}

// release commits an edit of a source, and takes it to that source's hosts.
func (g *routineGenerator) release(of source, edit string) task {
	verb := pick(g.Rand, "reload", "restart", "restart")
	return g.rollOutTo(g.hosts[of], edit, verb)
}

// rollOutTo commits an edit, and takes it to the hosts in two batches.
func (g *routineGenerator) rollOutTo(hosts history.Set, edit, verb string) task {
	batch := g.someNodes(hosts)
	steps := task{fmt.Sprintf("commit-%s; %s %s", edit, verb, batch)}
	if rest := hosts &^ machinesNamed(batch); rest != 0 {
		steps = append(steps, pick(g.Rand, verb, verb, verb, "reload", "restart", "reinstall")+" "+letters(rest))
	}
	return steps
}

// changeNodes is like rollOut, but sometimes a node dies as the change begins.
func (g *routineGenerator) changeNodes(edit string) task {
	if g.IntN(4) > 0 {
		return g.rollOut(edit)
	}
	node := g.victim()
	return task{fmt.Sprintf("commit-%s; crash %s & reload abcdef", edit, node), pick(g.Rand, "start ", "forget ") + node}
}

func (g *routineGenerator) maintain() task {
	node := g.victim()
	return append(task{"stop " + node}, pick(g.Rand, nil, nil, task{"start " + node}, task{"start " + node}, task{"wait 120; start " + node})...)
}

func (g *routineGenerator) crash() task {
	node := g.victim()
	return task{pick(g.Rand, "crash ", "crash ", "stop ") + node, pick(g.Rand, "start ", "install ") + node}
}

func (g *routineGenerator) forget() task {
	node := g.victim()
	forget := append(task{"forget " + node}, g.maybe("start "+node)...)
	return append(task{"crash " + node}, g.interleave(forget, g.maybe(g.rollOut("remove "+node)...))...)
}

func (g *routineGenerator) retire() task {
	node := g.victim()
	return append(g.interleave(task{"stop " + node}, g.changeNodes("remove "+node)), "advice abcdef")
}

func (g *routineGenerator) add() task { return g.interleave(task{"install f"}, g.changeNodes("add f")) }

func (g *routineGenerator) partition() task {
	node := g.victim()
	side := node
	if g.IntN(2) == 0 {
		side += g.victim()
	}
	restart := pick(g.Rand, "stop ", "crash ") + node + " & start " + node
	during := g.interleave(g.maybe(g.commands(node, 2)), g.maybe(g.commands(g.survivor(), 2)), g.maybe(restart))
	return slices.Concat(task{"cut " + side}, during, task{"heal"})
}

// loseCutOffNode changes limits at a cut-off node, which goes down and later returns with those changes.
func (g *routineGenerator) loseCutOffNode() task {
	node, other := g.victim(), g.survivor()
	changes := g.commands(node, 5)
	if g.IntN(2) == 0 { // the same emergency limit on both sides
		changes = fmt.Sprintf("%s & limit 20 %s%s", g.commands(other, 1), node, other)
	}
	lose := task{"cut " + node + " & " + changes, "crash " + node + " & heal"}
	return slices.Concat(lose, g.maybe("forget "+node), task{g.commands(other, 2), "start " + node})
}

func (g *routineGenerator) emergency() task {
	of := g.anySource()
	value := g.newValue(of)
	afterwards := pick(g.Rand, nil, task{g.commands(g.anyNode(), 1)}, g.release(of, fmt.Sprint(value, " ", of)))
	return append(task{value + " " + g.anyNode()}, afterwards...)
}

// pin pins a limit in one routine of three, and sometimes ends that.
func (g *routineGenerator) pin() task {
	if g.IntN(3) > 0 {
		return nil
	}
	verb := "pin-" + strings.Fields(g.newValue(g.anySource()))[0]
	return append(task{verb + " 15 " + g.survivor()}, g.maybe(verb+" "+g.anyNode())...)
}

// deploy releases an edit. Sometimes it is rolled back, after or before it has reached all hosts.
func (g *routineGenerator) deploy() task {
	of := g.anySource()
	steps := g.release(of, g.edit(of))
	if g.IntN(3) == 0 {
		steps = append(steps[:1+g.IntN(len(steps))], g.release(of, fmt.Sprint("rollback ", of))...)
	}
	return steps
}

// overtakenDeploy sets an emergency limit while a deploy by restarts is under way, and goes on with the routine.
func (g *routineGenerator) overtakenDeploy() task {
	of := g.anySource()
	value := g.newValue(of)
	steps := g.rollOutTo(g.hosts[of], fmt.Sprint(value, " ", of), "restart")
	steps = slices.Insert(steps, 1, strings.Fields(value)[0]+" 10 "+g.anyNode())
	hup := "hup " + g.someNodes(g.hosts[of])
	return append(steps, pick(g.Rand, task{hup}, task{"reinstall " + g.anyNode(), hup}, g.release(of, g.edit(of)))...)
}

// staleMachine deploys an edit while a machine is down, which then returns with its old file.
func (g *routineGenerator) staleMachine() task {
	if len(g.unused) < 4 { // a majority must remain
		return g.deploy()
	}
	node := g.victim()
	return slices.Concat(task{pick(g.Rand, "stop ", "crash ") + node}, g.deploy(), task{"start " + node}, g.maybe("restart "+node))
}

// repeat gives the cluster a file that has not changed, or restarts a node without its disk.
func (g *routineGenerator) repeat() task {
	return task{pick(g.Rand, "apply "+g.anyNode(), "apply "+g.anyNode(), "hup abcdef", "reinstall "+g.anyNode())}
}

// badDeploy raises the bulk budgets and drops a key limit. A cut-off node gets that, early or late, but not its revert.
func (g *routineGenerator) badDeploy() task {
	node := g.victim()
	others := letters(firstNodes &^ machinesNamed(node))
	// After another change on either side, the same deploy makes different epochs on the two sides.
	steps := task{"cut " + node, g.commands(g.anyNode(), 1), "commit-bulk 600; commit-quota; reload " + others}
	revert := "commit-bulk 60; commit-quota 1000; reload " + others
	if g.IntN(2) == 0 {
		return append(steps, revert, "commit-bulk 600; commit-quota; reload "+node+"; commit-bulk 60; commit-quota 1000", "heal")
	}
	return append(steps, "reload "+node, revert, "heal")
}

// launch starts a program on one or two machines that ran something else.
func (g *routineGenerator) launch(program source) (steps task) {
	from := operatorsFile
	if g.hosts[from] == 0 {
		from = programP
	}
	for _, machine := range some(g.Rand, slices.Collect((g.hosts[from] & firstNodes).Each), pick(g.Rand, 1, 2, 2)) {
		g.hosts[from] &^= history.One(machine)
		g.hosts[program] |= history.One(machine)
		steps = append(steps, fmt.Sprint("become ", program, " ", history.Name(machine)))
	}
	return steps
}

// retireProgram replaces a program with the binary, and applies the file.
func (g *routineGenerator) retireProgram() task {
	return task{"become F " + g.someNodes(firstNodes&^g.hosts[operatorsFile]), "apply " + g.anyNode()}
}

func (g *routineGenerator) canary() task {
	commit := "commit-" + g.newValue(operatorsFile)
	if g.IntN(2) == 0 {
		return task{commit + "; canary-abandon " + g.anyNode() + "; commit-revert"}
	}
	return task{commit + "; canary-promote " + g.anyNode(), "reload abcdef"}
}
