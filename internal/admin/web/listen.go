package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"

	"github.com/subak-io/subak/internal/base/socket"
)

// address is a parsed and resolved listen address: a TCP address or the path of
// a unix socket.
type address struct {
	text string       // as configured
	host string       // name or IP as configured; "" for a socket or all interfaces
	tcp  *net.TCPAddr // nil for a socket
	path string       // "" for TCP
}

// parseListen resolves "host:port" or "unix:/path". A host name is resolved only once, here, so
// that the server binds the same IP address that was checked for being loopback.
func parseListen(text string) (address, error) {
	text = cmp.Or(text, DefaultListen)
	if path, ok := strings.CutPrefix(text, "unix:"); ok {
		if path == "" {
			return address{}, errors.New("admin: listen unix: has no path: use unix:/run/subak.sock")
		}
		return address{text: text, path: path}, nil
	}
	host, _, err := net.SplitHostPort(text)
	if err != nil {
		return address{}, fmt.Errorf("admin: listen %q: %w: use host:port or unix:/path", text, err)
	}
	tcp, err := net.ResolveTCPAddr("tcp", text)
	if err != nil {
		return address{}, fmt.Errorf("admin: listen %q: %w", text, err)
	}
	return address{text: text, host: host, tcp: tcp}, nil
}

func (a address) String() string { return a.text }

// exposed reports whether another machine could connect to the address.
func (a address) exposed() bool { return a.tcp != nil && !a.tcp.IP.IsLoopback() }

func (a address) listen(open func(string) (net.Listener, error)) (l net.Listener, err error) {
	switch {
	case open != nil:
		l, err = open(a.text)
	case a.tcp == nil:
		l, err = socket.Listen(context.Background(), a.path)
	default:
		l, err = net.ListenTCP("tcp", a.tcp)
	}
	if err != nil {
		return nil, fmt.Errorf("admin: listen on %s: %w", a, err)
	}
	return l, nil
}
