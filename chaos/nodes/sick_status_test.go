package nodes

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

func (r *sickRun) overviewAt(machine int) (o api.Overview) {
	_, err := (&operator{cluster: r.virtual}).call(machine, "/v1/overview", nil, &o)
	r.check(err)
	return o
}

func (r *sickRun) unstableAt(machine int) (names []string) {
	for _, a := range r.processes[machine].node.Status().Alarms {
		if a.Kind == api.AlarmUnstable {
			names = append(names, a.Peer)
		}
	}
	return names
}

func TestANodeThatKeepsBeingLostIsNamedAndNoKeyIsBlamed(t *testing.T) {
	const ms = time.Millisecond
	for _, p := range []sickPlan{
		{job: initJobNamed("edge-check"), sickness: isCutOff, badFor: 4000 * ms, wellFor: 4000 * ms},
		{job: initJobNamed("edge-check"), sickness: isCutOff, badFor: 1000 * ms, wellFor: 1000 * ms},
		{job: initJobNamed("edge-check"), sickness: pauses, badFor: 700 * ms, wellFor: 50 * ms},
		{job: initJobNamed("per-key"), sickness: losesPackets, badFor: forever, loss: 0.85},
		{job: initJobNamed("per-key"), sickness: delaysPackets, badFor: forever, delay: 400 * ms},
		{job: initJobNamed("limit"), sickness: isCutOff, badFor: 5000 * ms, wellFor: 4000 * ms},
	} {
		p.nodes, p.sick, p.operation, p.busySick = 4, 3, noOperation, true
		t.Run(fmt.Sprint(p.job.name, " ", p.sickness), func(t *testing.T) {
			runSick(t, p, false, func(r *sickRun) {
				at, sick := time.Since(r.faultAt), history.Name(r.sick)
				o := r.overviewAt(0)
				for _, refusal := range o.Refusals {
					if strings.Contains(refusal.Why, "over") {
						r.t.Errorf("after %v, the overview says %q", at, refusal.Why)
					}
				}
				if at < 15*time.Second {
					return
				}
				named := strings.HasPrefix(o.Headline, `Alarm "unstable" at `+sick) && strings.HasPrefix(o.Problems[0].Words, sick+" keeps being lost")
				if alarms := r.unstableAt(0); !named || !slices.Equal(alarms, []string{sick}) {
					r.t.Errorf("after %v, the alarms name %q, and the overview has %+v", at, alarms, o.Problems)
				}
				if r.processes[0].node.Status().Members[r.sick].Note == "" {
					r.t.Errorf("after %v, the list of members has no note on %s", at, sick)
				}
				if alarms := r.unstableAt(r.sick); r.sickness == isCutOff && !slices.Equal(alarms, []string{""}) {
					r.t.Errorf("after %v, the sick node blames %q", at, alarms)
				}
			})
		})
	}
}

func TestOneOutageIsNoInstability(t *testing.T) {
	for _, how := range []sickness{isCutOff, pauses, crashes} {
		p := sickPlan{job: initJobNamed("per-client"), nodes: 3, sick: 2, sickness: how, badFor: 8 * time.Second, wellFor: forever, operation: noOperation}
		runSick(t, p, false, func(r *sickRun) {
			if alarms := r.unstableAt(0); alarms != nil {
				r.t.Errorf("%v after a node %s once, the alarms name %q", time.Since(r.faultAt), how, alarms)
			}
		})
	}
}
