package cli

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/subak-io/subak/internal/base/memnet"
	"github.com/subak-io/subak/internal/sim/rig"
)

const staffedNode = `cluster: {name: staffed, state: %[1]s, data_dir: %[2]q}
gossip: {listen: "127.0.0.1:700%[3]d", seeds: ["127.0.0.1:7000", "127.0.0.1:7001", "127.0.0.1:7002"], keys: [%[4]q], profile: local, tick: 100ms, term: 1s}
node: {name: n%[3]d}
admin: {listen: "127.0.0.1:900%[3]d"}
nodes: [{name: n0}, {name: n1}, {name: n2}]
key_limits:
  - {name: per-key, per: {header: X-Key}, limit: 3/hour}
  - {name: by-address, per: {client: true}, limit: 2/hour, shadow: true}
listeners: [{name: edge, listen: "127.0.0.1:800%[3]d", check: {enabled: true}}]
`

// pipe is like run, but supplies standard input.
func (p *process) pipe(input string, args ...string) string {
	var out bytes.Buffer
	code := (&program{piped: strings.NewReader(input), out: &out, err: &out}).main(p.t.Context(), append(args, "--admin", p.admin, "--timeout", "20s"))
	return fmt.Sprintf("exit %d\n%s", code, &out)
}

func TestKeyCommandsWorkAtAnyOfThreeNodes(t *testing.T) {
	synctest.Test(t, keyAdminScenario)
}

func keyAdminScenario(t *testing.T) {
	const key = "sk-secret"
	time.Sleep(time.Until(time.Date(2026, time.January, 15, 12, 0, 0, 0, time.UTC)))
	t.Cleanup(func() { time.Sleep(2 * time.Minute) }) // memberlist's last goroutines end only with their timeouts
	network, booted, gossipKey := memnet.New(1), time.Now().Add(-time.Hour), rig.NewKey()
	network.SetLinks(func(string, string) memnet.Link { return memnet.Link{Delay: time.Millisecond} })
	dirs, nodes, seen := []string{t.TempDir(), t.TempDir(), t.TempDir()}, make([]*virtualNode, 3), ""
	startAll := func(state string) {
		for i, dir := range dirs {
			nodes[i] = startVirtualNode(t, network, booted, fmt.Sprintf(staffedNode, state, dir, i, gossipKey))
		}
		for _, n := range nodes {
			n.await(func() string { return n.pipe("", "status") }, `ready +yes`)
		}
	}
	killAll := func() {
		for i, n := range nodes {
			seen += n.log()
			dirs[i] = n.kill()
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
	expectAdmitted := func(want int) {
		t.Helper()
		got := 0
		for i := range 6 {
			if nodes[i%3].call(key) {
				got++
			}
		}
		if got != want {
			t.Fatalf("%d of 6 were admitted, want %d", got, want)
		}
	}
	startAll("new")
	awaitOutput(0, "key show per-key -", `exit 0.*3/hour, the default\nleft +3 of 3/hour\nused +0 of 3/hour\n$`)
	everywhere("3/hour, the default")
	expectAdmitted(3)
	awaitOutput(1, "key show per-key -", `exit 0.*0 of 3/hour, renews in (59m|1h)`)
	awaitOutput(1, "status", `exit 0.*per-key +3/hour +\d +\d +3 +3\n`)
	fingerprint := awaitOutput(2, "top", `exit 0.*would have refused.* 127\.0\.0\.1\n.*refused 3 requests.* 3 +3 +default +(fp:\w{16})\n.*at 3 nodes`)[1]
	awaitOutput(0, "key set per-key "+fingerprint+" 5/hour --note ticket-1", `exit 0\nset: in force at 3 nodes\n.*key +`+fingerprint+`.*by an override`)
	expectAdmitted(2)
	awaitOutput(1, "key reset per-key -", `exit 0\nreset: in force at 3 nodes\n.*5 of 5/hour`)
	// Accept any number of confirming nodes, since a node may confirm late. Retrying until all
	// confirm would not work, because only the first attempt prints that the earlier override ends.
	awaitOutput(2, "key block per-key - --for 1d", `exit 0\nblocked: in force at \d nodes?\nthis ends its earlier override \(5/hour\).*until`)
	everywhere("blocked, by an override")
	expectAdmitted(0)

	killAll()
	nodes[0].must(os.RemoveAll(dirs[1]))
	startAll("existing")
	awaitOutput(1, "key list", `exit 0.*`+fingerprint+` +- +reset.*`+fingerprint+` +- +blocked.*2 overrides`)
	everywhere("blocked, by an override")
	expectAdmitted(0)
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

	killAll()
	saved, _ := os.ReadFile(filepath.Join(dirs[1], "overrides.log"))
	if seen += string(saved); strings.Contains(seen, key) || !strings.Contains(seen, "action=block") || len(saved) == 0 {
		t.Errorf("the key is shown, or a change is not logged or saved:\n%s", seen)
	}
}
