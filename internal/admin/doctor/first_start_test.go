package doctor

import (
	"fmt"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestBeforeTheFirstStartNoPeerIsUpAndNothingFails(t *testing.T) {
	cfg := parsed(t, fmt.Sprintf(`listen: 127.0.0.63:0, seeds: ["127.0.0.64:1"], keys: [%q], profile: local`, testKey), nobody, t.TempDir())
	checks := Examine(t.Context(), cfg, Options{})
	if got := fmt.Sprint(verdicts(checks, false)); got != "[warn address warn seed 127.0.0.64:1 warn peers]" {
		t.Errorf("got %s", got)
	}
	says(t, checks, "peers", "no peer is up yet")
}

func TestASeedWithAnotherKeyFailsBeforeTheFirstStartToo(t *testing.T) {
	const otherKey = "YWJjZGVmZ2hpamtsbW5vcHFyc3R1dnd4eXoxMjM0NTY="
	seed := peers(t)[0]
	cfg := parsed(t, fmt.Sprintf("listen: 127.0.0.63:0, seeds: [%q], keys: [%q], profile: local", seed, otherKey), nobody, t.TempDir())
	if got := fmt.Sprint(verdicts(Examine(t.Context(), cfg, Options{}), false)); got != "[warn address FAIL seed "+seed+" warn peers]" {
		t.Errorf("got %s", got)
	}
}

func TestANodeThatGetsNoRequestIsNoticed(t *testing.T) {
	for admitted, want := range [][]string{{"no request", "1m30s", "sites-enabled/default"}, {"requests arrive"}} {
		x := &examination{cfg: parsed(t, `seeds: ["127.0.0.1:1"]`, nobody, "")}
		x.checkNode(&api.Status{Ready: true, Uptime: 90, Budgets: []api.Budget{{Classes: []api.Class{{}, {Admitted: uint64(admitted)}}}}})
		says(t, x.checks, "traffic", want...)
	}
}

func TestCallsToARateLimitFrontendCountAsTraffic(t *testing.T) {
	x := &examination{cfg: parsed(t, `seeds: ["127.0.0.1:1"]`, nobody, "")}
	x.checkNode(&api.Status{Ready: true, Uptime: 90, RateLimitCalls: 7})
	says(t, x.checks, "traffic", "requests arrive", "7 calls")
}
