package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/subak-io/subak/internal/api"
)

type alarmDescs struct{ alarm, clockLow, clockHigh, clockWrong *prometheus.Desc }

func newAlarmDescs() alarmDescs {
	return alarmDescs{
		alarm:      desc("node_alarm", "1 while an alarm of this kind is active. subak status shows the details.", "kind"),
		clockLow:   desc("clock_rate_low_ppm", "Lower bound on how much faster a peer's clock runs than this node's, in parts per million.", "peer"),
		clockHigh:  desc("clock_rate_high_ppm", "Upper bound on how much faster a peer's clock runs than this node's, in parts per million.", "peer"),
		clockWrong: desc("clock_beyond_eps", "1 while a peer's clock drifts by more than protocol.eps, which stops loans with that peer.", "peer"),
	}
}

func (d *alarmDescs) collect(gauge emit, s *api.Status) {
	stands := map[api.AlarmKind]bool{}
	for _, a := range s.Alarms {
		stands[a.Kind] = true
	}
	for _, k := range []api.AlarmKind{
		api.AlarmSplit, api.AlarmRegrouped, api.AlarmWitness,
		api.AlarmTwin, api.AlarmClock, api.AlarmDisk, api.AlarmMemory, api.AlarmDescriptors, api.AlarmAllowance, api.AlarmUsage, api.AlarmLoss, api.AlarmReport,
	} {
		gauge(d.alarm, bit(stands[k]), string(k))
	}
	if len(s.Steering) > 0 {
		for _, k := range []api.AlarmKind{api.AlarmBackend, api.AlarmCapacity, api.AlarmWeights} {
			gauge(d.alarm, bit(stands[k]), string(k))
		}
	}
	for _, m := range s.Members {
		if m.Listed && m.Clock != nil {
			gauge(d.clockLow, float64(m.Clock.LowPPM), m.Name)
			gauge(d.clockHigh, float64(m.Clock.HighPPM), m.Name)
			gauge(d.clockWrong, bit(m.Clock.Verdict != "within"), m.Name)
		}
	}
}
