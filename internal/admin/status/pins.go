package status

import (
	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// pinAlarms returns an alarm if a merge has kept pins that an operator may have ended.
func (v *view) pinAlarms() []api.Alarm {
	var faults []fault.Fault
	for _, p := range v.Core.Document().DoubtedPins() {
		f := fault.New("%s stays pinned at %v, but may have been unpinned: the nodes were apart, and cannot tell which command came later", p.Value.Subject(), p.Value)
		faults = append(faults, f.WithFix("to end the pin, run %s. To keep it, run %s", p.UnpinCommand(), p.PinCommand()))
	}
	return api.AlarmOf(api.AlarmPin, faults...)
}
