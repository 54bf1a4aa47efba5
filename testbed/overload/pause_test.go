//go:build overload

package overload

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/subak-io/subak/internal/admin/scaffold"
)

const (
	floodedHost, calmHost = "example.com", "calm.example"
	hostileConnections    = 10 // of each kind that stays connected
	browsers              = 300
	browserConnections    = 6
)

func requestFor(host string) string {
	return "GET / HTTP/1.1\r\nHost: " + host + "\r\nX-Healthy: yes\r\n\r\n"
}

// dialFrom connects from 127.2.0.client. The connection is closed when ctx ends, or at the latest after a minute.
func (s *site) dialFrom(ctx context.Context, client byte) (net.Conn, error) {
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 2, 0, client)}}).DialContext(ctx, "tcp", s.listener)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	return c, c.SetDeadline(time.Now().Add(time.Minute))
}

// pipeline sends n requests at once, and returns how many got the status 200 and how many any response.
func pipeline(c net.Conn, host string, n int) (served, responses int) {
	io.WriteString(c, strings.Repeat(requestFor(host), n))
	for in := bufio.NewReader(c); responses < n; responses++ {
		res, err := http.ReadResponse(in, nil)
		if err != nil {
			break
		}
		io.Copy(io.Discard, res.Body)
		if res.StatusCode == http.StatusOK {
			served++
		}
	}
	return served, responses
}

// sendStreams opens HTTP/2 streams until a write fails, and may cancel each at once.
func sendStreams(c net.Conn, cancel bool) {
	var block bytes.Buffer
	out := bufio.NewWriter(c)
	frames, fields := http2.NewFramer(out, nil), hpack.NewEncoder(&block)
	out.WriteString(http2.ClientPreface)
	err := frames.WriteSettings()
	for id := uint32(1); err == nil; id += 2 {
		block.Reset()
		for _, f := range [][2]string{{":method", "GET"}, {":scheme", "http"}, {":authority", floodedHost}, {":path", "/"}, {"x-healthy", "yes"}} {
			fields.WriteField(hpack.HeaderField{Name: f[0], Value: f[1]})
		}
		err = frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
		if cancel {
			frames.WriteRSTStream(id, http2.ErrCodeCancel)
		}
	}
}

// attack starts clients that cancel their streams, never read, or reconnect at once.
func (s *site) attack(ctx context.Context, all *sync.WaitGroup) {
	start := func(client byte, connections int, behave func(net.Conn)) {
		for range connections {
			all.Go(func() {
				for ctx.Err() == nil {
					if c, err := s.dialFrom(ctx, client); err == nil {
						behave(c)
						c.Close()
					}
					time.Sleep(10 * time.Millisecond) // a round trip
				}
			})
		}
	}
	start(1, hostileConnections, func(c net.Conn) {
		all.Go(func() { io.Copy(io.Discard, c) })
		sendStreams(c, true)
	})
	start(2, hostileConnections, func(c net.Conn) { sendStreams(c, false) })
	start(3, hostileConnections, func(c net.Conn) {
		for err := error(nil); err == nil; {
			_, err = io.WriteString(c, strings.Repeat(requestFor(floodedHost), 100))
		}
	})
	start(4, 2, func(c net.Conn) { pipeline(c, floodedHost, 10) })
}

// browse opens the connections of many browsers from one address, and returns how many requests failed.
func (s *site) browse() (failed int64) {
	ctx, cancel := context.WithCancel(s.t.Context())
	defer cancel()
	var lost atomic.Int64
	for range browsers / 10 {
		var page sync.WaitGroup
		for range 10 * browserConnections {
			page.Go(func() {
				if c, err := s.dialFrom(ctx, 5); err != nil {
					lost.Add(1)
				} else if served, _ := pipeline(c, calmHost, 1); served != 1 {
					lost.Add(1)
				}
			})
		}
		page.Wait()
	}
	return lost.Load()
}

// cores returns the CPU time per second that the first node uses during the next interval.
func (s *site) cores(interval time.Duration) float64 {
	before, err := s.nodes[0].Usage()
	check(s.t, err)
	time.Sleep(interval)
	after, err := s.nodes[0].Usage()
	check(s.t, err)
	return float64(after.CPU-before.CPU) / float64(interval)
}

func (s *site) await(what string, holds func() bool) {
	s.t.Helper()
	for began := time.Now(); !holds(); time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > 2*time.Minute {
			s.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

func TestTheEdgeJobServesVisitorsBesideClientsThatCancelNeverReadOrReconnect(t *testing.T) {
	f := &flooded{site: newSite(t, "edge", floodDisk, []string{"--backend", stalledOrigin(t)})}
	f.Write(t, scaffold.DomainFile, floodedHost+",100/s\n"+calmHost+",100000/s\n")
	f.await("the new caps", func() bool {
		c, err := f.dialFrom(t.Context(), 6)
		check(t, err)
		defer c.Close()
		served, _ := pipeline(c, calmHost, 9) // an unlisted host gets at most 5
		return served == 9
	})

	ctx, stop := context.WithCancel(t.Context())
	var attackers sync.WaitGroup
	defer attackers.Wait()
	defer stop()
	f.attack(ctx, &attackers)
	f.await("subak top to show the flood and its paused connections", func() bool {
		top, _, _ := f.Output("subak", "top") // the node may be too busy until it has paused the flood
		return strings.Contains(top, floodedHost+" in site") && strings.Contains(top, "has paused")
	})
	t.Logf("the attack takes %.2f cores, and then %.2f", f.cores(3*time.Second), f.cores(3*time.Second))
	if failed := f.browse(); failed > 0 {
		t.Errorf("%d requests of %d browsers behind one address failed", failed, browsers)
	}
	t.Log(f.subak("top"))
	stop()
	stopped := time.Now()
	f.await("the pauses of the closed connections to end", func() bool { return !strings.Contains(f.subak("status"), "PAUSED") })
	f.measure()
	t.Logf("peak memory: %d MiB; the last pause ended after %v", f.memory>>20, time.Since(stopped))
	if f.memory > memoryLimit/2 {
		t.Error("the node must stay within half of its memory")
	}
}

func TestAReloadThatTrustsAProxyLiftsItsLimits(t *testing.T) {
	s := newSite(t, "edge", floodDisk, []string{"--backend", stalledOrigin(t)}, "connections_per_client: 2000", "connections_per_client: 1")
	first, err := s.dialFrom(t.Context(), 1)
	check(t, err)
	pipeline(first, floodedHost, 1)
	second, err := s.dialFrom(t.Context(), 1)
	check(t, err)
	if _, responses := pipeline(second, floodedHost, 1); responses > 0 {
		t.Fatal("a second connection was served")
	}
	s.edit("    refusal_page:", "    trusted_peers: [127.2.0.1/32]\n    trusted_hops: auto\n    refusal_page:")
	check(t, s.nodes[0].Signal(syscall.SIGHUP))
	s.await("the reload", func() bool { return strings.Contains(s.read("subak.log"), "listener restarted") })
	s.await("three connections of the proxy to be served at once", func() bool {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 3 {
			c, err := s.dialFrom(ctx, 1)
			check(t, err)
			if _, responses := pipeline(c, floodedHost, 300); responses < 300 {
				return false
			}
		}
		return true
	})
}
