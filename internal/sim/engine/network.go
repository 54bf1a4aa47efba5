package engine

import (
	"errors"
	"slices"
	"time"

	"github.com/subak-io/subak/allocator/ledger"
	"github.com/subak-io/subak/gossip/wire"
)

// As in package gossip, a gossip row with an urgent change is sent a second time, after
// resendAfter, if packet loss is at least lossyFrom ppm.
const (
	resendAfter = int64(25 * time.Millisecond)
	lossyFrom   = 50_000
)

// Network holds the current faults of all links. They apply in addition to Setup.Delay.
type Network struct {
	Loss, Duplicates int64 // ppm of packets
	Jitter           int64 // every packet is up to this many ns late
	Late             int64 // one packet in ten is up to this many ns late
	// Cut reports whether all packets from one host to another are lost. It may be nil.
	Cut func(from, to int) bool
}

// Packet is a datagram or, if State is set, a node's full state from a push/pull exchange.
type Packet struct {
	From  *Host
	Data  []byte
	State bool
}

func (w *World) blocked(from, to int) bool { return w.Net.Cut != nil && w.Net.Cut(from, to) }

// Publish sends the node's gossip row to all peers.
func (h *Host) Publish(packet []byte, changed bool) { h.SendRow(slices.Clone(packet), changed, 1) }

// Spread sends a packet to all peers.
func (h *Host) Spread(packet []byte) {
	for _, to := range h.w.Hosts {
		h.Send(to, packet)
	}
}

// SendTo sends a packet to the named node.
func (h *Host) SendTo(name string, packet []byte) error {
	for _, to := range h.w.Hosts {
		if to.Name == name {
			h.Send(to, packet)
			return nil
		}
	}
	return errors.New("no such node")
}

// Send sends one datagram. The packet must not change afterwards.
func (h *Host) Send(to *Host, packet []byte) { h.w.transmit(h, h, to, packet, 0) }

// Stream sends a packet over a new connection. That takes a round trip longer than a
// datagram, and only a cut link loses it.
func (h *Host) Stream(to *Host, packet []byte) { h.stream(to, packetArrival, packet) }

func (h *Host) stream(to *Host, kind Kind, data []byte) {
	if w := h.w; !w.blocked(h.ID, to.ID) {
		w.queue.add(event{at: w.Now + 3*w.Setup.Delay[h.ID][to.ID], kind: kind, from: int16(h.ID), to: int16(to.ID), data: data})
	}
}

// transmit sends a datagram after a delay, subject to the network's faults. sender is the source
// that the receiver sees, which for a relayed gossip row is the original publisher.
func (w *World) transmit(from, sender, to *Host, packet []byte, after int64) {
	if from == to {
		return
	}
	if w.blocked(from.ID, to.ID) {
		w.Seen.CutOff++
		return
	}
	r := &from.Rand
	if w.Net.Loss > 0 && r.Int64N(1_000_000) < w.Net.Loss {
		w.Seen.Lost++
		return
	}
	for range 2 {
		d := after + w.Setup.Delay[from.ID][to.ID]
		if w.Net.Jitter > 0 {
			d += r.Int64N(w.Net.Jitter)
		}
		if w.Setup.JitterPercent > 0 {
			d += r.Int64N(d/100*w.Setup.JitterPercent + 1)
		}
		if w.Net.Late > 0 && r.IntN(10) == 0 {
			d += r.Int64N(w.Net.Late)
			w.Seen.CameLate++
		}
		w.queue.add(event{at: w.Now + d, kind: packetArrival, from: int16(sender.ID), to: int16(to.ID), data: packet})
		if w.Net.Duplicates == 0 || r.Int64N(1_000_000) >= w.Net.Duplicates {
			return
		}
		w.Seen.Duplicated++
	}
}

// SendRow sends a gossip row to the hosts whose ID is a multiple of every.
func (h *Host) SendRow(packet []byte, changed bool, every int) {
	w := h.w
	again := changed && w.Net.Loss >= lossyFrom
	for i, to := range w.Hosts {
		if i%every != 0 {
			continue
		}
		w.transmit(h, h, to, packet, 0)
		if again {
			w.Seen.Resent++
			w.transmit(h, h, to, packet, resendAfter)
		}
	}
	w.Hash.Add(uint64(len(packet))<<16 | uint64(h.ID))
}

// relay forwards a received gossip row to a random peer with probability Setup.RelayPPM, as gossip
// does.
func (w *World) relay(h, sender *Host, packet []byte) {
	if w.Setup.RelayPPM > 0 && h.Rand.Int64N(1_000_000) < w.Setup.RelayPPM {
		if to := w.Hosts[h.Rand.IntN(len(w.Hosts))]; to != sender && to != h {
			w.Seen.Relayed++
			w.transmit(h, sender, to, packet, 0)
		}
	}
}

func (w *World) arrived(h, sender *Host, packet []byte) {
	if head, err := wire.Peek(packet); err == nil && head.Kind == wire.KindRow {
		x := ledger.Heard{Inc: head.Inc, Seq: head.Seq}
		if l := &h.last[sender.ID]; x.Inc < l.Inc || x.Inc == l.Inc && x.Seq < l.Seq {
			w.Seen.StaleRow++
		} else {
			*l = x
		}
		w.relay(h, sender, packet)
	}
	h.Deliver(Packet{From: sender, Data: packet})
}

// pull performs a push/pull exchange of full states with a random peer. It uses streams, so nothing
// is lost unless the link is cut.
func (w *World) pull(h *Host) {
	w.queue.add(event{at: w.Now + int64(w.Setup.Pull), kind: pushPull, to: int16(h.ID)})
	to := w.Hosts[h.Rand.IntN(len(w.Hosts))]
	if to == h || !h.Up || !to.Up || h.Paused > 0 || to.Paused > 0 || w.blocked(h.ID, to.ID) || w.blocked(to.ID, h.ID) {
		return
	}
	w.Seen.Synced++
	h.stream(to, stateArrival, h.Core.State())
	to.stream(h, stateArrival, to.Core.State())
}
