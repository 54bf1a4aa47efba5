//go:build slow

package manual

import (
	"net/http"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/fleet"
)

const onCallConfig = `
nodes: [{name: ams}, {name: fra}, {name: sin}]
budgets: [{name: api, limit: 40/s, takeover: 50%}]
key_limits: [{name: per-key, per: {header: X-Key}, limit: 3/month}]
listeners: [{name: web, listen: "$LISTENER", check: {enabled: true, path: /check}, default: {budget: api}}]
`

// onCall is an engineer who types the commands of the page at the node ams.
type onCall struct {
	*fleet.Fleet
	t        *testing.T
	ams, fra *fleet.Node
	untried  []string
}

var indentedCommand = regexp.MustCompile(`(?m)^    (subak [^#\n]*[^#\s])`)

func TestTheCommandsOnCallDoWhatThePageSays(t *testing.T) {
	t.Parallel()
	o := &onCall{Fleet: fleet.New(t, onCallConfig), t: t}
	for _, found := range indentedCommand.FindAllStringSubmatch(read(t, docs+"operate/on-call.md"), -1) {
		o.untried = append(o.untried, found[1])
	}
	if o.untried[0] != "subak change" {
		t.Errorf("the page begins with %s", o.untried[0])
	}
	nodes := o.Start(fleet.Options{Disk: true, Flags: []string{"--bootstrap"}}, "ams", "fra", "sin")
	o.AwaitShared(nodes...)
	o.ams, o.fra = nodes[0], nodes[1]

	o.undoMistypedLimit()
	o.undoOtherChange()
	o.expect("subak status", "Nothing is refused")
	o.expect("subak members", "sin")
	o.expect("subak explain api", "demand")
	o.pin()
	o.helpAndBlock()
	nodes[2].Stop(time.Minute)
	o.expect("subak forget sin", "node sin: removed")
	o.Await("fra has half of the limit", func() bool { return o.fra.Status().Budgets[0].Base == 40 })
	if len(o.untried) > 0 {
		t.Errorf("no test runs %q", o.untried)
	}
}

func (o *onCall) undoMistypedLimit() {
	o.reload("40/s", "40/min")
	o.Await("the mistake is in force", func() bool { return o.fra.Status().Budgets[0].Limit < 1 })
	// The file that has the mistake undoes nothing, and the command says what does.
	o.expect("subak apply -f "+o.ams.File+" --revert", "undo: subak limit api 40/s --pin")
	undo := regexp.MustCompile(`undo: (.*)`).FindStringSubmatch(o.expect("subak change", "limit 40/s -> 40/min"))
	o.expect(undo[1], "in force")
	o.awaitLimit(40)
	o.expect("subak apply -f PREVIOUS_FILE --revert", "stays pinned at 40/s")
	o.expect("subak limit api --unpin", "in force")
	o.awaitLimit(40)
	o.reload("40/s", "40/s")
	o.Await("the file is corrected", func() bool { return len(o.ams.Status().FileDiffers) == 0 })
}

func (o *onCall) pin() {
	o.expect("subak limit api 10/s --pin", "in force")
	o.awaitLimit(10)
	o.reload("40/s", "80/s")
	o.Await("the deploy has arrived", func() bool { return o.fra.Status().Pins[0].Deployed == "80/s" })
	o.awaitLimit(10)
	o.expect("subak status", "(80/s is deployed); to end that: subak limit api --unpin")
	o.expect("subak limit api --unpin", "in force")
	o.awaitLimit(80)
}

func (o *onCall) undoOtherChange() {
	o.reload("40/s", "40/s, burst: 5s")
	o.Await("the change is in force", func() bool { return o.fra.Status().Budgets[0].BurstSeconds == 5 && o.ams.Status().Change == "" })
	o.expect("subak change", "undo: subak apply -f PREVIOUS_FILE --revert")
	o.expect("subak apply -f PREVIOUS_FILE --revert", "burst 5s -> 1s")
	o.Await("the change is undone", func() bool { return o.fra.Status().Budgets[0].BurstSeconds == 1 && o.ams.Status().Change == "" })
}

func (o *onCall) helpAndBlock() {
	await := func(what string, admitted bool) {
		o.Await(what, func() bool {
			status := o.fra.Check(http.Header{"X-Key": {"k"}})
			return status != 0 && (status/100 == 2) == admitted
		})
	}
	await("the key has used its amount", false)
	o.expect("subak top", "key limit per-key")
	o.expect("subak key set per-key - 200k/month --keep", "200000/month")
	await("the key has more", true)
	o.expect("subak key block per-key - --for 24h", "blocked")
	await("the key is blocked", false)
	o.expect("subak key unset per-key -", "3/month")
	o.expect("subak limit per-key 200k/month --pin", "in force")
	await("every key has more", true)
}

func (o *onCall) reload(before, after string) {
	o.ams.Configure(strings.Replace(onCallConfig, before, after, 1))
	if err := o.ams.Process().Signal(syscall.SIGHUP); err != nil {
		o.t.Fatal(err)
	}
}

func (o *onCall) awaitLimit(limit float64) {
	o.t.Helper()
	o.Await("fra has the limit", func() bool { return o.fra.Status().Budgets[0].Limit == limit && o.ams.Status().Change == "" })
}

// expect runs a command with the key k on its standard input, and returns its output.
func (o *onCall) expect(command, want string) string {
	o.t.Helper()
	o.untried = slices.DeleteFunc(o.untried, func(other string) bool { return other == command })
	previous := o.File(strings.ReplaceAll(onCallConfig, "$LISTENER", o.ams.Listener))
	cmd := exec.CommandContext(o.t.Context(), "/bin/sh", "-c", strings.ReplaceAll(command, "PREVIOUS_FILE", previous))
	cmd.Env = append(rig.CleanEnv(), "SUBAK_ADMIN="+o.ams.AdminAddress, "PATH="+filepath.Dir(rig.Subak()))
	cmd.Stdin = strings.NewReader("k\n")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), want) {
		o.t.Fatalf("$ %s\ndoes not print %q (%v):\n%s", command, want, err, out)
	}
	return string(out)
}
