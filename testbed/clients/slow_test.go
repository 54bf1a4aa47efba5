//go:build clients

package clients

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestCurrentClientsSkipDeadAddressesAndBoundTheirQueue(t *testing.T) {
	n := startNode(t, `listen: "$LISTENER"`)
	_, port, err := net.SplitHostPort(n.Listener)
	check(t, err)
	var dead []string
	for i := range 5 {
		dead = append(dead, fmt.Sprint("127.0.7.", i+1))
		dropConnections(t, net.JoinHostPort(dead[i], port))
	}
	env := []string{"NODES=" + n.Listener, "SLOW=" + delayed(t, n.Listener, 600*time.Millisecond), "DEAD_HOSTS=" + strings.Join(dead, ",")}
	eachSuite(t, "slow", func(t *testing.T, command []string) { check(t, run(t, env, command...)) })
}

// dropConnections makes an address ignore attempts to connect, as a dead machine does. It listens with a
// backlog that is full.
func dropConnections(t *testing.T, address string) {
	ln, err := net.Listen("tcp", address)
	check(t, err)
	t.Cleanup(func() { ln.Close() })
	raw, err := ln.(*net.TCPListener).SyscallConn()
	check(t, err)
	check(t, raw.Control(func(fd uintptr) { check(t, syscall.Listen(int(fd), 0)) }))
	connect(t, address, 1)
}

// delayed returns an address at which each call reaches the node late. Like an older node, it takes no
// batches, so a few hundred calls a second overload a client.
func delayed(t *testing.T, node string, delay time.Duration) string {
	transport := &http.Transport{MaxIdleConnsPerHost: 256}
	t.Cleanup(transport.CloseIdleConnections)
	proxy := &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		time.Sleep(delay)
		r.SetURL(&url.URL{Scheme: "http", Host: node})
	}}
	routes := http.NewServeMux()
	routes.Handle("/v1/limit", proxy)
	server := httptest.NewServer(routes)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
