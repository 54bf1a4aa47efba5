package timed

import (
	"errors"
	"slices"

	"github.com/subak-io/subak/allocator/ledger"
)

// Publish and the host's other core.Outbox methods inject the DieInPublish fault, and rewrite
// outgoing packets as the run's chaos.Mode requires.
func (h *host) Publish(packet []byte, changed bool) {
	if h.dying {
		return
	}
	every := 1
	switch h.stage {
	case AfterSave:
		h.dying = true
		return
	case HalfSent:
		h.dying = true
		every = 2
	}
	packet = h.w.rewriteForMode(h, slices.Clone(packet))
	h.SendRow(packet, changed, every)
	h.w.sample(packet)
}

func (h *host) Spread(packet []byte) {
	if !h.dying {
		h.spread(packet)
	}
}

func (h *host) spread(packet []byte) {
	h.w.guard.learn(packet)
	if h.w.reader != nil {
		h.w.reader.learn(packet)
	}
	h.Host.Spread(packet)
}

func (h *host) SendTo(name string, packet []byte) error {
	if h.dying {
		return errors.New("dead")
	}
	return h.Host.SendTo(name, packet)
}

func (h *host) Save(s ledger.Stored) error {
	switch {
	case h.dying:
		return errors.New("dead")
	case h.stage == BeforeSave && h.Durable:
		h.dying = true
		return errors.New("dies in the write")
	}
	return h.Host.Save(s)
}
