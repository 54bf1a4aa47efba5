package durable

import (
	"slices"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/subak-io/subak/internal/base/decode"
)

// A datagram consists of one of these type bytes, followed by msgpack. Unknown types are ignored.
const (
	reportMessage byte = iota
	gapMessage
)

// inboxSize is the number of received datagrams that can be queued. It is enough for a peer's
// entire log of gaps, at one datagram per gap, plus the reports that arrive meanwhile.
const inboxSize = 4 * maxGaps

// reportEvery is the time between two reports. It grows with the cluster, so that a node sends at
// most 25 datagrams a second.
func reportEvery(peers int) time.Duration {
	return max(time.Second, time.Duration(peers)*40*time.Millisecond)
}

type inbound struct {
	from   string
	packet []byte
}

func encode(kind byte, message any) []byte {
	b, _ := msgpack.Marshal(message) // cannot fail: only strings, numbers and times
	return append([]byte{kind}, b...)
}

// Receive queues a copy of a peer's datagram. It never blocks.
func (d *Driver) Receive(from string, packet []byte) {
	select {
	case d.inbox <- inbound{from, slices.Clone(packet)}:
	default: // the inbox is full, so drop the datagram as the network might
	}
}

// receive handles a peer's report or gap. If a report's digest of the gap log differs from this
// node's, it sends the peer its entire log. The peer does the same, so one round of reports makes
// the logs equal.
func (d *Driver) receive(in inbound) {
	if len(in.packet) == 0 || in.from == d.cfg.Node {
		return
	}
	var r report
	var g Gap
	var lacking gapLog
	switch kind, body := in.packet[0], in.packet[1:]; {
	case kind == reportMessage && decode.Msgpack(body, &r) == nil:
		d.update(func(t *tracker) {
			if last, seen := t.peers[in.from]; !seen || r.isStartStep(last.report) {
				d.reportAt = time.Time{}
				signal(d.wake)
			}
			t.receive(time.Now(), in.from, &r)
			if r.Gaps != t.gaps.digest() {
				lacking = slices.Clone(t.gaps)
			}
		})
	case kind == gapMessage && decode.Msgpack(body, &g) == nil:
		d.update(func(t *tracker) { t.gaps.add(g) })
	}
	d.sendGaps(in.from, lacking)
}

func (d *Driver) sendGaps(peer string, gaps gapLog) {
	for _, g := range gaps {
		d.cfg.Send(peer, encode(gapMessage, g))
	}
}
