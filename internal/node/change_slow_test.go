//go:build slow

package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

func TestATrialEndsAutomaticallyOrManuallyAndReportsItsResult(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := cluster(t)
		a, b, c := nodes[0], nodes[1], nodes[2]
		awaitLimitEverywhere(t, nodes, 3000)
		try := func(limit int, seconds float64) string {
			t.Helper()
			trial := a.change(api.ChangeRequest{Name: "f.yaml", File: budgetFile(limit, 60), Canary: "b", CanarySeconds: seconds})
			if trial.State != api.ChangeCanary || trial.Canary != "b" {
				t.Errorf("a trial begins as %+v", trial)
			}
			return trial.Epoch
		}
		onTrial := func(epoch string) {
			t.Helper()
			eventually(t, "c knows of the trial, and b alone has adopted it", func() bool {
				p := c.progress("")
				return p.Epoch == epoch && p.Canary == "b" && p.Nodes[1].Acked && strings.Contains(c.status().Change, "on trial at b")
			})
		}

		trial := try(1500, 0.1)
		if end := a.awaitChange(trial, api.ChangeInForce); end.Epoch == trial {
			t.Error("the trial is in force, not the epoch that promoted it")
		}
		awaitLimitEverywhere(t, nodes, 1500)

		trial = try(1000, 3600)
		onTrial(trial)
		if p := c.progress(""); !strings.Contains(p.Reason, "subak change promote") {
			t.Errorf("a node that does not end the trial says %q", p.Reason)
		}
		in := c.status().Epoch
		if p := c.progress(fmt.Sprintf("%d-%s", in.Version, in.Hash)); p.State != api.ChangeInForce || !strings.Contains(p.Reason, "on trial at b") {
			t.Errorf("the epoch in force beside a trial: %+v", p)
		}
		if _, err := c.client().Abandon(context.Background()); err != nil {
			t.Fatal(err)
		}
		a.awaitChange(trial, api.ChangeAbandoned)
		awaitLimitEverywhere(t, nodes, 1500)

		trial = try(900, 3600)
		onTrial(trial)
		if _, err := c.client().Promote(context.Background()); err != nil {
			t.Fatal(err)
		}
		a.awaitChange(trial, api.ChangeInForce)
		awaitLimitEverywhere(t, nodes, 900)
		_, err := c.client().Promote(context.Background())
		if no, ok := errors.AsType[*api.Refused](err); !ok || no.Status != http.StatusConflict {
			t.Errorf("promoted once more: %v", err)
		}

		trial = try(800, 3600)
		onTrial(trial)
		b.end()
		if end := a.awaitChange(trial, api.ChangeAbandoned); !strings.Contains(end.Reason, "restored the previous") {
			t.Errorf("a canary that died: %q", end.Reason)
		}
		if !strings.Contains(a.logged.String(), "the change is rolled back") {
			t.Error("the log does not say that the change was taken back")
		}

		// Node b is dead. A configuration change reports that it is waiting for b, and proceeds once
		// the operator removes b with `subak forget`.
		cut := a.change(api.ChangeRequest{Name: "f.yaml", File: budgetFile(600, 60), Replace: true})
		eventually(t, "it waits for b alone", func() bool {
			p := c.progress("")
			return p.Epoch == cut.Epoch && p.State == api.ChangeSpreading && p.Reason == "waits for b" && strings.Contains(p.Nodes[1].Waits, "silent for") &&
				strings.Contains(c.status().Change, "waits for b")
		})
		c.expectRefused(t, api.ChangeRequest{Name: "f.yaml", File: budgetFile(700, 60), Canary: "c"}, 409, "under way", "waits for b", "subak forget")
		dead := c.change(api.ChangeRequest{Forget: []string{"b"}})
		c.awaitChange(dead.Epoch, api.ChangeInForce)
		awaitLimitEverywhere(t, []*testNode{a, c}, 600)
		if s := a.status(); s.Budgets[0].Share != 300 {
			t.Errorf("a enforces %v, want half of 600", s.Budgets[0].Share)
		}
	})
}
