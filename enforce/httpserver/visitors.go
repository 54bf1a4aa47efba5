package httpserver

import (
	"hash/maphash"
	"time"
)

// A pause would keep a visitor waiting for the next page, and for the other hosts on the connection. So
// a visitor's connection keeps the large burst, and is then closed instead of paused.
//
// An admission alone does not show a visitor, because many of a flood's first requests are admitted too,
// and a flood that is disconnected comes back with a new burst. But a flood keeps sending after such an
// admission, and to the same destination.

// quietMin is how long a connection must send no request after an admission, to count as a visitor's.
const quietMin = time.Second

// Request describes a decided request to its connection.
type Request struct {
	Host    string
	Cleared bool
	Waited  time.Duration // since its arrival
}

// followsQuiet reports whether the request arrived long after the connection's latest admission.
func (r Request) followsQuiet(now, admittedAt time.Duration) bool {
	return now-r.Waited-admittedAt >= quietMin
}

// destination distinguishes the requests that are likely to meet different limits. It is never 0.
func (r Request) destination(seed maphash.Seed) uint64 {
	sum := maphash.String(seed, r.Host) | 1
	if r.Cleared {
		sum ^= 2
	}
	return sum
}

// service finds out whether a connection is a visitor's. It is told only of the admissions of a
// connection with little debt, because a paused flood is admitted too whenever it is resumed.
type service struct {
	destination uint64 // of the first admission; 0 before it
	visitor     bool
}

func (s *service) admit(destination uint64, afterQuiet bool) {
	s.observe(destination, afterQuiet)
	if s.destination == 0 {
		s.destination = destination
	}
}

func (s *service) observe(destination uint64, afterQuiet bool) {
	if s.destination != 0 && (destination != s.destination || afterQuiet) {
		s.visitor = true
	}
}
