package gossip

import "math/bits"

const (
	rowWindow  = 128 // number of recent rows in the estimate
	rowMin     = 40  // minimum number of rows that the peer must have sent for an estimate
	pingWindow = 32
	pingMin    = 16
	ppm        = 1_000_000
	lossyFrom  = 50_000 // 5 %
	lossyUntil = 30_000 // a peer stays lossy until its loss is below 3 %, so that a borderline link does not flap
	// So many consecutive rows or pings are lost only in an outage, or while a node is stalled. They are left out of
	// the estimates once it is over. The link would otherwise count as lossy for minutes, and get several times the rows.
	outageRows, outagePings = 5, 3
)

// rowLoss estimates the packet loss on the direct path from one peer, from gaps in the counter that
// the peer's periodic packets (rows) carry. A late packet fills its gap. The zero value is ready.
type rowLoss struct {
	head  uint16
	width int       // number of rows, up to head, that the window covers
	seen  [2]uint64 // bit i of the 128: row head-i has arrived
}

// add notes the arrival of the row with this counter. A jump of a window or
// more means a restart of the peer or a long outage, and resets the estimate.
func (l *rowLoss) add(counter uint16) {
	step := int(int16(counter - l.head))
	if l.width == 0 || step >= rowWindow || step <= -rowWindow {
		*l = rowLoss{head: counter, width: 1, seen: [2]uint64{1, 0}}
		return
	}
	if step <= 0 {
		if back := uint(-step); int(back) < l.width {
			l.seen[back/64] |= 1 << (back % 64)
		}
		return
	}
	if step > outageRows {
		step = 1
	}
	l.shift(uint(step))
	l.seen[0] |= 1
	l.head = counter
	l.width = min(l.width+step, rowWindow)
}

func (l *rowLoss) shift(n uint) {
	if n >= 64 {
		l.seen[1], l.seen[0] = l.seen[0]<<(n-64), 0
		return
	}
	l.seen[1] = l.seen[1]<<n | l.seen[0]>>(64-n)
	l.seen[0] <<= n
}

// estimate returns the fraction of the peer's periodic packets that were lost, in parts per
// million.
func (l *rowLoss) estimate() (lost int, ok bool) {
	if l.width < rowMin {
		return 0, false
	}
	got := bits.OnesCount64(l.seen[0]) + bits.OnesCount64(l.seen[1])
	return (l.width - got) * ppm / l.width, true
}

// pingLoss counts unanswered pings among the last pingWindow. The zero value
// is ready.
type pingLoss struct {
	failed uint32
	width  int
}

func (l *pingLoss) add(ok bool) {
	if streak := l.streak(); ok && streak >= outagePings {
		l.failed, l.width = l.failed>>streak, l.width-streak
	}
	l.failed <<= 1
	if !ok {
		l.failed |= 1
	}
	l.width = min(l.width+1, pingWindow)
}

// streak returns the number of consecutive unanswered pings, up to and including the latest.
func (l *pingLoss) streak() int {
	return min(bits.TrailingZeros32(^l.failed), l.width)
}

// estimate is the one-way loss in parts per million. A ping can be lost in either
// direction, so half of the unanswered ones count.
func (l *pingLoss) estimate() (lost int) {
	if l.width < pingMin {
		return 0
	}
	return bits.OnesCount32(l.failed) * ppm / l.width / 2
}

// lossy returns the higher of the two loss estimates, in parts per million, and whether the peer
// counts as lossy. was is the previous result, for hysteresis.
func lossy(was bool, rows *rowLoss, pings *pingLoss) (lost int, is bool) {
	r, _ := rows.estimate()
	p := pings.estimate()
	lost = max(r, p)
	if was {
		return lost, lost >= lossyUntil
	}
	return lost, lost >= lossyFrom
}
