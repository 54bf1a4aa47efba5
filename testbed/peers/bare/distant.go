package bare

import (
	"net"
	"time"
)

// The link that [Distant] imitates.
const (
	RoundTrip      = 100 * time.Millisecond
	bytesPerSecond = 100e6 / 8
)

// Distant forwards connections to backend as a link of 100 Mbit/s with a round trip of [RoundTrip] would.
// It needs no privileges, but leaves out TCP's handshake and slow start.
func Distant(l net.Listener, backend string) error {
	return serveEach(l, func(near net.Conn) {
		far, err := net.Dial("tcp", backend)
		if err != nil {
			near.Close()
			return
		}
		go carry(near, far)
		carry(far, near)
	})
}

// carry copies one direction, and then closes its destination.
func carry(to, from net.Conn) {
	type packet struct {
		data    []byte
		arrival time.Time
	}
	inFlight := make(chan packet, 1024)
	go func() {
		defer to.Close()
		for p := range inFlight {
			time.Sleep(time.Until(p.arrival))
			_, _ = to.Write(p.data) // the other direction notices a closed connection
		}
	}()
	defer close(inFlight)
	var free time.Time // when the link has sent all earlier packets
	for {
		data := make([]byte, 32<<10)
		n, err := from.Read(data)
		if err != nil {
			return
		}
		if now := time.Now(); now.After(free) {
			free = now
		}
		free = free.Add(time.Duration(n) * time.Second / bytesPerSecond)
		inFlight <- packet{data[:n], free.Add(RoundTrip / 2)}
	}
}
