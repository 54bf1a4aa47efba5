package memnet

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const addressA, addressB = "10.0.0.1:1", "10.0.0.2:1"

// pair returns two endpoints. The given link leads from a to b, and the way back has no faults.
func pair(link *Link) (n *Network, a, b *Endpoint) {
	n = New(1)
	n.SetLinks(func(from, _ string) Link {
		if from == addressA {
			return *link
		}
		return Link{}
	})
	return n, n.Attach(addressA), n.Attach(addressB)
}

func openStream(t *testing.T, a, b *Endpoint) (near, far net.Conn, err error) {
	go func() {
		select {
		case far = <-b.StreamCh():
		case <-t.Context().Done():
		}
	}()
	near, err = a.DialTimeout(addressB, time.Minute)
	synctest.Wait()
	return near, far, err
}

func wantError(t *testing.T, what string, got, want error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func TestALinkAppliesToDatagramsAndDials(t *testing.T) {
	for name, tc := range map[string]struct {
		link        Link
		least, most int // of 100 datagrams arrive within a second
		dialTakes   time.Duration
		dialError   error
	}{
		"no faults":       {Link{}, 100, 100, 0, nil},
		"delay":           {Link{Delay: 2 * time.Second}, 0, 0, 2 * time.Second, nil},
		"jitter":          {Link{Jitter: 2 * time.Second}, 30, 70, 0, nil},
		"loss":            {Link{Loss: 1}, 0, 0, synTimeout, nil},
		"instant streams": {Link{Delay: time.Millisecond, Loss: 0.8, InstantStreams: true}, 5, 35, 0, nil},
		"cut":             {Link{Cut: true}, 0, 0, time.Minute, os.ErrDeadlineExceeded},
		"no datagrams":    {Link{NoDatagrams: true}, 0, 0, 0, nil},
		"no dials":        {Link{NoDials: true}, 100, 100, time.Minute, os.ErrDeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, a, b := pair(&tc.link)
				for range 100 {
					a.WriteTo([]byte("x"), addressB)
				}
				time.Sleep(time.Second)
				if got := len(b.PacketCh()); got < tc.least || got > tc.most {
					t.Errorf("%d datagrams arrived, want %d to %d", got, tc.least, tc.most)
				}
				began := time.Now()
				_, _, err := openStream(t, a, b)
				wantError(t, "dial", err, tc.dialError)
				if got := time.Since(began); got != tc.dialTakes {
					t.Errorf("the dial took %v, want %v", got, tc.dialTakes)
				}
			})
		})
	}
}

func TestAStreamIsDelayedAndOutlastsACut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := Link{Delay: time.Second}
		n, a, b := pair(&link)
		expect := func(from, to net.Conn, want time.Duration) {
			t.Helper()
			began := time.Now()
			io.WriteString(from, "hello")
			from.Close()
			if got, err := io.ReadAll(to); string(got) != "hello" || err != nil || time.Since(began) != want {
				t.Errorf("read %q, %v after %v, want hello after %v", got, err, time.Since(began), want)
			}
		}
		near, far, _ := openStream(t, a, b)
		expect(near, far, time.Second)

		near, far, _ = openStream(t, a, b)
		n.Change(func() { link.Cut = true })
		time.AfterFunc(time.Hour, func() { n.Change(func() { link.Cut = false }) })
		expect(near, far, time.Hour)
	})
}

func TestAWriteWaitsWhileTheWindowIsFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := Pipe(4)
		time.AfterFunc(time.Second, func() { far.Read(make([]byte, 3)) })
		near.SetWriteDeadline(time.Now().Add(time.Minute))
		written, err := near.Write(make([]byte, 10))
		wantError(t, "write", err, os.ErrDeadlineExceeded)
		if written != 7 {
			t.Errorf("wrote %d bytes, want 7", written)
		}
	})
}

func TestAPausedProcessReceivesItsDatagramsAfterwards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, a, b := pair(&Link{})
		b.Pause(true)
		a.WriteTo([]byte("x"), addressB)
		b.WriteTo([]byte("x"), addressA)
		time.Sleep(time.Second)
		during := len(a.PacketCh()) + len(b.PacketCh())
		b.Pause(false)
		if after := len(b.PacketCh()); during != 0 || after != 1 {
			t.Errorf("%d datagrams arrived during the pause and %d after it, want 0 and 1", during, after)
		}
	})
}

func TestAKillEndsConnectionsAndReleasesAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, a, b := pair(&Link{})
		near, _, _ := openStream(t, a, b)
		l, err := b.Listen("127.0.0.1:0")
		wantError(t, "listen", err, nil)
		address := l.Addr().String()
		_, err = a.Listen(address)
		wantError(t, "listen twice", err, syscall.EADDRINUSE)

		time.AfterFunc(time.Second, b.Kill)
		_, err = near.Read(make([]byte, 1))
		wantError(t, "read", err, io.EOF)
		_, err = l.Accept()
		wantError(t, "accept", err, ErrKilled)
		_, err = n.Dial(t.Context(), "tcp", address)
		wantError(t, "dial the listener", err, syscall.ECONNREFUSED)
		_, err = a.DialTimeout(addressB, time.Second)
		wantError(t, "dial the gossip port", err, syscall.ECONNREFUSED)
		_, err = a.Listen(address)
		wantError(t, "listen again", err, nil)
	})
}
