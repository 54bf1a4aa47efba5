package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const staffedNode = `cluster: {name: staffed, data_dir: %q}
gossip: {listen: %q, seeds: ["%s"]}
node: {key_wait: 1s} # on a busy machine, loopback may seem far
nodes: [{name: n0}, {name: n1}, {name: n2}]
key_limits:
  - {name: per-key, per: {header: X-Key}, limit: 3/hour}
  - {name: by-address, per: {client: true}, limit: 2/hour, shadow: true}
listeners: [{name: edge, listen: "127.0.0.1:0", check: {enabled: true}}]
`

// pipe is like run, but supplies standard input.
func (p *process) pipe(input string, args ...string) string {
	var out bytes.Buffer
	code := (&program{piped: strings.NewReader(input), out: &out, err: &out}).main(p.t.Context(), append(args, "--admin", p.admin, "--timeout", "20s"))
	return fmt.Sprintf("exit %d\n%s", code, &out)
}

func TestKeyCommandsWorkAtAnyOfThreeProcesses(t *testing.T) {
	t.Parallel()
	for range 4 {
		if keyAdminScenario(t) {
			return
		}
	}
	t.Error("no try had the right counts")
}

// keyAdminScenario runs the key commands against three nodes. It returns false if the run is
// inconclusive, because a count was wrong after a process had stalled. On a busy machine, such a
// stall can make two nodes count the same key separately.
func keyAdminScenario(t *testing.T) (undisturbed bool) {
	const key = "sk-secret"
	ports, err := rig.FreePorts("127.0.0.1", 3)
	if err != nil {
		t.Fatal(err)
	}
	dir, nodes, seen := t.TempDir(), make([]*process, 3), ""
	pauses := fleet.WatchPauses(t)
	start := func(flags string, which ...int) {
		var all sync.WaitGroup
		for _, i := range which {
			text := fmt.Sprintf(staffedNode, fmt.Sprint(dir, "/", i), ports[i], strings.Join(ports, `","`))
			all.Go(func() { nodes[i] = launch(t, text, append(strings.Fields(flags), "--node", fmt.Sprint("n", i))...) })
		}
		all.Wait()
		if t.Failed() {
			t.FailNow()
		}
		for _, i := range which {
			pauses.Watch(nodes[i].admin, nil)
		}
	}
	kill := func(which ...int) {
		for _, i := range which {
			seen += nodes[i].log()
			nodes[i].must(nodes[i].cmd.Process.Kill())
			_ = nodes[i].cmd.Wait()
		}
	}
	// awaitOutput repeats a command until its output matches the pattern.
	awaitOutput := func(i int, command, pattern string) []string {
		t.Helper()
		found := nodes[i].await(func() string { return nodes[i].pipe("\ufeff"+key+"\r\n", strings.Fields(command)...) }, "^(?:"+pattern+").*")
		seen += found[0]
		return found
	}
	// everywhere waits until all nodes reach each other, compute the same fingerprint for the key,
	// and report the given limit for it.
	everywhere := func(limit string) {
		t.Helper()
		for _, n := range nodes {
			n.await(n.metrics, `\nbudget_key_live_members 3\n`)
		}
		show := func() (all string) {
			for _, n := range nodes {
				all += n.pipe(key, "key", "show", "per-key", "-")
			}
			prints := regexp.MustCompile(`fp:\w{16}`).FindAllString(all, -1)
			return fmt.Sprintf("%d fingerprints\n%s", len(slices.Compact(prints)), all)
		}
		nodes[0].await(show, `^1 fingerprints\n(exit 0\nkey [^\n]*\nlimit +`+limit+`\n.*){3}`)
	}
	admitted := func(want int) bool {
		t.Helper()
		got := 0
		for i := range 6 {
			if nodes[i%3].call(key) {
				got++
			}
		}
		if got != want {
			t.Logf("%d of 6 were admitted, want %d", got, want)
			nodes[0].await(func() string { return fmt.Sprint("paused: ", pauses.Since(time.Time{})) }, "paused: true")
			kill(0, 1, 2)
		}
		return got == want
	}
	start("--bootstrap", 0, 1, 2)
	awaitOutput(0, "key show per-key -", `exit 0.*3/hour, the default\nleft +3 of 3/hour\nused +0 of 3/hour\n$`)
	everywhere("3/hour, the default")
	if !admitted(3) {
		return false
	}
	awaitOutput(1, "key show per-key -", `exit 0.*0 of 3/hour, renews in (59m|1h)`)
	awaitOutput(1, "status", `exit 0.*per-key +3/hour +\d +\d +3 +3\n`)
	fingerprint := awaitOutput(2, "top", `exit 0.*would have refused.* 127\.0\.0\.1\n.*refused 3 requests.* 3 +3 +- +(fp:\w{16})\n.*at 3 nodes`)[1]
	awaitOutput(0, "key set per-key "+fingerprint+" 5/hour --note ticket-1", `exit 0\nset: in force at 3 nodes\n.*key +`+fingerprint+`.*by an override`)
	if !admitted(2) {
		return false
	}
	awaitOutput(1, "key reset per-key -", `exit 0\nreset: in force at 3 nodes\n.*5 of 5/hour`)
	// Accept any number of confirming nodes, since a node may confirm late. Retrying until all
	// confirm would not work, because only the first attempt prints that the earlier override ends.
	awaitOutput(2, "key block per-key - --for 1d", `exit 0\nblocked: in force at \d nodes?\nthis ends its earlier override \(5/hour\).*until`)
	everywhere("blocked, by an override")
	if !admitted(0) {
		return false
	}

	kill(0, 1, 2)
	nodes[0].must(os.RemoveAll(dir + "/1"))
	start("", 0, 1, 2)
	awaitOutput(1, "key list", `exit 0.*`+fingerprint+` +- +reset.*`+fingerprint+` +- +blocked.*2 overrides`)
	everywhere("blocked, by an override")
	if !admitted(0) {
		return false
	}
	awaitOutput(1, "key unset per-key -", `exit 0.*the default`)
	awaitOutput(0, "key show per-key "+fingerprint, `exit 0.*3 of 3/hour`)
	awaitOutput(0, "top per-key --json", `exit 0.*"limits": \[\s*{\s*"name": "per-key"`)
	for command, want := range map[string]string{
		"key show nope -": "exit 5.*by-address, per-key", "key list nope": "exit 5", "top nope": "exit 5", "key set per-key - 5": "exit 5.*fix", "key set per-key -": "exit 2",
		"key block per-key - 5/min": "exit 2", "key block per-key - --for 0s": "exit 2", "key block by-address " + fingerprint: "exit 5.*another key limit",
	} {
		awaitOutput(0, command, want)
	}
	for _, input := range []string{"", " \n", "a\nb\n", "\xff\xfea\x00", strings.Repeat("k", maxKeyBytes+1)} {
		nodes[0].await(func() string { return nodes[0].pipe(input, "key", "block", "per-key", "-") }, "^exit 2")
	}
	nodes[0].await(func() string { return nodes[0].pipe(strings.Repeat("<", 60_000), "key", "block", "per-key", "-") }, "^exit 0")

	kill(0, 1, 2)
	saved, _ := os.ReadFile(filepath.Join(dir, "1", "overrides.log"))
	if seen += string(saved); strings.Contains(seen, key) || !strings.Contains(seen, "action=block") || len(saved) == 0 {
		t.Errorf("the key is shown, or a change is not logged or saved:\n%s", seen)
	}
	return true
}
