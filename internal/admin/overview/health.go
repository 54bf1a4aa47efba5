package overview

import (
	"cmp"
	"slices"

	"github.com/subak-io/subak/internal/base/fault"
	"github.com/subak-io/subak/internal/model/api"
)

// Health has the problems that only a node itself knows.
type Health struct {
	Alarms []Alarm `json:"alarms,omitempty"`
	// ReloadFault has the parts of Reload, and Readiness those of Unready.
	Reload      []string    `json:"reload,omitempty"`
	ReloadFault fault.Fault `json:"reload_fault,omitzero"`
	Unready     string      `json:"unready,omitempty"`
	Readiness   fault.Fault `json:"readiness,omitzero"`
	NeedRestart []string    `json:"need_restart,omitempty"`
	Frozen      bool        `json:"frozen,omitempty"`
	Paused      int64       `json:"paused,omitempty"` // connections
}

// Alarm is the part of an [api.Alarm] that an overview needs.
type Alarm struct {
	Kind        api.AlarmKind `json:"kind"`
	Peer        string        `json:"peer,omitempty"`
	Words       string        `json:"words"`
	Fault       fault.Fault   `json:"fault,omitzero"`
	Unreachable []string      `json:"unreachable,omitempty"`
}

// HealthOf extracts a node's health from its status.
func HealthOf(s *api.Status) (h Health) {
	if !s.Ready {
		h = NotReady(cmp.Or(s.Readiness, fault.New("no reason is given")))
	}
	h.Reload, h.ReloadFault = s.Reload.Problems, fault.Join(". ", s.Reload.Faults)
	h.NeedRestart, h.Frozen, h.Paused = s.Reload.NeedRestart, s.Frozen, s.PausedConnections
	for _, a := range s.Alarms {
		h.Alarms = append(h.Alarms, Alarm{a.Kind, a.Peer, a.Words, a.Fault, a.Unreachable})
	}
	return h
}

// NotReady returns the health of a node that is not ready.
func NotReady(why fault.Fault) Health { return Health{Unready: why.String(), Readiness: why} }

// Shortened returns h with a bounded size, for a peer.
func (h Health) Shortened() Health {
	h.Alarms = slices.Clone(h.Alarms[:min(len(h.Alarms), alarmsMax)])
	for i := range h.Alarms {
		a := &h.Alarms[i]
		a.Words, a.Fault, a.Unreachable = shorten(a.Words, wordsLength), shortenFault(a.Fault), a.Unreachable[:min(len(a.Unreachable), namesMax)]
		if a.Kind == api.AlarmUnreachable { // every node has this alarm while one is down
			a.Words, a.Fault = "", fault.Fault{}
		}
	}
	h.Reload, h.ReloadFault = slices.Clone(api.Abbreviate(h.Reload, alarmsMax)), shortenFault(h.ReloadFault)
	for i, line := range h.Reload {
		h.Reload[i] = shorten(line, wordsLength)
	}
	h.NeedRestart = api.Abbreviate(h.NeedRestart, namesMax)
	h.Unready, h.Readiness = shorten(h.Unready, wordsLength), shortenFault(h.Readiness)
	return h
}

func shortenFault(f fault.Fault) fault.Fault {
	for _, text := range []*string{&f.ID, &f.What, &f.Fix, &f.IfGone} {
		*text = shorten(*text, wordsLength)
	}
	if len(f.Command) > wordsLength { // a part of a command would do something else
		f.Command = ""
	}
	return f
}

// identityOf is equal for the same problem at two nodes, even if only one has shortened it.
func identityOf(f fault.Fault) string { return shorten(f.Identity(), wordsLength) }
