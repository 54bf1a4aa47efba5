package nodes

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/subak-io/subak/chaos/nodes/history"
	"github.com/subak-io/subak/internal/model/api"
)

// This file has the operator's readings of alarms, exports and bills.

// closeMax is how long after the cluster has settled a loss may stay open although its data is back.
const closeMax = 15 * time.Second

// lookForAlarms records the nodes' lists of losses. It records and returns the nodes whose status
// shows an alarm of kind "loss".
func (o *operator) lookForAlarms(nodes history.Set) history.Set {
	alarmed, _ := o.readLosses(nodes)
	return alarmed
}

// readLosses is lookForAlarms, and also returns the losses that raise the alarms.
func (o *operator) readLosses(nodes history.Set) (alarmed history.Set, open []history.Loss) {
	for machine := range nodes.Each {
		var list api.Losses
		if _, err := o.call(machine, api.LossesPath, nil, &list); err != nil || len(list.Losses) == 0 {
			continue // a failed request counts as no alarm
		}
		if o.raises(machine, api.AlarmLoss) {
			alarmed |= history.One(machine)
		}
		for _, l := range list.Losses {
			loss := history.Loss{Seen: time.Now(), Node: machine, ID: l.ID, Kind: l.Kind, Covers: history.Span{Sent: l.From, Done: l.To}, Cause: l.Cause}
			o.log.add(func(h *history.History) { h.Losses = append(h.Losses, loss) })
			if l.State == api.LossOpen && alarmed.Has(machine) {
				open = append(open, loss)
			}
		}
	}
	if alarmed != 0 {
		o.log.event(history.LossAlarm, alarmed, "")
	}
	return alarmed, open
}

// awaitNoFalseAlarm waits up to closeMax for the losses that no fault explains to close. It records
// the losses that are then open as lasting.
func (o *operator) awaitNoFalseAlarm() {
	for deadline := time.Now().Add(closeMax); ; time.Sleep(closeMax / 5) {
		_, open := o.readLosses(o.members())
		h := o.log.result()
		if time.Now().Before(deadline) && slices.ContainsFunc(open, func(l history.Loss) bool { return !h.Explains(l) }) {
			continue
		}
		for _, l := range open {
			l.Lasting = true
			o.log.add(func(h *history.History) { h.Losses = append(h.Losses, l) })
		}
		return
	}
}

// expectClockAlarm records it if a member's clock is wrong, and no node raises the alarm within closeMax.
func (o *operator) expectClockAlarm() {
	if o.setup.Skew == 0 || !o.members().Has(history.SkewedMachine) {
		return
	}
	for deadline := time.Now().Add(closeMax); time.Now().Before(deadline); time.Sleep(closeMax / 5) {
		for machine := range o.members().Each {
			if o.raises(machine, api.AlarmClock) {
				return
			}
		}
	}
	o.log.event(history.NoClockAlarm, 0, "")
}

func (o *operator) raises(machine int, kind api.AlarmKind) bool {
	var s status
	_, _ = o.call(machine, "/v1/status", nil, &s) // a failed request counts as no alarm
	return slices.ContainsFunc(s.Alarms, func(a api.Alarm) bool {
		return a.Kind == kind || kind == api.AlarmLoss && len(a.Losses) > 0 // the alarm unreachable reports data that is out of reach
	})
}

func (o *operator) acceptLosses(at history.Set) {
	machine := slices.Collect(at.Each)[0]
	if _, err := o.call(machine, api.AcceptLossesPath, api.AcceptLosses{All: true}, nil); err == nil {
		o.log.event(history.LossAccepted, history.One(machine), "")
	}
}

func spansOf(intervals []api.Interval) (spans []history.Span) {
	for _, i := range intervals {
		spans = append(spans, history.Span{Sent: i.From, Done: i.To})
	}
	return spans
}

// export records the usage of some keys in the month "this" or "last".
func (o *operator) export(machine int, l history.Limit, month string, keys []string) {
	if len(keys) == 0 {
		return
	}
	var u api.KeyUsage
	span, err := o.call(machine, api.KeyUsagePath, api.KeyUsageRequest{Name: string(l), Month: month, Keys: keys}, &u)
	if err != nil && strings.Contains(err.Error(), "another export is running") { // the operator's own, from another session
		return
	}
	if err != nil {
		o.log.event(history.ExportFailed, history.One(machine), fmt.Sprintf("%.200q", err))
		return
	}
	unit := 1.0
	if l == history.Dollars {
		unit = 1e6
	}
	for i, k := range u.Keys {
		x := history.Export{
			Span: span, Node: machine, Limit: l, Key: keys[i], Month: u.From, AtLeast: float64(k.AtLeast) / unit,
			Missing: spansOf(u.Missing), Note: strings.Join(u.Gaps, "; ") + k.Note,
		}
		if k.Used != nil {
			x.Exact, x.AtLeast = true, float64(*k.Used)/unit
		}
		o.log.add(func(h *history.History) { h.Exports = append(h.Exports, x) })
	}
}

func (o *operator) readBill(machine int) {
	var u api.Usage
	span, err := o.call(machine, api.UsagePath, nil, &u)
	if err != nil {
		return
	}
	bill := history.Bill{Span: span, Node: machine, Complete: u.Complete, Missing: spansOf(u.Missing), Note: strings.Join(u.Gaps, "; ")}
	for _, line := range u.Lines {
		usd, _ := strconv.ParseFloat(line.USD, 64) // a parse error gives 0, which fails the check of the bill
		if line.Model == model {
			bill.Calls, bill.USD = bill.Calls+int(line.Calls), bill.USD+usd
		} else {
			estimated, _ := strconv.ParseFloat(line.EstimatedUSD, 64)
			if !u.Complete {
				usd -= estimated // as the manual says, to get a lower bound
			}
			bill.BatchUSD += usd
		}
	}
	o.log.add(func(h *history.History) { h.Bills = append(h.Bills, bill) })
}
