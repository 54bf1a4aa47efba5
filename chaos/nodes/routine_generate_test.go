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
	unused []int // the machines that no task has taken down or cut off yet
	quota  int   // the latest value of the key limit
}

// task is a list of steps in the text form of a [script].
type task []string

func generateScript(seed uint64) string {
	g := &routineGenerator{Rand: rand.New(rand.NewPCG(seed, 0x726f7574)), quota: firstRevision().limits[keyQuota]}
	g.unused = g.Perm(firstNodes.Len())
	header := pick(g.Rand, "111111", "322212", "152134", "auto") + " " + pick(g.Rand, "0%", "0%", "0%", "0%", "none", "100%")

	var tasks []task
	cut := pick(g.Rand, g.partition, g.loseCutOffNode, g.loseCutOffNode) // the network has only two sides
	ofNodes := []func() task{g.maintain, g.crash, g.forget, g.retire, g.add, cut}
	for _, draw := range some(g.Rand, ofNodes, pick(g.Rand, 1, 2, 2)) {
		tasks = append(tasks, draw())
	}
	for len(tasks) < 3 {
		tasks = append(tasks, pick(g.Rand, g.emergency, g.deploy, g.deploy, g.canary)())
	}
	tasks = append(tasks, g.maybe("advice abcdef"))
	return header + ": " + strings.Join(g.interleave(tasks...), "; ")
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

// newValue returns "limit N" or "quota N". The budget has few values, so that they recur.
func (g *routineGenerator) newValue() string {
	if g.IntN(2) == 0 {
		return fmt.Sprint("limit ", pick(g.Rand, 20, 30, 50, 80, 100))
	}
	g.quota += pick(g.Rand, -30, 100)
	return fmt.Sprint("quota ", g.quota)
}

// commands returns one step with up to most runs of subak limit at a node.
func (g *routineGenerator) commands(node string, most int) string {
	var all []string
	for range 1 + g.IntN(most) {
		all = append(all, g.newValue()+" "+node)
	}
	return strings.Join(all, " & ")
}

// rollOut commits an edit, and takes it to the hosts in two batches.
func (g *routineGenerator) rollOut(edit string) task {
	verb := pick(g.Rand, "reload ", "reload ", "reload ", "restart ")
	batch := history.Set(1 + g.IntN(int(firstNodes)))
	return task{"commit-" + edit + "; " + verb + letters(batch), verb + letters((firstNodes|spareMachine)&^batch)}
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
	value := g.newValue()
	afterwards := pick(g.Rand, nil, task{g.commands(g.anyNode(), 1)}, g.rollOut(value))
	return append(task{value + " " + g.anyNode()}, afterwards...)
}

func (g *routineGenerator) deploy() task {
	steps := g.rollOut(pick(g.Rand, g.newValue(), g.newValue(), "listener"))
	if g.IntN(4) == 0 {
		steps = append(steps, g.rollOut("revert")...)
	}
	return steps
}

func (g *routineGenerator) canary() task {
	commit := "commit-" + g.newValue()
	if g.IntN(2) == 0 {
		return task{commit + "; canary-abandon " + g.anyNode() + "; commit-revert"}
	}
	return task{commit + "; canary-promote " + g.anyNode(), "reload abcdef"}
}
