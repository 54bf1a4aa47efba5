package replication_test

import (
	"bytes"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/tier"
	"github.com/subak-io/subak/internal/keylimit/replication"
	"github.com/subak-io/subak/internal/keylimit/wire"
)

// ends are the two ends of a link, and the time. The test carries their packets.
type ends struct {
	near, far *replication.Link
	now       int64
}

type datagram struct {
	header wire.Header
	body   []byte
}

// linked returns two ends that have verified each other's incarnations.
func linked() *ends {
	e := &ends{now: int64(time.Hour)}
	e.near, e.far = replication.NewLink(1, e.now), replication.NewLink(2, e.now)
	e.near.Receive(e.now, new(e.far.Reply(e.now, new(e.near.Header(e.now, 0)))))
	e.far.Receive(e.now, new(e.near.Header(e.now, 0)))
	return e
}

func (e *ends) sent(from *replication.Link) (packets []datagram) {
	from.Send(e.now, func(h wire.Header, body []byte) { packets = append(packets, datagram{h, slices.Clone(body)}) })
	return packets
}

// ping exchanges a pair of heartbeats with the given round trip.
func (e *ends) ping(roundTrip time.Duration) {
	e.now++
	e.far.Receive(e.now, new(e.near.Header(e.now, 0)))
	back := e.far.Header(e.now, 0)
	e.now += int64(roundTrip)
	e.near.Receive(e.now, &back)
}

func TestALinkDeliversEachItemOrItsFallbackExactlyOnce(t *testing.T) {
	const size = 100 // of an item, which repeats one byte: its number, or that plus 128 for a fallback
	for seed := range uint64(tier.Pick(30, 300, 3000)) {
		e, random := linked(), rand.New(rand.NewPCG(seed, 0))
		var toFar, toNear []datagram
		var delivered [128]int
		mustArrive := map[byte]bool{}
		// take removes most packets in random order, and leaves some to be delivered again.
		take := func(packets *[]datagram, lossy bool) (arriving []datagram) {
			random.Shuffle(len(*packets), func(i, j int) { (*packets)[i], (*packets)[j] = (*packets)[j], (*packets)[i] })
			*packets = slices.DeleteFunc(*packets, func(d datagram) bool {
				if !lossy || random.IntN(3) == 0 {
					arriving = append(arriving, d)
				}
				return !lossy || random.IntN(2) == 0
			})
			return arriving
		}
		for step := range byte(200) {
			e.now += int64(5 * time.Millisecond)
			item := bytes.Repeat([]byte{step}, size)
			switch {
			case step < 24 || step >= 128: // 24 is above all kinds, such as that which marks a fallback
			case step%3 == 0:
				e.near.AddWithFallback(e.now, item, bytes.Repeat([]byte{step + 128}, 3*size))
				mustArrive[step] = true
			case random.IntN(40) == 0:
				e.near.Abandon()
				maps.DeleteFunc(mustArrive, func(number byte, _ bool) bool { return number%3 != 0 })
			default:
				e.near.Add(item)
				mustArrive[step] = true
			}
			if random.IntN(12) == 0 || step >= 128 {
				toFar = append(toFar, e.sent(e.near)...)
			}
			for _, d := range take(&toFar, step < 128) {
				between(t, "the size of a packet", len(d.body), 0, replication.MaxLinkBody+1)
				if e.far.Receive(e.now, &d.header).New {
					for _, number := range slices.Compact(d.body) {
						delivered[number%128]++
					}
				}
			}
			toNear = append(toNear, e.sent(e.far)...)
			for _, d := range take(&toNear, step < 128) {
				e.near.Receive(e.now, &d.header)
			}
		}
		for number := byte(24); number < 128; number++ {
			if got := delivered[number]; got > 1 || got == 0 && mustArrive[number] {
				t.Fatalf("seed %d: item %d was delivered %d times", seed, number, got)
			}
		}
		equal(t, "busy at the end", e.near.Busy() || e.far.Busy(), false)
	}
}

func TestALinkHasAWindowOf64PacketsAndResendsOnlyTheMissingOnes(t *testing.T) {
	e := linked()
	for range 100 {
		e.near.Add(make([]byte, replication.MaxLinkBody))
	}
	mark, packets := e.near.Mark(), e.sent(e.near)
	equal(t, "sent", len(packets), 64)
	for i, d := range packets[1:] {
		e.far.Receive(e.now, &d.header)
		equal(t, "acknowledged at once", len(e.sent(e.far)) > 0, i%8 == 7)
	}
	beyond := packets[63].header
	beyond.Seq++
	equal(t, "a packet beyond the window is new", e.far.Receive(e.now, &beyond).New, false)
	e.ping(0)
	equal(t, "unacknowledged", e.near.Backlog(), 37)
	equal(t, "sent before the timeout", len(e.sent(e.near)), 0)
	e.now += int64(31 * time.Millisecond)
	resent := e.sent(e.near)
	equal(t, "only the first is resent", len(resent) == 1 && resent[0].header.Seq == packets[0].header.Seq, true)
	equal(t, "delivered", e.near.Delivered(mark), false)
}

