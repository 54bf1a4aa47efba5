package httpserver

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/base/authority"
)

// lateEOF plays a process so busy that its reader does not get to see the end of the input.
type lateEOF struct {
	net.Conn
	until <-chan struct{}
}

func (c lateEOF) NetConn() net.Conn { return c.Conn }

func (c lateEOF) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) {
		<-c.until
	}
	return n, err
}

// adopt returns both ends of a connection that a new server has adopted.
func adopt(t *testing.T, h http.HandlerFunc) (s *Server, client, server *tls.Conn) {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := New(Config{HeaderBytes: 4 << 10, HeaderTimeout: time.Minute}, h, slog.New(slog.DiscardHandler))
	check(err)
	t.Cleanup(func() { s.Close() })
	port, err := net.Listen("tcp", "127.0.0.1:0")
	check(err)
	defer port.Close()
	dialed, err := net.Dial("tcp", port.Addr().String())
	check(err)
	t.Cleanup(func() { dialed.Close() })
	accepted, err := port.Accept()
	check(err)
	client = tls.Client(dialed, &tls.Config{InsecureSkipVerify: true})
	shaken := make(chan error, 1)
	go func() { shaken <- client.Handshake() }()
	certificate := authority.Of(bytes.Repeat([]byte{1}, 32)).Proxy("any")
	server, err = s.Adopt(t.Context(), lateEOF{accepted, t.Context().Done()},
		&tls.Config{Certificates: []tls.Certificate{*certificate}, SessionTicketsDisabled: true})
	check(errors.Join(err, <-shaken))
	return s, client, server
}

func TestAnAdoptedConnectionShowsAtOnceThatItsClientHasLeft(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux shows a hang-up behind unread input")
	}
	for _, leaves := range []bool{false, true} {
		abandoned := make(chan bool, 1)
		s, client, server := adopt(t, func(_ http.ResponseWriter, r *http.Request) { abandoned <- Abandoned(r.Context()) })
		io.WriteString(client, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
		if leaves {
			client.NetConn().Close() // as nginx does, which sends no alert
		}
		s.ServeAdopted(server)
		if got := <-abandoned; got != leaves {
			t.Errorf("the client has left: %t, but Abandoned is %t", leaves, got)
		}
	}
}

func TestAnAdoptedConnectionCanCarryAnotherProtocolUntilClose(t *testing.T) {
	s, client, server := adopt(t, nil)
	const size = 2 * headsCapacity
	go client.Write(make([]byte, size))
	if n, err := io.CopyN(io.Discard, server, size); err != nil {
		t.Fatalf("after %d bytes: %v", n, err)
	}
	s.Close()
	if _, err := client.Read(make([]byte, 1)); err == nil {
		t.Error("the connection is still open")
	}
}
