package frontend

import (
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/subak-io/subak/internal/base/localuser"
)

// callers says whose connections a frontend accepts. The zero value accepts all.
type callers struct {
	networks    []netip.Prefix // if there are any, only they and this machine may connect
	onlyOwnUser bool           // only the node's user and root may connect
}

func (c callers) equal(other callers) bool {
	return c.onlyOwnUser == other.onlyOwnUser && slices.Equal(c.networks, other.networks)
}

// refusal returns why conn is not accepted, or "".
func (c callers) refusal(conn net.Conn) string {
	from, isTCP := conn.RemoteAddr().(*net.TCPAddr)
	to, _ := conn.LocalAddr().(*net.TCPAddr)
	if !isTCP {
		return ""
	}
	address := from.AddrPort().Addr().Unmap().WithZone("")
	isLocal := address.IsLoopback() || from.IP.Equal(to.IP)
	switch {
	case c.onlyOwnUser && !localuser.IsSelfOrRoot(conn):
		return "without a token, only the node's user and root may call; set limit_api.token_file, and send its token"
	case len(c.networks) > 0 && !isLocal && !slices.ContainsFunc(c.networks, func(p netip.Prefix) bool { return p.Contains(address) }):
		return address.String() + " may not connect; add its network to trusted_peers"
	}
	return ""
}

// restrict returns a server that gets only the connections of c. So a change of c needs a new server, which
// also ends the connections that are no longer allowed.
func (c callers) restrict(s server) server { return restrictedServer{s, c} }

// filter returns a listener that accepts only the connections of c.
func (c callers) filter(l net.Listener) net.Listener {
	if c.equal(callers{}) {
		return l
	}
	return restrictedListener{l, c, make(chan struct{}, maxExplained)}
}

type restrictedServer struct {
	server
	callers callers
}

func (s restrictedServer) Serve(l net.Listener) error {
	return s.server.Serve(s.callers.filter(l))
}

// Only maxExplained refused connections at once get a response, each for at most explainTimeout, so that strangers
// cannot use up the node's descriptors.
const (
	maxExplained   = 16
	explainTimeout = time.Second
)

type restrictedListener struct {
	net.Listener
	callers    callers
	explaining chan struct{} // semaphore
}

func (l restrictedListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		reason := l.callers.refusal(conn)
		if reason == "" {
			return conn, nil
		}
		select {
		case l.explaining <- struct{}{}:
			go func() {
				explain(conn, reason)
				<-l.explaining
			}()
		default:
			_ = conn.Close()
		}
	}
}

// explain responds with a 403 in the form of the limit API's errors, and closes conn. A client of TLS or gRPC
// sees only a failed connection.
func explain(conn net.Conn, reason string) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(explainTimeout))
	if _, err := conn.Read(make([]byte, 1)); err != nil { // clients discard a response that precedes their request
		return
	}
	body := fmt.Sprintf("{\"error\":%q}\n", reason)
	_, _ = fmt.Fprintf(conn, "HTTP/1.1 403 Forbidden\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
	_, _ = io.Copy(io.Discard, conn) // closing with unread bytes would reset the connection before the client has the response
}
