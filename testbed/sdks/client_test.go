//go:build sdks

package sdks

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
)

// call describes one SDK call, as input for calls.mjs. Sizes are in tokens.
type call struct {
	URL    string `json:"url"`
	Key    string `json:"key"`
	Prompt int    `json:"prompt"`
	Output int    `json:"output"`
	Stream bool   `json:"stream"`
	AtMs   int64  `json:"atMs"`
}

// result is the outcome of one call, as the application sees it.
type result struct {
	Status, Attempts, Output int
	Kind, Message            string // class and message of the error, if any
	First                    string // the status or the error of the first attempt
	TookMs                   int64
}

// traffic describes a series of calls by one team. Every second call is streamed.
type traffic struct {
	team           string
	nodes          []int // used round-robin
	count          int
	prompt, output int
	from, every    time.Duration
}

var allNodes = []int{0, 1, 2}

// outcome sums up the results of some traffic.
type outcome struct {
	calls, failed, retried int
	slowest                time.Duration
	failure                result // the last failed call
	retriedFor             map[string]int
}

// fewRetried reports whether a stall of the machine could explain the retries: one, or one call in twenty.
func (o outcome) fewRetried() bool { return o.retried <= max(1, o.calls/20) }

func (o outcome) String() string {
	text := fmt.Sprintf("%d of %d calls failed, %d were retried, the slowest took %v", o.failed, o.calls, o.retried, o.slowest)
	if o.retried > 0 {
		text += fmt.Sprintf("; first attempts ended with %v", o.retriedFor)
	}
	if o.failed > 0 {
		text += fmt.Sprintf(" (%s: %s)", o.failure.Kind, o.failure.Message)
	}
	return text
}

// run sends all the traffic concurrently. Each series runs in its own process, as the teams'
// applications would.
func (g *gateway) run(all ...traffic) []outcome {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), patience)
	defer cancel()
	commands, out := make([]*exec.Cmd, len(all)), make([]bytes.Buffer, 2*len(all))
	for i, tr := range all {
		commands[i] = exec.CommandContext(ctx, "node", "calls.mjs", g.plan(i, tr))
		commands[i].Env = rig.CleanEnv()
		commands[i].Stdout = &out[2*i]
		commands[i].Stderr = &out[2*i+1]
		if err := commands[i].Start(); err != nil {
			g.t.Fatalf("%v; make suite NAME=sdks installs what is needed", err)
		}
	}
	outcomes := make([]outcome, len(all))
	for i, tr := range all {
		var results []result
		outcomes[i].retriedFor = map[string]int{}
		if err := commands[i].Wait(); err != nil || json.Unmarshal(out[2*i].Bytes(), &results) != nil || len(results) != tr.count {
			g.t.Fatalf("calls.mjs: %v\n%s%s", err, &out[2*i], &out[2*i+1])
		}
		for _, r := range results {
			outcomes[i].add(r)
			if r.Status == http.StatusOK && r.Output != tr.output {
				g.t.Errorf("an answer has %d of %d tokens", r.Output, tr.output)
			}
		}
	}
	return outcomes
}

func (o *outcome) add(r result) {
	o.calls, o.slowest = o.calls+1, max(o.slowest, time.Duration(r.TookMs)*time.Millisecond)
	if r.Attempts > 1 {
		o.retried++
		o.retriedFor[r.First]++
	}
	if r.Status != http.StatusOK {
		o.failed, o.failure = o.failed+1, r
	}
}

func (g *gateway) plan(number int, tr traffic) (path string) {
	calls := make([]call, tr.count)
	for i := range calls {
		at := tr.from + time.Duration(i)*tr.every
		calls[i] = call{g.listeners[tr.nodes[i%len(tr.nodes)]], g.keys[tr.team], tr.prompt, tr.output, i%2 == 1, at.Milliseconds()}
	}
	text, _ := json.Marshal(map[string]any{"provider": g.sdk, "calls": calls})
	return g.write(fmt.Sprintf("plan%d.json", number), string(text))
}

// one makes one small call for a team at the given node.
func (g *gateway) one(team string, node int) outcome {
	g.t.Helper()
	return g.run(traffic{team: team, nodes: []int{node}, count: 1, prompt: 900, output: 100})[0]
}