func TestALinkBacksOffFromAPeerThatSendsNothing(t *testing.T) {
	e, transmissions := linked(), 0
	e.near.Add([]byte{1})
	for range time.Minute / tick {
		e.now += int64(tick)
		transmissions += len(e.sent(e.near))
	}
	between(t, "transmissions in a minute", transmissions, 20, 40)
	e.near.Resume(e.now)
	equal(t, "transmissions once it is back", len(e.sent(e.near)), 1)
}

func TestSmallItemsDoNotFillTheWindowOfALongLink(t *testing.T) {
	e, packets := linked(), 0
	for range 3 {
		e.now += int64(11 * time.Second)
		e.ping(farRoundTrip)
	}
	for i := range 1000 {
		e.now += int64(farRoundTrip / 1000)
		e.near.Add([]byte{1})
		packets += len(slices.DeleteFunc(e.sent(e.near), func(d datagram) bool { return d.header.Seq < e.near.Header(0, 0).Floor+uint64(packets) }))
		if i == 31 {
			equal(t, "packets for the first items", packets, 32)
		}
	}
	between(t, "packets in a round trip", packets, 48, 63)
	e.near.Add(make([]byte, replication.MaxLinkBody))
	e.near.Add(make([]byte, replication.MaxLinkBody))
	equal(t, "a full packet is sent at once", len(e.sent(e.near)) > 0, true)
}

func TestALinkAcceptsANewIncarnationOnlyWithARecentEcho(t *testing.T) {
	type scenario struct {
		change func(e *ends, h *wire.Header)
		want   replication.LinkArrival
	}
	unverified := replication.LinkArrival{Unverified: true}
	each(t, map[string]scenario{
		"a new incarnation":       {func(*ends, *wire.Header) {}, replication.LinkArrival{Restarted: true, New: true}},
		"for another process":     {func(_ *ends, h *wire.Header) { h.To++ }, unverified},
		"an echo from the future": {func(e *ends, h *wire.Header) { h.Echo = e.now + 1 }, unverified},
		"an echo that is not new": {func(e *ends, h *wire.Header) { h.Echo -= int64(time.Second) }, unverified},
		"an old echo":             {func(e *ends, _ *wire.Header) { e.now += int64(3100 * time.Millisecond) }, unverified},
		"the known incarnation":   {func(e *ends, h *wire.Header) { h.From, h.Ack, h.Echo = 2, 0, 0 }, replication.LinkArrival{New: true}},
	}, func(t *testing.T, s scenario) {
		e := linked()
		e.near.Add([]byte{1})
		e.sent(e.near)
		e.now += int64(time.Second)
		h := wire.Header{From: 3, To: 1, Stamp: 5, Echo: e.now, Ack: math.MaxUint64}
		s.change(e, &h)
		equal(t, "arrival", e.near.Receive(e.now, &h), s.want)
		equal(t, "packets that only the former process could acknowledge", e.near.Backlog(), 1)
		equal(t, "echoes that packet", e.near.Header(e.now, 0).Echo == 5, s.want.Restarted)
	})
}

func TestALinkMeasuresTheShortestRecentRoundTripAndASmoothedOne(t *testing.T) {
	e := linked()
	pingFor := func(d, roundTrip time.Duration) {
		for end := e.now + int64(d); e.now < end; e.now += int64(heartbeat) {
			e.ping(roundTrip)
		}
	}
	pingFor(25*time.Second, farRoundTrip)
	e.ping(tick)
	pingFor(9*time.Second, farRoundTrip)
	equal(t, "the distance while a short round trip is recent", time.Duration(e.near.Distance()), tick)
	pingFor(13*time.Second, farRoundTrip)
	equal(t, "the distance later", time.Duration(e.near.Distance()), farRoundTrip)
	equal(t, "farther than that, and than less", [2]bool{e.near.Farther(int64(farRoundTrip)), e.near.Farther(int64(tick))}, [2]bool{false, true})
	e.ping(time.Minute)
	between(t, "the smoothed round trip after one very late response", time.Duration(e.near.RTT()), 2*farRoundTrip, 5*farRoundTrip)
}

func TestAFarPeerCountsAsNearForTheFirstThreeSeconds(t *testing.T) {
	n := newNode(t, "a", "b")
	n.connect("b", far, withoutProtocol)
	n.run(2900 * time.Millisecond)
	is(t, "an early request", n.request(n.key("b", "a", hourly(9)), 1), waiting)
	n.run(time.Second)
	is(t, "a later one", n.request(n.key("b", "a", hourly(9)), 1), admitted)
}
